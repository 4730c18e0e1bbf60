/** A double of zfs(8) for tests: volumes, snapshots and clones, with the refusals and the inheritance of the real one. */
import type { Exec } from '../../../../base/exec.ts';
import type { ByteRange } from '../pool-driver.ts';

/** Bytes in a block, and blocks in a volume. */
export const BLOCK = 16_384;
export const BLOCKS = 8;

/** The numbers of the blocks that begin in some ranges. */
export function blocksIn(ranges: readonly ByteRange[]): number[] {
  const has = (at: number) => ranges.some(({ offset, length }) => offset <= at && at < offset + length);
  return [...Array(BLOCKS).keys()].filter((block) => has(block * BLOCK));
}

interface Entry {
  path: string;
  origin: Entry | undefined;
  readonly created: number;
  /** For each block, the number of the write that made it. 0 is a hole. */
  readonly blocks: number[];
  readonly properties: Map<string, string>;
}

class Refusal extends Error {}

/** What can be wrong with a pool, and what zfs(8) then prints for a dataset. It exits with 1 in each case. */
const ABSENT = {
  'no module': () => "The ZFS modules are not loaded.\nTry running '/sbin/modprobe zfs' as root to load them.\n",
  'no module in 2.3': () =>
    "The ZFS modules cannot be auto-loaded.\nTry running 'modprobe zfs' as root to manually load them.\n",
  exported: (path: string) => `cannot open '${path}': dataset does not exist\n`,
  'no dataset': (path: string) => (path.includes('/') ? `cannot open '${path}': dataset does not exist\n` : undefined),
  suspended: (path: string) => `cannot open '${path}': pool I/O is currently suspended\n`,
};

/** The state of a pool. In the last four, it still lists its datasets. */
export type Condition = keyof typeof ABSENT | 'sound' | 'locked' | 'unmounted' | 'read-only' | 'full';

/** A record of a send stream. `fields` are 64-bit numbers by their offsets. */
export function streamRecord(type: number, fields: Readonly<Record<number, number | bigint>>, payload = 0): Buffer {
  const record = Buffer.alloc(312 + payload);
  record.writeUInt32LE(type);
  for (const [at, value] of Object.entries(fields)) record.writeBigUInt64LE(BigInt(value), Number(at));
  return record;
}

/** The datasets of one pool. */
export class TestZfs {
  entries: Entry[] = [];
  /** After this many further changes, every call fails as if n3xd had died. */
  changesLeft = Number.POSITIVE_INFINITY;
  /** The options of each send. */
  readonly sends: string[][] = [];
  condition: Condition = 'sound';
  /** The `mountpoint` of the dataset. */
  mountPoint = 'none';
  /** The `volmode` of the dataset, which volumes inherit. */
  mode = 'dev';
  /** Volumes that began with another mode than their own. ZFS shows their partitions, and then replaces their device. */
  readonly replaced: string[] = [];
  /** Volumes for which udev has made no link, as happens during an import. */
  readonly unlinked = new Set<string>();
  #clock = 0;

  readonly exec: Exec = async ([, verb = '', ...words], { output }) => {
    const result = { code: 0, signal: null, stdout: '', stderr: '', timedOut: false };
    if (this.changesLeft <= 0) throw new Error('died');
    try {
      this.#refuse(verb, words.at(-1) ?? '');
      if (verb === 'list') return { ...result, stdout: words.includes('-t') ? this.#list() : this.#state(words) };
      if (verb === 'status') return { ...result, stdout: '\ttank  ONLINE  0  0  0\n' };
      if (verb === 'holds') return { ...result, stdout: this.#holds(this.get(words.at(-1))) };
      if (verb === 'trigger') this.unlinked.clear();
      else if (verb === 'send') output?.write(this.#send(words));
      else this.#change(verb, words);
      return result;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return { ...result, code: 1, stderr: error.message };
    }
  };

  /** Writes a block of a volume, or trims it. */
  write(path: string, block: number, isTrim: boolean): void {
    this.get(path).blocks[block] = isTrim ? 0 : ++this.#clock;
  }

  get(path: string | undefined): Entry {
    const entry = this.entries.find((one) => one.path === path);
    if (entry === undefined) throw new Refusal(`cannot open '${path}': dataset does not exist`);
    return entry;
  }

  /** The volumes that were cloned from a snapshot. */
  clones(snapshot: Entry): Entry[] {
    return this.entries.filter(({ origin }) => origin === snapshot);
  }

  /** Holds a snapshot, as a backup tool does. Without a tag, it releases that hold. */
  hold(path: string, tag?: string): void {
    const entry = this.get(path);
    if (tag !== undefined) entry.properties.set('hold', tag);
    else if (entry.properties.delete('hold') && entry.properties.has('deferred')) this.#destroy(entry, true);
  }

  #holds({ path, properties }: Entry): string {
    return properties.has('hold') ? `${path}\t${properties.get('hold')}\tMon Jan  4 10:00 2027\n` : '';
  }

  /** Whether a flush of a volume's device succeeds. */
  takesFlush(path: string): boolean {
    return this.get(path).properties.get('readonly') !== 'on';
  }

  #refuse(verb: string, path: string): void {
    const { condition } = this;
    const absent = Object.entries(ABSENT).find(([name]) => name === condition)?.[1](path);
    if (absent !== undefined && verb !== 'trigger') throw new Refusal(absent);
    if (!['create', 'clone', 'snapshot'].includes(verb)) return;
    const what = `cannot create ${verb === 'snapshot' ? 'snapshot ' : ''}'${path}'`;
    if (condition === 'full') throw new Refusal(`${what}: out of space\n`);
    if (condition === 'locked' && verb === 'create')
      throw new Refusal(`${what}: encryption root's key is not loaded or provided\n`);
  }

  #state(words: readonly string[]): string {
    const { condition, mountPoint } = this;
    const isLocked = condition === 'locked';
    const values: Readonly<Record<string, string | number | undefined>> = {
      name: words.at(-1),
      type: 'filesystem',
      used: 6_362_112,
      available: condition === 'full' ? 0 : 1_872_391_680,
      volmode: this.mode,
      keystatus: isLocked ? 'unavailable' : '-',
      encryptionroot: isLocked ? 'tank' : '-',
      readonly: condition === 'read-only' ? 'on' : 'off',
      canmount: 'on',
      mounted: isLocked || condition === 'unmounted' || mountPoint === 'none' ? 'no' : 'yes',
      mountpoint: mountPoint,
    };
    const columns = words[words.indexOf('-o') + 1]?.split(',') ?? [];
    return `${columns.map((column) => values[column]).join('\t')}\n`;
  }

  #list(): string {
    const rows = this.entries.map(({ path, origin, created, blocks, properties }) => {
      const used = BLOCK * blocks.filter((write) => write !== 0).length;
      const isSnapshot = path.includes('@');
      const volume = this.get(volumeOf(path)).properties;
      const own = isSnapshot ? [properties.get('deferred') ?? 'off', '-'] : ['-', properties.get('readonly') ?? 'off'];
      return [path, origin?.path ?? '-', created, BLOCK * BLOCKS, used, ...own, volume.get('n3x:removed') ?? '-'];
    });
    return rows
      .map((row) => `${row.join('\t')}\n`)
      .sort()
      .join('');
  }

  #change(verb: string, words: readonly string[]): void {
    this.changesLeft -= 1;
    const path = words.at(-1) ?? '';
    if (verb === 'create') this.#add(path, undefined);
    else if (verb === 'snapshot') for (const one of words) this.#add(one, this.get(volumeOf(one)));
    else if (verb === 'clone') this.#add(path, this.get(words.at(-2))).origin = this.get(words.at(-2));
    else if (verb === 'promote') this.#promote(this.get(path));
    else if (verb === 'destroy') this.#destroy(this.get(path), words.includes('-d'));
    for (const [key = '', value = ''] of words.filter((word) => word.includes('=')).map((word) => word.split('='))) {
      this.get(path).properties.set(key, value);
      if (key === 'volmode' && value !== this.mode) this.replaced.push(path);
    }
  }

  #add(path: string, from: Entry | undefined): Entry {
    if (this.entries.some((one) => one.path === path)) throw new Refusal(`'${path}': dataset already exists`);
    const blocks = [...(from?.blocks ?? Array<number>(BLOCKS).fill(0))];
    const entry: Entry = { path, origin: undefined, created: ++this.#clock, blocks, properties: new Map() };
    this.entries.push(entry);
    return entry;
  }

  #snapshots(volume: string): Entry[] {
    return this.entries.filter(({ path }) => path.startsWith(`${volume}@`));
  }

  #promote(clone: Entry): void {
    const { origin } = clone;
    if (origin === undefined) throw new Refusal('not a cloned filesystem');
    const parent = this.get(volumeOf(origin.path));
    for (const snapshot of this.#snapshots(parent.path)) {
      if (snapshot.created <= origin.created) snapshot.path = snapshot.path.replace(parent.path, clone.path);
    }
    clone.origin = parent.origin;
    parent.origin = origin;
  }

  #destroy(entry: Entry, isDeferred: boolean): void {
    if (this.#snapshots(entry.path).length > 0) throw new Refusal('volume has children');
    if (this.clones(entry).length > 0 || entry.properties.has('hold')) {
      if (!isDeferred) throw new Refusal('snapshot has dependent clones');
      entry.properties.set('deferred', 'on');
      return;
    }
    this.entries = this.entries.filter((one) => one !== entry);
    if (entry.origin?.properties.has('deferred') === true) this.#destroy(entry.origin, true);
  }

  #isBefore(base: Entry, snapshot: Entry): boolean {
    if (volumeOf(base.path) === volumeOf(snapshot.path)) return base.created < snapshot.created;
    const { origin } = this.get(volumeOf(snapshot.path));
    return origin !== undefined && (origin === base || this.#isBefore(base, origin));
  }

  #send(words: readonly string[]): Buffer {
    this.sends.push([...words]);
    const snapshot = this.get(words.at(-1));
    const base = words.includes('-i') ? this.get(words.at(-2)) : undefined;
    if (base !== undefined && !this.#isBefore(base, snapshot)) throw new Refusal('not an earlier snapshot');
    const records = snapshot.blocks.flatMap((write, block) => {
      if (write === 0) return streamRecord(4, { 8: 1, 16: block * BLOCK, 24: BLOCK });
      return write === base?.blocks[block] ? [] : streamRecord(3, { 8: 1, 24: block * BLOCK, 32: BLOCK }, BLOCK);
    });
    return Buffer.concat([streamRecord(0, { 8: 0x2f5bacbacn }), ...records, streamRecord(5, {})]);
  }
}

function volumeOf(path: string): string {
  return path.replace(/@.*/, '');
}
