/**
 * A cluster backup: `GET /v1/cluster/backup` sends it and `n3xd restore` reads it. It is {@link BACKUP_MAGIC}
 * and then frames: a header, records and a trailer. Each frame has a type (1 byte), the length of its content (4), a
 * CRC-32 (4) over its number, type and content, and the content. Numbers are big-endian. A frame's number is in its
 * checksum only, so a frame that was lost, doubled or moved fails its checksum.
 *
 * Records are written as they are stored: key length (2), key, value length (4), value.
 */
import { z } from 'zod';
import { crc32 } from '../base/crc32.ts';
import { ERROR_CODES, N3xError } from '../base/errors.ts';

/** First bytes of every backup. */
export const BACKUP_MAGIC = 'n3x-backup\n';

/** Frame format that this build writes and reads. */
export const BACKUP_FORMAT = 1;

/** Media type of the stream. */
export const BACKUP_MEDIA_TYPE = 'application/vnd.n3x.backup';

/** A frame is closed once its records reach this many bytes. */
const FRAME_BYTES = 256 * 1024;
/** Longest content of a frame, in bytes. A single record may exceed {@link FRAME_BYTES}. */
const FRAME_BYTES_MAX = 16 * 1024 * 1024;
const FRAME_HEAD_BYTES = 9;

const TYPES = { header: 1, records: 2, trailer: 3 } as const;

/** Describes the cluster and the moment that a backup was made from. */
export const backupHeaderSchema = z.strictObject({
  format: z.int().min(1),
  n3xVersion: z.string(),
  /** Command format in force. A build that cannot read it cannot restore this backup. */
  commandFormat: z.int().min(1),
  clusterId: z.string().regex(/^[0-9a-f]{32}$/),
  clusterName: z.string(),
  /** The backup has every change up to this index and none after it. */
  index: z.int().min(1),
  /** Raft term in which the backup was made. */
  term: z.int().min(1),
  /** Wall clock of the host that made it, ms since 1970. */
  madeAtMs: z.number(),
  /** The host that made it. */
  madeOn: z.string(),
  hosts: z.int().min(0),
  vms: z.int().min(0),
});
/** Describes the cluster and the moment that a backup was made from. */
export type BackupHeader = z.infer<typeof backupHeaderSchema>;

/** The totals at the end of a backup: the number of records, and their encoded size. */
const trailerSchema = z.strictObject({ records: z.int().min(0), bytes: z.int().min(0) });

type BackupRecord = readonly [key: string, value: Uint8Array];

const encoder = new TextEncoder();

function encodeFrame(frameIndex: number, type: number, content: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(FRAME_HEAD_BYTES + content.length);
  const view = new DataView(bytes.buffer);
  view.setUint8(0, type);
  view.setUint32(1, content.length);
  view.setUint32(5, frameCrc(frameIndex, type, content));
  bytes.set(content, FRAME_HEAD_BYTES);
  return bytes;
}

function frameCrc(number: number, type: number, content: Uint8Array): number {
  const head = new Uint8Array(5);
  new DataView(head.buffer).setUint32(0, number);
  head[4] = type;
  return crc32(content, crc32(head));
}

function encodeRecord([key, value]: BackupRecord): Uint8Array {
  const keyBytes = encoder.encode(key);
  const bytes = new Uint8Array(6 + keyBytes.length + value.length);
  const view = new DataView(bytes.buffer);
  view.setUint16(0, keyBytes.length);
  bytes.set(keyBytes, 2);
  view.setUint32(2 + keyBytes.length, value.length);
  bytes.set(value, 6 + keyBytes.length);
  return bytes;
}

function concatBytes(parts: readonly Uint8Array[], length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Yields the bytes of a backup. Holds at most one frame in memory. */
export function* writeBackup(header: BackupHeader, records: Iterable<BackupRecord>): Generator<Uint8Array> {
  let number = 0;
  yield encoder.encode(BACKUP_MAGIC);
  yield encodeFrame(number++, TYPES.header, encoder.encode(JSON.stringify(header)));
  let parts: Uint8Array[] = [];
  let frameBytes = 0;
  let count = 0;
  let bytes = 0;
  for (const record of records) {
    const part = encodeRecord(record);
    parts.push(part);
    frameBytes += part.length;
    bytes += part.length;
    count++;
    if (frameBytes < FRAME_BYTES) continue;
    yield encodeFrame(number++, TYPES.records, concatBytes(parts, frameBytes));
    parts = [];
    frameBytes = 0;
  }
  if (parts.length > 0) yield encodeFrame(number++, TYPES.records, concatBytes(parts, frameBytes));
  yield encodeFrame(number, TYPES.trailer, encoder.encode(JSON.stringify({ records: count, bytes })));
}

/** Options of {@link BackupReader}. */
export interface BackupReaderOptions {
  /** Called with each record, in the order of the keys. The value is a copy. */
  onRecord?(record: BackupRecord): void;
  /** The backup's name in error messages, usually its file name. */
  readonly name: string;
}

/** Reads a backup from chunks of any size. Holds at most one frame in memory. */
export class BackupReader {
  readonly #options: BackupReaderOptions;
  /** Chunks that were pushed but not yet consumed. */
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #consumedBytes = 0;
  #hasReadMagic = false;
  #frameNumber = 0;
  #header: BackupHeader | undefined;
  #recordCount = 0;
  #recordBytesRead = 0;
  #hasReadTrailer = false;

  constructor(options: BackupReaderOptions) {
    this.#options = options;
  }

  /** The header, once it has arrived. */
  get header(): BackupHeader | undefined {
    return this.#header;
  }

  /** Records read so far. */
  get records(): number {
    return this.#recordCount;
  }

  /**
   * Takes the next bytes. Throws `N3X_INVALID` if this is not a backup, `N3X_VERSION` if its format is too new, and
   * `N3X_CORRUPT` if it is damaged.
   */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#buffered.push(bytes);
    this.#bufferedBytes += bytes.length;
    while (this.#readNext());
  }

  /** Ends the input and returns the header. Throws `N3X_CORRUPT` when the backup is incomplete. */
  end(): BackupHeader {
    if (!this.#hasReadMagic) throw this.#notABackupError();
    if (!this.#hasReadTrailer || this.#header === undefined || this.#bufferedBytes > 0) {
      throw this.#corruptError(this.#hasReadTrailer ? 'has extra bytes after its end' : 'is cut short');
    }
    return this.#header;
  }

  /** Consumes the magic or one frame. Returns false if more input is needed. */
  #readNext(): boolean {
    if (!this.#hasReadMagic) {
      const magic = this.#peek(BACKUP_MAGIC.length);
      if (magic === undefined) return false;
      if (!encoder.encode(BACKUP_MAGIC).every((byte, i) => byte === magic[i])) throw this.#notABackupError();
      this.#consume(BACKUP_MAGIC.length);
      this.#hasReadMagic = true;
      return true;
    }
    const head = this.#peek(FRAME_HEAD_BYTES);
    if (head === undefined) return false;
    if (this.#hasReadTrailer) throw this.#corruptError('has extra bytes after its end');
    const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
    const type = view.getUint8(0);
    const length = view.getUint32(1);
    const crc = view.getUint32(5);
    if (length > FRAME_BYTES_MAX) throw this.#corruptError('is damaged');
    const whole = this.#peek(FRAME_HEAD_BYTES + length);
    if (whole === undefined) return false;
    const content = whole.subarray(FRAME_HEAD_BYTES);
    if (frameCrc(this.#frameNumber, type, content) !== crc) throw this.#corruptError('is damaged');
    this.#frameNumber++;
    this.#readFrame(type, content);
    this.#consume(FRAME_HEAD_BYTES + length);
    return true;
  }

  #readFrame(type: number, content: Uint8Array): void {
    if (type === TYPES.header && this.#header === undefined) this.#readHeader(content);
    else if (type === TYPES.records && this.#header !== undefined) this.#readRecords(content);
    else if (type === TYPES.trailer && this.#header !== undefined) this.#readTrailer(content);
    else throw this.#corruptError('has its parts in the wrong order');
  }

  #readHeader(content: Uint8Array): void {
    const value = this.#parseJson(content);
    const format = z.looseObject({ format: z.int(), n3xVersion: z.string() }).safeParse(value);
    if (format.success && format.data.format > BACKUP_FORMAT) {
      throw new N3xError(
        ERROR_CODES.version,
        `${this.#options.name} has backup format ${format.data.format}, but this build reads formats up to ${BACKUP_FORMAT}: use n3x ${format.data.n3xVersion} or newer`,
      );
    }
    const header = backupHeaderSchema.safeParse(value);
    if (!header.success) throw this.#corruptError('has an unreadable header');
    this.#header = header.data;
  }

  #readRecords(content: Uint8Array): void {
    const view = new DataView(content.buffer, content.byteOffset, content.byteLength);
    const decoder = new TextDecoder();
    let at = 0;
    while (at < content.length) {
      // If a length field is itself cut off, the fallbacks push `valueEnd` past the end, so that one check covers all
      // cases.
      const keyEnd = at + 2 + (at + 2 <= content.length ? view.getUint16(at) : content.length);
      const valueAt = keyEnd + 4;
      const valueEnd = valueAt <= content.length ? valueAt + view.getUint32(keyEnd) : content.length + 1;
      if (valueEnd > content.length) throw this.#corruptError('has a truncated record');
      this.#recordCount++;
      this.#recordBytesRead += valueEnd - at;
      this.#options.onRecord?.([decoder.decode(content.subarray(at + 2, keyEnd)), content.slice(valueAt, valueEnd)]);
      at = valueEnd;
    }
  }

  #readTrailer(content: Uint8Array): void {
    const trailer = trailerSchema.safeParse(this.#parseJson(content));
    if (
      !trailer.success ||
      trailer.data.records !== this.#recordCount ||
      trailer.data.bytes !== this.#recordBytesRead
    ) {
      throw this.#corruptError('does not match the totals at its end');
    }
    this.#hasReadTrailer = true;
  }

  #parseJson(content: Uint8Array): unknown {
    try {
      return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(content));
    } catch {
      throw this.#corruptError('is damaged');
    }
  }

  /** The next `length` bytes in one piece, or undefined until that many have arrived. */
  #peek(length: number): Uint8Array | undefined {
    if (this.#bufferedBytes < length) return undefined;
    const [first] = this.#buffered;
    if (first === undefined) return length === 0 ? new Uint8Array() : undefined;
    if (first.length >= length) return first.subarray(0, length);
    const all = concatBytes(this.#buffered, this.#bufferedBytes);
    this.#buffered = [all];
    return all.subarray(0, length);
  }

  #consume(length: number): void {
    // Peeking joins the chunks, so that the first chunk has at least `length` bytes.
    this.#peek(length);
    const [first, ...rest] = this.#buffered;
    if (first === undefined) return;
    this.#buffered = first.length === length ? rest : [first.subarray(length), ...rest];
    this.#bufferedBytes -= length;
    this.#consumedBytes += length;
  }

  #notABackupError(): N3xError {
    return new N3xError(ERROR_CODES.invalid, `${this.#options.name} is not a backup of an n3x cluster`);
  }

  #corruptError(what: string): N3xError {
    return new N3xError(
      ERROR_CODES.corrupt,
      `the backup ${this.#options.name} ${what} (at byte ${this.#consumedBytes}): use another one`,
    );
  }
}
