/**
 * Reads which bytes a stream of zfs-send(8) writes and frees, and skips its data. The format is `dmu_replay_record_t`
 * in include/sys/zfs_ioctl.h of OpenZFS, in the byte order of the sender.
 */
import { Writable } from 'node:stream';
import { type Effect, EffectList } from './range-list.ts';

const RECORD_BYTES = 312;
const MAGIC = 0x2f5bacbacn;
const BEGIN = 0;
const OBJECT = 1;
const FREE_OBJECTS = 2;
const WRITE = 3;
const FREE = 4;
const END = 5;
/** The object that holds the data of a volume. */
const DATA_OBJECT = 1;

/** Takes the stream of one snapshot of a volume. It may be compressed, but neither raw nor with embedded blocks. */
export class SendStream extends Writable {
  readonly #record = Buffer.alloc(RECORD_BYTES);
  readonly #list = new EffectList();
  #filled = 0;
  #skip = 0;
  #state: 'new' | 'begun' | 'ended' | 'unknown' = 'new';

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    for (let at = 0; at < chunk.length && this.#state !== 'unknown'; ) {
      const skipped = Math.min(this.#skip, chunk.length - at);
      const copied = chunk.copy(this.#record, this.#filled, at + skipped);
      this.#skip -= skipped;
      this.#filled = (this.#filled + copied) % RECORD_BYTES;
      at += skipped + copied;
      if (copied > 0 && this.#filled === 0) this.#read();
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

  #read(): void {
    const record = this.#record;
    const type = record.readUInt32LE(0);
    const number = (at: number): number => Number(record.readBigUInt64LE(at));
    const object = number(8);
    if (this.#state === 'new' && type === BEGIN && record.readBigUInt64LE(8) === MAGIC) {
      this.#state = 'begun';
      this.#skip = record.readUInt32LE(4);
    } else if (this.#state !== 'begun') {
      this.#state = 'unknown';
    } else if (type === OBJECT) {
      this.#skip = Math.ceil(record.readUInt32LE(28) / 8) * 8;
    } else if (type === WRITE) {
      const isCompressed = record.readUInt8(50) !== 0;
      this.#skip = number(isCompressed ? 96 : 32);
      if (object === DATA_OBJECT) this.#list.write(number(24), number(32));
    } else if (type === FREE) {
      // The largest length means: to the end.
      const offset = Math.min(number(16), Number.MAX_SAFE_INTEGER);
      if (object === DATA_OBJECT) this.#list.free(offset, Math.min(number(24), Number.MAX_SAFE_INTEGER - offset));
    } else if (type === END) {
      this.#state = 'ended';
    } else if (type !== FREE_OBJECTS || (object <= DATA_OBJECT && object + number(16) > DATA_OBJECT)) {
      this.#state = 'unknown';
    }
  }
}
