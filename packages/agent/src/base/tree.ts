/**
 * Walks and removes directory trees. Each directory is used through its descriptor, so no link is followed, not even one
 * that replaces a directory meanwhile. No walk enters a mounted file system or a subvolume.
 */
import { constants, promises as fs, readFileSync, type Stats } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** The flag of open(2) that opens any kind of file without accessing its content. Node has no constant for it. */
export const O_PATH = 0o10000000;

/** Maximum number of levels that a walk enters. Each holds a descriptor. */
const DEPTH_MAX = 512;

/** Runs a call within the limit of its disk. */
export type DiskCall = <T>(call: () => Promise<T>) => Promise<T>;

/** `file` is everything but a directory, so also a link or a socket. A walk enters only a `directory`. */
export type EntryKind = 'file' | 'directory' | 'mount' | 'subvolume' | 'tooDeep';

const REFUSALS = {
  mount: 'is a mount point, and n3x deletes nothing in it: unmount it first',
  subvolume: 'is a subvolume, and n3x deletes nothing in it: move it away, or run `btrfs subvolume delete`',
  tooDeep: `is more than ${DEPTH_MAX} directories deep: delete it by hand`,
} as const;

interface OpenedEntry {
  readonly call: DiskCall;
  readonly handle: fs.FileHandle;
  /** The path for messages and comparisons. Calls use `address`. */
  readonly path: string;
  /** The path through the parent's descriptor. It is bytes, because a name need not be UTF-8. */
  readonly address: Buffer;
  readonly mountId: string;
  readonly depth: number;
  readonly kind: EntryKind;
  readonly stats: Stats | undefined;
}

/**
 * Returns the id of the mount that has an open file: proc_pid_fdinfo(5). Unlike the device number, it also differs for
 * a bind mount. Reading it touches no disk.
 */
function mountIdOf({ fd }: fs.FileHandle): string {
  const id = /^mnt_id:\s*(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))?.[1];
  if (id === undefined) throw new Error('the kernel does not report the mount of a file');
  return id;
}

function kindOf(stats: Stats | undefined, parent: OpenedEntry | undefined): EntryKind {
  if (stats === undefined) return 'mount';
  if (!stats.isDirectory()) return 'file';
  if (parent === undefined) return 'directory';
  if (stats.dev !== parent.stats?.dev) return 'subvolume';
  return parent.depth < DEPTH_MAX ? 'directory' : 'tooDeep';
}

async function openEntry(call: DiskCall, path: string, address: Buffer, parent?: OpenedEntry): Promise<OpenedEntry> {
  const flags = O_PATH | (parent === undefined ? constants.O_DIRECTORY : constants.O_NOFOLLOW);
  const handle = await call(() => fs.open(address, flags));
  try {
    const mountId = mountIdOf(handle);
    // Do not `stat` a mount point, because its file server may be dead.
    const isMount = parent !== undefined && mountId !== parent.mountId;
    const stats = isMount ? undefined : await call(() => handle.stat());
    const depth = parent === undefined ? 0 : parent.depth + 1;
    return { call, handle, path, address, mountId, depth, kind: kindOf(stats, parent), stats };
  } catch (error) {
    await call(() => handle.close());
    throw error;
  }
}

/** The result of `work`, or undefined if its file is gone. An error names `path` instead of a descriptor. */
async function unlessRemoved<T>(path: string, work: Promise<T>): Promise<T | undefined> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    if ('code' in error && error.code === 'ENOENT') return undefined;
    error.message = error.message.replace(/\/proc\/self\/fd\/[^']*/, () => path);
    throw error;
  }
}

/** An open entry of a tree. It is valid while its parent is open. All methods reject with the system's errors. */
export class TreeEntry implements AsyncDisposable {
  readonly #opened: OpenedEntry;

  private constructor(opened: OpenedEntry) {
    this.#opened = opened;
  }

  /** Opens the directory at which a walk begins. Only this path may be a link or a mount point. */
  static async root(call: DiskCall, path: string): Promise<TreeEntry> {
    return new TreeEntry(await openEntry(call, path, Buffer.from(path)));
  }

  /** Removes `path`, as {@link remove} does. */
  static async removeAt(call: DiskCall, path: string): Promise<void> {
    await using parent = await TreeEntry.root(call, dirname(path));
    await using entry = await parent.child(basename(path));
    await entry?.remove();
  }

  get path(): string {
    return this.#opened.path;
  }

  get name(): string {
    return basename(this.path);
  }

  get kind(): EntryKind {
    return this.#opened.kind;
  }

  /** Undefined for a mount point. */
  get stats(): Stats | undefined {
    return this.#opened.stats;
  }

  /** Opens one entry of this directory. Undefined when there is none. */
  async child(name: string | Buffer): Promise<TreeEntry | undefined> {
    const path = join(this.path, String(name));
    const opened = await unlessRemoved(
      path,
      openEntry(this.#opened.call, path, this.#childAddress(name), this.#opened),
    );
    return opened && new TreeEntry(opened);
  }

  /**
   * Yields the entries of a `directory`, and none for other kinds. Each entry stays open only until the next one is
   * requested.
   */
  async *children(): AsyncGenerator<TreeEntry> {
    if (this.kind !== 'directory') return;
    for (const name of (await this.#call(() => fs.readdir(this.#childAddress(''), 'buffer'))) ?? []) {
      await using entry = await this.child(name);
      if (entry !== undefined) yield entry;
    }
  }

  /** The target of a symbolic link. Undefined for everything else. */
  async target(): Promise<string | undefined> {
    return this.stats?.isSymbolicLink() ? await this.#call(() => fs.readlink(this.#opened.address)) : undefined;
  }

  /**
   * Moves the entry into another directory on the same file system. That directory must not have an entry of this name
   * yet.
   */
  async moveInto(directory: string): Promise<void> {
    const { address, call } = this.#opened;
    const to = Buffer.concat([Buffer.from(directory), address.subarray(address.lastIndexOf('/'))]);
    await call(() => fs.rename(address, to));
  }

  /**
   * Removes the entry with its contents. Rejects with `EBUSY` if a mount, a subvolume or a too deep directory remains.
   */
  async remove(): Promise<void> {
    const refusal = await this.removeReachable();
    if (refusal !== undefined) throw Object.assign(new Error(refusal), { code: 'EBUSY' });
  }

  /** Removes everything of the entry that a walk can reach. If a part remains, returns the reason in one line. */
  async removeReachable(): Promise<string | undefined> {
    let refusal = this.refusal();
    for await (const child of this.children()) refusal = (await child.removeReachable()) ?? refusal;
    if (refusal !== undefined) return refusal;
    const { address, kind } = this.#opened;
    // Close the entry first, because NFS would keep an open file under another name.
    await this[Symbol.asyncDispose]();
    await this.#call(() => (kind === 'file' ? fs.unlink(address) : fs.rmdir(address)));
    return undefined;
  }

  /** Why n3x does not remove an entry of this kind, in one line. */
  refusal(): string | undefined {
    const { kind, path } = this;
    return kind === 'file' || kind === 'directory' ? undefined : `${path} ${REFUSALS[kind]}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#opened.call(() => this.#opened.handle.close());
  }

  /** The path of a child through this directory's descriptor. */
  #childAddress(name: string | Buffer): Buffer {
    return Buffer.concat([Buffer.from(`/proc/self/fd/${this.#opened.handle.fd}/`), Buffer.from(name)]);
  }

  #call<T>(work: () => Promise<T>): Promise<T | undefined> {
    return unlessRemoved(this.path, this.#opened.call(work));
  }
}
