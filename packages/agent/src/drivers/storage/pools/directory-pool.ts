/**
 * A pool whose images are sparse files. On btrfs and XFS a snapshot is a reflink: a file that shares its blocks with
 * the image until one of them is written. Elsewhere it is a copy. `PoolDriver` describes the public methods.
 */

import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { join } from 'node:path';
import type { PoolAbilities, PoolHealth } from '@n3x/core/model/volume/pool';
import { syncDirectory } from '../../../base/atomic-file.ts';
import { CLOSED_MODE } from '../../../base/close-file.ts';
import { copyFile, open, readFile, rm, stat, statfs, writeFile } from '../../../base/disk.ts';
import { type Exec, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { errorCode, isFull, isMissing, unlessMissing } from '../../../base/files.ts';
import { mountOf } from '../../../base/mounts.ts';
import { allowsNoCow } from './btrfs-health.ts';
import { directoryHealth } from './directory-health.ts';
import { countExtents, differingRanges, joinRanges, listExtents } from './extents.ts';
import { type ByteRange, IMAGE_FILE, type ImagePair, type PoolDriver } from './pool-driver.ts';
import { reflinkInSlices } from './sliced-reflink.ts';

/** Unit of `st_blocks`, independent of the file system's block size (stat(2)). */
const BLOCK_BYTES = 512;
/** The mode of a snapshot's image, which is read-only. */
const SEALED_MODE = 0o440;
const COPY_TIMEOUT_MS = 24 * 3_600_000;
/** Assumed speed of a copy. */
const COPY_BYTES_PER_MS = 100_000;

/** What n3x knows about a file system. */
interface Backend {
  readonly name: string;
  /** Set if its lists of extents (extents.ts) reliably include all data of a file. */
  readonly hasExtents?: true;
  /**
   * Time that a reflink takes for each extent. Set only if the file system has reflinks that are atomic even while the
   * file is written.
   */
  readonly msPerExtent?: number;
}

/** File systems by their number in statfs(2). */
const BACKENDS: ReadonlyMap<number, Backend> = new Map([
  [0x9123683e, { name: 'btrfs', hasExtents: true, msPerExtent: 0.0125 }],
  [0x58465342, { name: 'xfs', hasExtents: true, msPerExtent: 0.04 }],
  [0xef53, { name: 'ext4', hasExtents: true }],
  [0x794c7630, { name: 'overlay', hasExtents: true }],
  [0x01021994, { name: 'tmpfs' }],
  [0x858458f6, { name: 'ramfs' }],
  [0x2fc12fc1, { name: 'zfs directory' }],
  [0x6969, { name: 'nfs' }],
]);

/** The name of a file system, by its number in statfs(2). */
export function fileSystemName(type: number): string {
  return BACKENDS.get(type)?.name ?? 'directory';
}

/** A pool whose images are files. */
export class DirectoryPool implements PoolDriver {
  readonly #path: string;
  readonly #exec: Exec;
  /** The cached result of the trial reflink. It is tied to the device, because a disk may be mounted later. */
  #reflinkTrial: { readonly device: number; readonly clones: boolean } | undefined;

  constructor(path: string, exec: Exec) {
    this.#path = path;
    this.#exec = exec;
  }

  async abilities(): Promise<PoolAbilities> {
    try {
      const { name: backend, msPerExtent } = await this.#backend();
      if (await this.#hasReflinks()) {
        const filefragRun = await this.#exec(['filefrag', '-V'], { env: toolEnvironment(), timeoutMs: 30_000 });
        if (filefragRun.spawnError === undefined) return { backend, snapshots: 'instant', changes: true };
        const note = 'filefrag is not in the PATH of n3xd, so copies read whole images: install e2fsprogs';
        return { backend, snapshots: 'instant', changes: false, note };
      }
      const why = msPerExtent === undefined ? 'only btrfs and XFS have reflinks' : 'it was made without reflinks';
      return {
        backend,
        snapshots: 'copy',
        changes: false,
        replicates: true,
        note: `snapshots are full copies: ${why}`,
      };
    } catch (error) {
      const note = isMissing(error) ? 'its directory does not exist' : String(error).slice(0, 256);
      return { backend: 'directory', snapshots: 'none', changes: false, note };
    }
  }

  async room(): Promise<{ sizeBytes: number; freeBytes: number }> {
    const { blocks, bavail, bsize } = await statfs(this.#path);
    return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize };
  }

  health(): Promise<PoolHealth> {
    return directoryHealth(this.#exec, this.#path);
  }

  create(directory: string, bytes: number): Promise<void> {
    return this.#withDriverFailures(async () => {
      await rm(imageIn(directory), { force: true });
      // Copy on write splits the image at every write of the guest. New files inherit the flag from their directory.
      if ((await this.#backend()).name === 'btrfs')
        await this.#setNoCow(directory, (await allowsNoCow(this.#path)) ? '+C' : '-C');
      await using file = await open(imageIn(directory), 'wx', CLOSED_MODE);
      await file.truncate(bytes);
      await file.sync();
      await syncDirectory(directory);
    });
  }

  snapshot(pairs: readonly ImagePair[]): Promise<void> {
    return this.#withDriverFailures(async () => {
      for (const pair of pairs) await this.#duplicate(pair);
      for (const { to } of pairs) await chmodAndSync(to, SEALED_MODE);
    });
  }

  async snapshotMs(directory: string): Promise<number> {
    const { msPerExtent } = await this.#backend();
    if (msPerExtent === undefined || !(await this.clonesFrom(imageIn(directory)))) {
      return Math.ceil(((await this.size(directory))?.usedBytes ?? 0) / COPY_BYTES_PER_MS);
    }
    return Math.ceil(((await countExtents(this.#exec, imageIn(directory))) ?? 0) * msPerExtent);
  }

  clone(pair: ImagePair): Promise<void> {
    return this.#withDriverFailures(async () => {
      await this.#duplicate(pair);
      await chmodAndSync(pair.to, CLOSED_MODE);
    });
  }

  seal(directory: string): Promise<void> {
    return this.#withDriverFailures(() => chmodAndSync(directory, SEALED_MODE));
  }

  open(directory: string): Promise<string> {
    return Promise.resolve(imageIn(directory));
  }

  async size(directory: string): Promise<{ bytes: number; usedBytes: number } | undefined> {
    const found = await unlessMissing(stat(imageIn(directory)));
    return found && { bytes: found.size, usedBytes: found.blocks * BLOCK_BYTES };
  }

  grow(directory: string, bytes: number): Promise<void> {
    return this.#withDriverFailures(async () => {
      await using file = await open(imageIn(directory), 'r+');
      if ((await file.stat()).size < bytes) await file.truncate(bytes);
      await file.sync();
    });
  }

  async remove(directory: string): Promise<void> {
    await rm(imageIn(directory), { force: true });
  }

  async data(directory: string): Promise<readonly ByteRange[]> {
    const { size } = await stat(imageIn(directory));
    const extents = (await this.#backend(imageIn(directory))).hasExtents
      ? await listExtents(this.#exec, imageIn(directory))
      : undefined;
    return joinRanges(extents ?? [{ offset: 0, length: size }], size);
  }

  async changes(base: string, directory: string): Promise<readonly ByteRange[] | undefined> {
    if (!(await this.#hasReflinks())) return undefined;
    const baseStat = await stat(imageIn(base));
    const imageStat = await stat(imageIn(directory));
    // Block addresses on two file systems cannot be compared.
    if (baseStat.dev !== imageStat.dev) return undefined;
    const baseExtents = await listExtents(this.#exec, imageIn(base));
    const imageExtents = baseExtents && (await listExtents(this.#exec, imageIn(directory)));
    // List the base again. A btrfs balance may have moved it meanwhile, and given its old blocks to other data.
    const baseExtentsAgain = imageExtents && (await listExtents(this.#exec, imageIn(base)));
    if (baseExtents === undefined || imageExtents === undefined || baseExtentsAgain === undefined) return undefined;
    const differing = [
      ...differingRanges(baseExtents, imageExtents),
      ...differingRanges(baseExtentsAgain, imageExtents),
    ];
    return joinRanges(
      differing.sort((one, other) => one.offset - other.offset),
      imageStat.size,
    );
  }

  /** Whether a copy of a path in this pool shares its blocks. The data of a volume may lie on another file system. */
  async clonesFrom(path: string): Promise<boolean> {
    if (!(await this.#hasReflinks())) return false;
    return (
      (await stat(path)).dev === (await stat(this.#path)).dev ||
      (await mountOf(path))?.device === (await mountOf(this.#path))?.device
    );
  }

  async #backend(path = this.#path): Promise<Backend> {
    return BACKENDS.get((await statfs(path)).type) ?? { name: 'directory' };
  }

  /** Whether snapshots are reflinks. XFS can be made without them, so only a trial tells. */
  async #hasReflinks(): Promise<boolean> {
    if ((await this.#backend()).msPerExtent === undefined) return false;
    const { dev: device } = await stat(this.#path);
    if (this.#reflinkTrial?.device === device) return this.#reflinkTrial.clones;
    const trial = join(this.#path, `.trial-${randomBytes(4).toString('hex')}`);
    try {
      await writeFile(trial, 'n3x', { flag: 'wx', mode: 0o600 });
      await copyFile(trial, `${trial}.clone`, constants.COPYFILE_FICLONE_FORCE);
      this.#reflinkTrial = { device, clones: true };
    } catch (error) {
      // A full pool must not lose its abilities. If it has no reflinks after all, a snapshot fails cleanly.
      if (isFull(error)) return true;
      if (errorCode(error) !== 'ENOTSUP' && errorCode(error) !== 'EOPNOTSUPP') throw error;
      this.#reflinkTrial = { device, clones: false };
    } finally {
      for (const path of [trial, `${trial}.clone`]) await rm(path, { force: true });
    }
    return this.#reflinkTrial.clones;
  }

  /** Puts a reflink or a copy of one image into another directory. */
  async #duplicate({ from, to, isApart, isInUse, signal }: ImagePair): Promise<void> {
    const source = imageIn(from);
    const target = imageIn(to);
    await rm(target, { force: true });
    if (isApart === true) return await copySmall(source, target);
    if (!(await this.clonesFrom(source))) return await this.#copy(source, target, signal);
    // btrfs clones only between files that agree on NOCOW, and images on a RAID lack the flag. So after EINVAL,
    // retry with the flag on the target's directory, and then without it.
    const flagsToTry: ('+C' | '-C')[] = (await this.#backend()).name === 'btrfs' ? ['+C', '-C'] : [];
    for (;;) {
      try {
        if (isInUse === true) return await reflinkInSlices(this.#exec, source, target);
        return await copyFile(source, target, constants.COPYFILE_FICLONE_FORCE | constants.COPYFILE_EXCL);
      } catch (error) {
        const flag = flagsToTry.shift();
        if (errorCode(error) !== 'EINVAL' || flag === undefined) throw error;
        await rm(target, { force: true });
        await this.#setNoCow(to, flag);
      }
    }
  }

  /** Copies a file. cp(1) asks the kernel for the holes, which Node cannot do. */
  async #copy(source: string, target: string, signal: AbortSignal | undefined): Promise<void> {
    await writeFile(target, '', { flag: 'wx', mode: CLOSED_MODE });
    const options = { env: toolEnvironment(), timeoutMs: COPY_TIMEOUT_MS, ...(signal && { signal }) };
    const result = await this.#exec(['cp', '--sparse=always', '--', source, target], options);
    if (result.code === 0) return;
    await rm(target, { force: true });
    if (/No space left on device|quota exceeded/.test(result.stderr)) throw this.#fullFailure();
    throw new DriverFailure('HostError', `cannot copy ${source}: ${result.spawnError ?? result.stderr.trim()}`, true);
  }

  async #setNoCow(directory: string, flag: '+C' | '-C'): Promise<void> {
    const result = await this.#exec(['chattr', flag, directory], { env: toolEnvironment(), timeoutMs: 60_000 });
    if (result.code === 0) return;
    if (/No space left on device/.test(result.stderr)) throw this.#fullFailure();
    const why = result.spawnError === undefined ? result.stderr.trim() : 'install e2fsprogs in the PATH of n3xd';
    throw new DriverFailure('HostError', `chattr ${flag} failed on ${directory}: ${why}`, true);
  }

  /** Runs `work`, and converts errors of the file system to `DriverFailure`s. */
  async #withDriverFailures(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (error instanceof DriverFailure) throw error;
      if (isFull(error)) throw this.#fullFailure();
      throw new DriverFailure('HostError', error instanceof Error ? error.message : String(error), true, error);
    }
  }

  #fullFailure(): DriverFailure {
    return new DriverFailure('DiskFull', `the pool in ${this.#path} is full: delete snapshots or volumes`, true);
  }
}

function imageIn(directory: string): string {
  return join(directory, IMAGE_FILE);
}

/**
 * Copies a small file through memory, because `copyFile` would share blocks where it can. Trailing zeros become a hole.
 */
async function copySmall(source: string, target: string): Promise<void> {
  const data = await readFile(source);
  const zeros = Buffer.alloc(4096);
  let end = data.length;
  while (end >= zeros.length && zeros.compare(data, end - zeros.length, end) === 0) end -= zeros.length;
  await using file = await open(target, 'wx', CLOSED_MODE);
  await file.writeFile(data.subarray(0, end));
  await file.truncate(data.length);
}

/** Sets the mode of an image, and makes the image and its name durable. */
async function chmodAndSync(directory: string, mode: number): Promise<void> {
  await using file = await open(imageIn(directory), 'r');
  await file.chmod(mode);
  await file.sync();
  await syncDirectory(directory);
}
