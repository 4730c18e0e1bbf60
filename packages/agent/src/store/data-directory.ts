/**
 * The data directory of a host. One directory is one host:
 *
 * | name            | holds                                                                        |
 * | --------------- | ---------------------------------------------------------------------------- |
 * | `FORMAT`        | the number of this layout and the n3x version that wrote it                   |
 * | `identity.json` | the host's key and its membership, see `identity.ts`                          |
 * | `name`, `join-token` | from the installer, see `installed.ts`                                   |
 * | `left.json`     | the cluster that the host left last, see `departure.ts`                       |
 * | `merge.json`    | a merge that has begun, see `../merge/pending.ts`                             |
 * | `switch.json`   | the name of the membership's fencing watchdog, see `watchdog-name.ts`         |
 * | `kvm.json`      | whether KVM was seen to work since the machine's boot; may be deleted at any time |
 * | `disks.json`    | the last health of disks with a problem; may be deleted at any time          |
 * | `audit/`        | the audit log, see `../audit/files.ts`                                        |
 * | `usage/`        | the usage history, see `../observe/history/history-files.ts`; may be deleted at any time |
 * | `db/`           | the database, see `level-store.ts`; LevelDB's lock on it guards all the rest  |
 * | `db-<id>/`      | the same for a host that changed its cluster; `identity.json` says which one |
 * | `identity-<id>.json` | what `identity.json` was before such a change                              |
 *
 * The database is created before the identity says that the host is a member, and is void until then. A crash in
 * between leaves a host that belongs to no cluster. Conversely, if a member's database is empty, its votes are lost and
 * it must not start.
 *
 * Changing the cluster is also one rename: the new database is written completely next to the old one, then the
 * identity names it together with the new membership. The old database stays where it was.
 */

import { join } from 'node:path';
import type { PrivateKey } from '@libp2p/interface';
import { assert } from '@n3x/core/base/assert';
import { N3xError } from '@n3x/core/base/errors';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import type { StorageWrite, StoredState } from '@n3x/core/ports/storage';
import { syncDirectory, writeFileAtomically } from '../base/atomic-file.ts';
import { mkdir, readdir, readFile } from '../base/disk.ts';
import { unlessCode } from '../base/files.ts';
import { noteDeparture } from './departure.ts';
import {
  type ClusterMembership,
  createIdentity,
  type Identity,
  identityKey,
  readIdentity,
  writeIdentity,
} from './identity.ts';
import { type LevelStore, openStore, readStore, type StoreOptions } from './level-store.ts';
import { corruptStore } from './storage-error.ts';
import { nameWatchdog } from './watchdog-name.ts';

/**
 * The directory format for a command format. Each has its own number, because an older n3xd would mistake the newer
 * records for damage.
 */
function formatFor(commandFormat: number): number {
  return commandFormat - 4;
}

/** A directory begins in the format of the oldest build that may share a cluster with this one. */
const INITIAL_FORMAT = formatFor(COMMAND_FORMATS[0]);
/** The oldest format. It has no runs (`codec.ts`), and is read like the others. */
const OLDEST_FORMAT = 1;

/** Name of the database of a host that never changed its cluster. */
const DATABASE = 'db';
const DIRECTORY_MODE = 0o700;
const FILE_MODE = 0o600;

/** How a data directory is opened. */
export interface DataDirectoryOptions extends StoreOptions {
  /** The version of this build, recorded in `FORMAT`. */
  readonly n3xVersion: string;
}

type KeyChange = Partial<Omit<Identity, 'cluster' | 'database'>>;

/** An open data directory. */
export interface DataDirectory {
  readonly path: string;
  readonly store: LevelStore;
  /** The content of the store when it was last read; empty for a host that belongs to no cluster. */
  readonly stored: StoredState;
  /** Frees the memory of {@link stored}, which must not be read afterwards. */
  releaseStored(): void;
  /** Reads the store again, after its pending writes. Nothing may write meanwhile. Throws N3X_STORAGE. */
  reload(): Promise<StoredState>;
  readonly identity: Identity;
  readonly privateKey: PrivateKey;
  /** Whether `FORMAT` keeps out the builds that cannot share a cluster with this one. */
  readonly isMarked: boolean;
  /**
   * Makes this host a member, durably. The store first gets `bootstrap` (the snapshot of `cluster init`), or nothing
   * when the state will come from the leader. Then the membership is recorded. Returns the content of the store. Throws
   * N3X_ALREADY_MEMBER, N3X_STORAGE.
   */
  becomeMember(cluster: ClusterMembership, bootstrap?: StorageWrite['snapshot']): Promise<StoredState>;
  /** Records the current addresses of the other members. Throws N3X_STORAGE. */
  rememberPeers(peers: ClusterMembership['peers']): Promise<void>;
  /** Changes the host's key, or what belongs to it, with one rename. Throws N3X_STORAGE. */
  changeKey(change: KeyChange): Promise<void>;
  /** Ends this host's membership durably and drops its state. Its key stays. Throws N3X_STORAGE, and `identity` then says whether it has ended. */
  leaveCluster(): Promise<void>;
  /**
   * Moves a member to another cluster, durably, with an empty database or with `snapshot`. The old database stays as an
   * archive, and `store` refers to the new one from then on. If it throws N3X_STORAGE, nothing has changed.
   */
  changeCluster(cluster: ClusterMembership, snapshot?: StorageWrite['snapshot']): Promise<StoredState>;
  /** Stores a later applied state of the same log, and drops the entries up to it. Throws N3X_STORAGE. */
  advance(to: Pick<StoredState, 'applied' | 'records'>): Promise<void>;
  /** Keeps out the builds that cannot read a command format. Call it with the format in force. Throws N3X_STORAGE. */
  raiseFormat(commandFormat: number): Promise<void>;
  /** Completes pending writes and releases the lock. */
  close(): Promise<void>;
}

/**
 * Opens a data directory, creating it if needed. Throws N3X_CONFIG when another process has it, N3X_VERSION when a
 * newer n3x wrote it, N3X_CORRUPT when it is damaged, N3X_STORAGE on a disk error.
 */
export async function openDataDirectory(path: string, options: DataDirectoryOptions): Promise<DataDirectory> {
  await readFormat(path, options.n3xVersion);
  const identityPath = join(path, 'identity.json');
  const database = (await readIdentity(identityPath))?.database;
  const databasePath = join(path, database ?? DATABASE);
  await asStorageError(path, async () => {
    await mkdir(databasePath, { recursive: true, mode: DIRECTORY_MODE });
    await syncDirectory(path);
  });
  const store = await openStore(databasePath, options);
  try {
    // Read the format and the identity again, now that the store's lock is held and nobody else can change them.
    let format = await readFormat(path, options.n3xVersion);
    const storedIdentity = await readIdentity(identityPath);
    // If the identity now names another database, the wrong one was locked.
    if (storedIdentity?.database !== database) {
      throw new N3xError('N3X_CONFIG', `another process is changing ${path} right now: try again`, {
        details: { mayPass: true },
      });
    }
    const identity = storedIdentity ?? (await createIdentity());
    if (storedIdentity === undefined) {
      // A crash cannot leave a store with content but without an identity: the key is created before the store is used.
      if (await store.isUsed()) throw corruptStore(path, 'identity.json', 'is missing');
      await writeIdentity(identityPath, identity);
    } else if (storedIdentity.cluster === undefined) {
      await store.wipe();
    }
    if (identity.cluster === undefined && format !== INITIAL_FORMAT) {
      await resetFormat(path, options.n3xVersion);
      format = INITIAL_FORMAT;
    }
    const stored = await store.load();
    if (identity.cluster !== undefined && !store.initialised) throw corruptStore(path, 'db', 'is empty');
    return new OpenDataDirectory(path, { store, stored, identity, format }, options);
  } catch (error) {
    await store.close();
    throw error;
  }
}

/**
 * Reads the store of a member whose directory is not marked ({@link DataDirectory.isMarked}), and changes no byte.
 * Undefined for any other directory. Throws like {@link openDataDirectory}.
 */
export async function readOlderLayout(path: string, n3xVersion: string): Promise<StoredState | undefined> {
  if ((await readFormat(path, n3xVersion)) >= INITIAL_FORMAT) return undefined;
  const identity = await readIdentity(join(path, 'identity.json'));
  return identity?.cluster && (await readStore(join(path, identity.database ?? DATABASE)));
}

/** The directory of the current database. */
export function databasePathOf({ path, identity }: DataDirectory): string {
  return join(path, identity.database ?? DATABASE);
}

class OpenDataDirectory implements DataDirectory {
  readonly path: string;
  readonly #options: DataDirectoryOptions;
  #format: number;
  #store: LevelStore;
  #stored: StoredState | undefined;
  #identity: Identity;

  constructor(
    path: string,
    { store, stored, identity, format }: Pick<DataDirectory, 'store' | 'stored' | 'identity'> & { format: number },
    options: DataDirectoryOptions,
  ) {
    this.path = path;
    this.#options = options;
    this.#format = format;
    this.#store = store;
    this.#stored = stored;
    this.#identity = identity;
  }

  get privateKey(): PrivateKey {
    return identityKey(this.#identity, this.#identityPath);
  }

  get isMarked(): boolean {
    return this.#format >= INITIAL_FORMAT;
  }

  get #identityPath(): string {
    return join(this.path, 'identity.json');
  }

  get store(): LevelStore {
    return this.#store;
  }

  get stored(): StoredState {
    assert(this.#stored !== undefined, 'the content of the store is not released');
    return this.#stored;
  }

  releaseStored(): void {
    this.#stored = undefined;
  }

  async reload(): Promise<StoredState> {
    await this.#store.writeNow({});
    this.#stored = await this.#store.load();
    return this.#stored;
  }

  get identity(): Identity {
    return this.#identity;
  }

  async becomeMember(cluster: ClusterMembership, bootstrap?: StorageWrite['snapshot']): Promise<StoredState> {
    if (this.#identity.cluster !== undefined) {
      throw new N3xError('N3X_ALREADY_MEMBER', `this host belongs to cluster ${this.#identity.cluster.clusterId}`);
    }
    // A failed attempt, in this process or an earlier one, may have left data.
    await this.store.wipe();
    await this.store.initialise(bootstrap);
    this.#stored = await this.store.load();
    await asStorageError(this.path, () => nameWatchdog(this.path));
    await this.#saveIdentity({ ...this.#identity, cluster });
    return this.#stored;
  }

  async rememberPeers(peers: ClusterMembership['peers']): Promise<void> {
    const { cluster } = this.#identity;
    assert(cluster !== undefined, 'peers of a host without a cluster');
    await this.#saveIdentity({ ...this.#identity, cluster: { ...cluster, peers } });
  }

  async changeKey(change: KeyChange): Promise<void> {
    await this.#saveIdentity({ ...this.#identity, ...change });
  }

  async leaveCluster(): Promise<void> {
    const { cluster, ...rest } = this.#identity;
    if (cluster !== undefined) await asStorageError(this.path, () => noteDeparture(this.path, cluster));
    await this.#saveIdentity(rest);
    await this.store.wipe();
    this.#stored = await this.store.load();
    this.#format = INITIAL_FORMAT;
    await resetFormat(this.path, this.#options.n3xVersion);
  }

  async changeCluster(cluster: ClusterMembership, snapshot?: StorageWrite['snapshot']): Promise<StoredState> {
    const database = await freeDatabaseName(this.path, cluster.clusterId);
    const store = await openStore(join(this.path, database), this.#options);
    let stored: StoredState;
    try {
      await store.load();
      await store.initialise(snapshot);
      stored = await store.load();
      await asStorageError(this.path, () => syncDirectory(this.path));
      await archiveIdentity(this.path, this.#identity);
      await this.#saveIdentity({ ...this.#identity, database, cluster });
    } catch (error) {
      await store.close();
      throw error;
    }
    const former = this.#store;
    this.#store = store;
    this.#stored = stored;
    await former.close();
    return stored;
  }

  async advance({ applied, records }: Pick<StoredState, 'applied' | 'records'>): Promise<void> {
    const { hardState } = this.stored;
    await this.#store.writeNow({
      hardState: { ...hardState, commit: Math.max(hardState.commit, applied.index) },
      applied: { meta: applied, changes: [...records], replacesAll: true },
      compact: applied,
    });
    this.#stored = await this.#store.load();
  }

  async raiseFormat(commandFormat: number): Promise<void> {
    const format = formatFor(commandFormat);
    if (this.#format >= format) return;
    await asStorageError(this.path, () => writeFormat(this.path, format, this.#options.n3xVersion));
    this.#format = format;
  }

  async close(): Promise<void> {
    await this.store.close();
  }

  async #saveIdentity(identity: Identity): Promise<void> {
    await writeIdentity(this.#identityPath, identity);
    this.#identity = identity;
  }
}

/** Lets the previous release open a directory again. Its host must belong to no cluster, so that it wipes its database. Throws N3X_STORAGE. */
export async function resetFormat(path: string, n3xVersion: string): Promise<void> {
  await asStorageError(path, () => writeFormat(path, INITIAL_FORMAT, n3xVersion));
}

/** Saves a copy of an identity as `identity-<cluster id>.json`, before it is replaced by one with the same key. */
export async function archiveIdentity(path: string, identity: Identity): Promise<void> {
  const former = identity.cluster?.clusterId.slice(0, 8) ?? 'none';
  await writeIdentity(join(path, `identity-${former}.json`), identity);
}

/** An unused database name in this directory for a cluster. */
async function freeDatabaseName(path: string, clusterId: string): Promise<string> {
  const names = new Set(await asStorageError(path, () => readdir(path)));
  const first = `db-${clusterId.slice(0, 8)}`;
  for (let count = 2, name = first; ; count++) {
    if (!names.has(name)) return name;
    name = `${first}-${count}`;
  }
}

/** Returns the directory's format, which this build can read. The oldest one if it names none. */
async function readFormat(path: string, n3xVersion: string): Promise<number> {
  const text = await asStorageError(path, () => unlessCode(readFile(join(path, 'FORMAT'), 'utf8'), 'ENOENT'));
  if (text === undefined) return OLDEST_FORMAT;
  const match = /^(\d+) n3x (\S+)\n$/.exec(text);
  if (match === null) throw corruptStore(path, 'FORMAT', 'is not a format number');
  const format = Number(match[1]);
  if (format < OLDEST_FORMAT) throw corruptStore(path, 'FORMAT', `names the unknown format ${format}`);
  const newest = formatFor(COMMAND_FORMATS[1]);
  if (format > newest) {
    throw new N3xError(
      'N3X_VERSION',
      `${path} was written by n3x ${match[2]} in format ${format}, but this n3x ${n3xVersion} reads formats up to ` +
        `${newest}; install n3x ${match[2]} or newer on this host`,
      { details: { directory: path, format, writtenBy: match[2] } },
    );
  }
  return format;
}

async function writeFormat(path: string, format: number, n3xVersion: string): Promise<void> {
  await writeFileAtomically(join(path, 'FORMAT'), `${format} n3x ${n3xVersion}\n`, FILE_MODE);
}

async function asStorageError<T>(path: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (cause) {
    throw new N3xError('N3X_STORAGE', `data directory ${path} cannot be used`, { details: { directory: path }, cause });
  }
}
