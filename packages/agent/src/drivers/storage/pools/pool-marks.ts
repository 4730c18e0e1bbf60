/**
 * Lets a host recognise its pools by a mark: a file with a random id in the pool's directory, with a copy next to the
 * host's own data. If the disk of a pool is not mounted, its directory looks like an empty pool. Anything created there
 * would disappear under the mount.
 *
 * Older volumes do not record which host created them. If the host has a copy of the mark, they count as its own. That
 * ends once all volumes name their creator, or the host has moved to another cluster: the file `<pool>.named` next to
 * the copy records this. A volume without a named creator then belongs to someone else.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { z } from 'zod';
import { writeFileAtomically } from '../../../base/atomic-file.ts';
import { mkdir, readdir, readFile } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { exists, isMissing, unlessMissing } from '../../../base/files.ts';
import { KeyedQueue } from '../../../base/keyed-queue.ts';
import type { Pool } from './pool.ts';

/** Name of the mark in a pool's directory. */
export const MARK_FILE = '.n3x-pool.json';

const markSchema = z.strictObject({ format: z.literal(1), id: z.string().regex(/^[0-9a-f]{32}$/) });

async function readMarkId(path: string): Promise<string | undefined> {
  try {
    return markSchema.parse(JSON.parse(await readFile(path, 'utf8'))).id;
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw new DriverFailure('PoolMissing', `cannot read the pool mark ${path}: ${String(error)}`, true);
  }
}

async function writeMarkId(path: string, id: string): Promise<void> {
  await writeFileAtomically(path, `${JSON.stringify({ format: 1, id })}\n`, 0o644);
}

/** The marks of a host's pools. */
export class PoolMarks {
  readonly #directory: string;
  readonly #queue = new KeyedQueue();

  /** `directory` belongs to this host, on a disk that is always mounted. It is created when needed. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /**
   * Verifies that a known pool is still the same one, and marks a new pool. Call this before creating anything in
   * it. Rejects with `DriverFailure` `PoolMissing`, which calls the pool `what`.
   */
  async check(pool: Pool, what = `the pool ${pool.name}`): Promise<void> {
    // Run one check of a directory at a time. Two simultaneous ones would each create a mark.
    await this.#queue.run(pool.path, () => this.#check(pool, what));
  }

  /** Like {@link check}, but writes nothing. Resolves with whether this host has used the pool. */
  async verify(pool: Pool, what = `the pool ${pool.name}`): Promise<boolean> {
    const hostCopyPath = join(this.#directory, `${pool.name}.json`);
    // The host's copy of the mark is written last, so it is read first.
    const knownId = await readMarkId(hostCopyPath);
    if (knownId === undefined) return false;
    const found = await readMarkId(join(pool.path, MARK_FILE));
    if (found === knownId) return true;
    const state = found === undefined ? 'is missing from' : 'was replaced by another one in';
    const message = `${what} that this host used before ${state} ${pool.path}: mount its disk. If the disk was replaced permanently, delete ${hostCopyPath}`;
    throw new DriverFailure('PoolMissing', message, true);
  }

  async #check(pool: Pool, what: string): Promise<void> {
    if (await this.verify(pool, what)) return;
    const poolMarkPath = join(pool.path, MARK_FILE);
    const hostCopyPath = join(this.#directory, `${pool.name}.json`);
    const found = await readMarkId(poolMarkPath);
    const id = found ?? randomBytes(16).toString('hex');
    if (found === undefined) {
      await mkdir(pool.path, { recursive: true });
      await writeMarkId(poolMarkPath, id);
    }
    // Write the host's copy last. After a crash before that, the marked pool is simply accepted.
    await mkdir(this.#directory, { recursive: true });
    await this.named(pool.name);
    await writeMarkId(hostCopyPath, id);
  }

  /**
   * Like {@link check}, for the directory of the microVMs, which may also be on a separate disk. A VM that was rebuilt
   * there without the disk would lack its data.
   */
  async checkStateDirectory(path: string): Promise<void> {
    // The mark is in the hidden subdirectory `.volumes`, where the default pool has its mark too.
    await this.check({ name: '.microvms', path: join(path, '.volumes') }, 'the directory of microVMs');
  }

  /**
   * Whether volumes that name no creator belong to this host, because it used the pool before volumes named their
   * creators. Undefined while the pool's disk is not mounted.
   */
  async ownsUnnamed(pool: Pool): Promise<boolean | undefined> {
    if (await exists(join(this.#directory, `${pool.name}.named`))) return false;
    const known = await readMarkId(join(this.#directory, `${pool.name}.json`));
    if (known === undefined) return false;
    return (await readMarkId(join(pool.path, MARK_FILE))) === known ? true : undefined;
  }

  /** Records that, from now on, volumes without a named creator in this pool do not belong to this host. */
  async named(pool: string): Promise<void> {
    await writeFileAtomically(join(this.#directory, `${pool}.named`), '', 0o644);
  }

  /** Calls {@link named} for every pool that this host has used. Called when the host joins another cluster. */
  async disownAllUnnamed(): Promise<void> {
    const names = (await unlessMissing(readdir(this.#directory))) ?? [];
    for (const name of names)
      if (name.endsWith('.json') && !name.startsWith('.')) await this.named(name.slice(0, -'.json'.length));
  }
}
