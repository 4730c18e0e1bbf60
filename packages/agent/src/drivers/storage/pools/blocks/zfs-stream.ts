/**
 * Reads which bytes a stream of zfs-send(8) writes and frees, and skips its data. The format is `dmu_replay_record_t`
 * in include/sys/zfs_ioctl.h of OpenZFS, in the byte order of the sender.
 */
import { Writable } from 'node:stream';
import { type Effect, EffectList } from './range-list.ts';

const RECORD_BYTES = 312;
const MAGIC = 0x2f5bacbacn;
/** The types of records. */
const BEGIN = 0;
const OBJECT = 1;
const FREE_OBJECTS = 2;
const WRITE = 3;
const FREE = 4;
const END = 5;
/** The object that holds the data of a volume. */
const DATA_OBJECT = 1;

/**
 * Parses the stream of one snapshot of a volume. The stream may be compressed, but must neither be raw nor have
 * embedded blocks.
 */
export class SendStream extends Writable {
  readonly #record = Buffer.alloc(RECORD_BYTES);
  readonly #list = new EffectList();
  #recordBytesRead = 0;
  #payloadBytesLeft = 0;
  #state: 'new' | 'begun' | 'ended' | 'unknown' = 'new';

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    for (let at = 0; at < chunk.length && this.#state !== 'unknown';) {
      const skipped = Math.min(this.#payloadBytesLeft, chunk.length - at);
      const copied = chunk.copy(this.#record, this.#recordBytesRead, at + skipped);
      this.#payloadBytesLeft -= skipped;
      this.#recordBytesRead = (this.#recordBytesRead + copied) % RECORD_BYTES;
      at += skipped + copied;
      if (copied > 0 && this.#recordBytesRead === 0) this.#parseRecord();
    }
    done();
  }

  /**
   * Returns the written and freed ranges. Undefined unless the whole stream was understood. Without a base, a stream
   * starts from zeros.
   */
  effect(): Effect | undefined {
    return this.#state === 'ended' ? this.#list.effect() : undefined;
  }

  /** Handles one complete record, and notes how long the payload after it is. */
  #parseRecord(): void {
    const record = this.#record;
    const type = record.readUInt32LE(0);
    const uint64At = (at: number): number => Number(record.readBigUInt64LE(at));
    const object = uint64At(8);
    if (this.#state === 'new' && type === BEGIN && record.readBigUInt64LE(8) === MAGIC) {
      this.#state = 'begun';
      this.#payloadBytesLeft = record.readUInt32LE(4);
    } else if (this.#state !== 'begun') {
      this.#state = 'unknown';
    } else if (type === OBJECT) {
      // The payload is the object's bonus buffer, padded to 8 bytes.
      this.#payloadBytesLeft = Math.ceil(record.readUInt32LE(28) / 8) * 8;
    } else if (type === WRITE) {
      // A write has its offset at 24, its length at 32, its compression at 50, and its compressed length at 96.
      const isCompressed = record.readUInt8(50) !== 0;
      this.#payloadBytesLeft = uint64At(isCompressed ? 96 : 32);
      if (object === DATA_OBJECT) this.#list.write(uint64At(24), uint64At(32));
    } else if (type === FREE) {
      // This record has its offset at 16 and its length at 24. The largest length means: to the end.
      const offset = Math.min(uint64At(16), Number.MAX_SAFE_INTEGER);
      if (object === DATA_OBJECT) this.#list.free(offset, Math.min(uint64At(24), Number.MAX_SAFE_INTEGER - offset));
    } else if (type === END) {
      this.#state = 'ended';
    } else if (type !== FREE_OBJECTS || (object <= DATA_OBJECT && object + uint64At(16) > DATA_OBJECT)) {
      // Any other record makes the result unknown, except one that frees only objects other than the data.
      this.#state = 'unknown';
    }
  }
}
