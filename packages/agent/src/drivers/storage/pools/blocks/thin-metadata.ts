/** Reads which blocks thin volumes have, from a snapshot of their pool's metadata. That reads none of their data. */
import { Writable } from 'node:stream';
import type { Exec } from '../../../../base/exec.ts';
import { DriverFailure } from '../../../../base/failure.ts';
import { KeyedQueue } from '../../../../base/keyed-queue.ts';
import { runTool, type ToolCall } from '../tool.ts';
import { type Effect, EffectList } from './range-list.ts';

const SECTOR_BYTES = 512;
const READ_TIMEOUT_MS = 1_800_000;
const LINE_MAX = 4096;
/** Elements that name no block, or only blocks that two volumes share. */
const IGNORED_ELEMENTS = new Set(['device', 'diff', 'same', 'def', 'ref']);

/** Serialises the reads of each thin pool, because a pool can have only one metadata snapshot at a time. */
const readQueue = new KeyedQueue();

/** Parses the XML of thin_dump(8) or thin_delta(8), which has one element on each line. */
export class BlockList extends Writable {
  readonly #list = new EffectList();
  #partialLine = '';
  #blockBytes = Number.NaN;
  #hasVolume = false;
  #hasClosingTag = false;
  #isUnderstood = true;

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    const lines = (this.#partialLine + chunk.toString('latin1')).split('\n');
    this.#partialLine = (lines.pop() ?? '').slice(0, LINE_MAX);
    for (const line of lines) this.#parseLine(line);
    done();
  }

  /**
   * Returns the changes from an empty volume (thin_dump) or from the first volume (thin_delta) to the last one.
   * Undefined unless the whole output was understood.
   */
  effect(): Effect | undefined {
    const isComplete = this.#hasClosingTag || this.#partialLine.trim() === '</superblock>';
    return this.#isUnderstood && this.#hasVolume && isComplete ? this.#list.effect() : undefined;
  }

  #parseLine(line: string): void {
    const element = /^\s*<(\/?\w+)[^<]*$/.exec(line)?.[1] ?? line.trim();
    const attribute = (key: string): number => Number(new RegExp(` ${key}="(\\d+)"`).exec(line)?.[1]);
    if (element === 'device' || element === 'diff') this.#hasVolume = true;
    if (element === 'superblock') this.#blockBytes = attribute('data_block_size') * SECTOR_BYTES;
    else if (element === '/superblock') this.#hasClosingTag = true;
    // thin_dump lists the mappings of one volume. thin_delta lists the blocks that only its first volume has
    // (`left_only`), that only the second has (`right_only`), or that differ.
    else if (element === 'single_mapping') this.#add('write', attribute('origin_block'), 1);
    else if (element === 'range_mapping') this.#add('write', attribute('origin_begin'), attribute('length'));
    else if (element === 'left_only') this.#add('free', attribute('begin'), attribute('length'));
    else if (/^(?:different|right_only)$/.test(element)) this.#add('write', attribute('begin'), attribute('length'));
    else if (element !== '' && !IGNORED_ELEMENTS.has(element.replace('/', ''))) this.#isUnderstood = false;
  }

  #add(how: 'write' | 'free', block: number, blocks: number): void {
    const offset = block * this.#blockBytes;
    const length = blocks * this.#blockBytes;
    if (Number.isSafeInteger(offset) && length > 0) this.#list[how](offset, length);
    else this.#isUnderstood = false;
  }
}

/** The metadata of one thin pool. The pool must be active. */
export class ThinMetadata {
  readonly #exec: Exec;
  /** The pool's name in the device mapper, which doubles the dashes within LVM's names. */
  readonly #mapperName: string;

  constructor(group: string, pool: string, exec: Exec) {
    this.#exec = exec;
    this.#mapperName = [group, pool].map((name) => name.replaceAll('-', '--')).join('-');
  }

  /** Returns the ranges of a volume that have blocks allocated, as `written`. */
  allocated(id: string, signal?: AbortSignal): Promise<Effect | undefined> {
    return this.#read(['thin_dump', '--metadata-snap', '--dev-id', id], signal);
  }

  /**
   * Returns the ranges in which two volumes have different blocks, or only one has a block. It walks all mappings of
   * both.
   */
  differing(one: string, other: string, signal?: AbortSignal): Promise<Effect | undefined> {
    return this.#read(['thin_delta', '--metadata-snap', '--snap1', one, '--snap2', other], signal);
  }

  /** Runs a tool on a new snapshot of the pool's metadata, and parses its output. */
  #read(call: ToolCall, signal?: AbortSignal): Promise<Effect | undefined> {
    return readQueue.run(this.#mapperName, async () => {
      signal?.throwIfAborted();
      await this.#reserveSnapshot();
      const output = new BlockList();
      try {
        await runTool(this.#exec, [...call, `/dev/mapper/${this.#mapperName}_tmeta`], {
          output,
          timeoutMs: READ_TIMEOUT_MS,
          ...(signal && { signal }),
        });
      } finally {
        // This fails if somebody else has released the snapshot meanwhile. Then the list cannot be trusted.
        await this.#send('release_metadata_snap');
      }
      return output.effect();
    });
  }

  async #reserveSnapshot(): Promise<void> {
    try {
      await this.#send('reserve_metadata_snap');
    } catch (error) {
      if (!(error instanceof DriverFailure && error.message.includes('busy'))) throw error;
      // A crash has left a metadata snapshot behind. It lacks the newer writes, so replace it.
      await this.#send('release_metadata_snap');
      await this.#send('reserve_metadata_snap');
    }
  }

  async #send(message: string): Promise<void> {
    await runTool(this.#exec, ['dmsetup', 'message', `${this.#mapperName}-tpool`, '0', message]);
  }
}
