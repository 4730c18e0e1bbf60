/**
 * The list of pieces of a backup in format 2, which `@n3x/core/api/vm-archive` describes. A volume is divided into
 * windows of 4 MiB. A piece is the file with a window's data, from its start to its last non-zero block, so a window of
 * zeros has none. A window's stamp is a version number that rises when the window is read again. A `position` is a
 * volume's place in the backup's list of volumes.
 */
import { z } from 'zod';

/** Bytes of a window. */
export const PIECE_BYTES = 4 * 1_048_576;
/** Windows in a folder, which is a GiB. restic stores the entries of a folder again when one of them changes. */
export const FOLDER_PIECES = 256;
/** Folders in a group. A run of restic reads only one path, so groups let a restore resume in few runs. */
const GROUP_FOLDERS = 32;
/** Windows of the largest volume. */
const VOLUME_PIECES = 2 ** 24;
/** Bytes of one window's entry: its length, stamp and CRC-32. */
const ENTRY_BYTES = 12;
/** Bytes of one folder's record: the number of its first window, and its entries. */
const RECORD_BYTES = 4 + FOLDER_PIECES * ENTRY_BYTES;

/** The folder of a backup that restic stores last, and its two files. */
export const LIST_FOLDER = 'whole';
export const FACTS_FILE = 'facts.json';
export const LIST_FILE = 'pieces';

const snapshotSchema = z.object({ cluster: z.string(), snapshot: z.string() });

/** `whole/facts.json`: tells the next backup what it may reuse. */
export const factsSchema = z.object({
  /** The bytes of each image. */
  volumes: z.array(z.int()),
  /** The highest stamp. */
  stamp: z.int().min(1),
  /** Only in a step (a partial backup): the snapshot from which the windows with the highest stamp were read. */
  source: snapshotSchema.optional(),
  /**
   * Windows with a stamp up to `base.stamp` match this snapshot, whose data is from `atMs`. `readAtMs` is the time of
   * the last full read.
   */
  base: snapshotSchema.extend({ stamp: z.int(), atMs: z.number(), readAtMs: z.number() }).optional(),
});
/** `whole/facts.json`. */
export type Facts = z.infer<typeof factsSchema>;

/** What is known of one window. */
export interface Entry {
  /** Bytes of the window's piece; 0 if it has none. */
  readonly length: number;
  /**
   * Rises when the window is read again, and determines the modification time of its file. 0 if the window has never
   * had data.
   */
  readonly stamp: number;
  /** The CRC-32 of the piece. */
  readonly crc: number;
}

const UNUSED: Entry = { length: 0, stamp: 0, crc: 0 };

/**
 * Returns the number of the window at an offset of a volume. Across all volumes, these numbers sort like the pieces'
 * paths.
 */
export function windowAt(position: number, offset: number): number {
  return position * VOLUME_PIECES + Math.floor(offset / PIECE_BYTES);
}

/** The volume of a window, and its first byte. */
export function startOf(window: number): { position: number; offset: number } {
  return { position: Math.floor(window / VOLUME_PIECES), offset: (window % VOLUME_PIECES) * PIECE_BYTES };
}

/** Returns the first window of the folder that contains `window`. That number identifies the folder. */
export function folderAt(window: number): number {
  return window - (window % FOLDER_PIECES);
}

/** The name of a window's piece. */
export function pieceName(window: number): string {
  return String(startOf(window).offset).padStart(14, '0');
}

/** The names of a window's volume, group and folder. */
export function folderNames(window: number): [string, string, string] {
  const gib = Math.floor((window % VOLUME_PIECES) / FOLDER_PIECES);
  const name = (number: number): string => String(number).padStart(5, '0');
  return [String(startOf(window).position).padStart(2, '0'), name(gib - (gib % GROUP_FOLDERS)), name(gib)];
}

/** The path of a window's piece. */
export function piecePath(window: number): string {
  return ['volumes', ...folderNames(window), pieceName(window)].join('/');
}

/**
 * `whole/pieces`. It has a record for each folder: its first window, and the length, stamp and CRC-32 of each window. All
 * are 32 bits, little-endian. So it takes 3 MiB for each TiB with data, in memory too.
 */
export class PieceList {
  readonly #records = new Map<number, Buffer>();

  /** Parses a list, or returns undefined if the bytes are invalid. The list uses `bytes` without copying them. */
  static decode(bytes: Buffer): PieceList | undefined {
    if (bytes.length % RECORD_BYTES !== 0) return undefined;
    const list = new PieceList();
    for (let at = 0; at < bytes.length; at += RECORD_BYTES) {
      const folder = bytes.readUInt32LE(at);
      if (folder !== folderAt(folder)) return undefined;
      list.#records.set(folder, bytes.subarray(at, at + RECORD_BYTES));
    }
    return list;
  }

  encode(): Buffer {
    return Buffer.concat(this.folders().flatMap((folder) => this.#records.get(folder) ?? []));
  }

  /** The size of its file. */
  get bytes(): number {
    return this.#records.size * RECORD_BYTES;
  }

  /** A copy with some of the volumes, or with all. */
  copy(keeps: (position: number) => boolean = () => true): PieceList {
    const list = new PieceList();
    for (const [folder, record] of this.#records) {
      if (keeps(startOf(folder).position)) list.#records.set(folder, Buffer.from(record));
    }
    return list;
  }

  /** The folders with a record, in order. */
  folders(): number[] {
    return [...this.#records.keys()].sort((a, b) => a - b);
  }

  has(folder: number): boolean {
    return this.#records.has(folder);
  }

  get(window: number): Entry {
    const record = this.#records.get(folderAt(window));
    if (record === undefined) return UNUSED;
    const at = 4 + (window % FOLDER_PIECES) * ENTRY_BYTES;
    return { length: record.readUInt32LE(at), stamp: record.readUInt32LE(at + 4), crc: record.readUInt32LE(at + 8) };
  }

  set(window: number, { length, stamp, crc }: Entry): void {
    const folder = folderAt(window);
    const record = this.#records.get(folder) ?? Buffer.alloc(RECORD_BYTES);
    this.#records.set(folder, record);
    const at = 4 + (window % FOLDER_PIECES) * ENTRY_BYTES;
    record.writeUInt32LE(folder, 0);
    record.writeUInt32LE(length, at);
    record.writeUInt32LE(stamp, at + 4);
    record.writeUInt32LE(crc, at + 8);
  }

  /** The number of its pieces. */
  count(): number {
    let count = 0;
    for (const record of this.#records.values()) {
      for (let at = 4; at < RECORD_BYTES; at += ENTRY_BYTES) count += Number(record.readUInt32LE(at) > 0);
    }
    return count;
  }

  /** The windows with a piece in these folders, in order. */
  *pieces(folders: readonly number[] = this.folders()): Generator<number> {
    for (const folder of folders) {
      for (let window = folder; window < folder + FOLDER_PIECES; window++) {
        if (this.get(window).length > 0) yield window;
      }
    }
  }
}
