/**
 * Checks and measures the places that are to become volumes. A place is an image or a shared folder in a VM's
 * directory. Its guest may be running.
 */
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import { dataPlaceText } from '@n3x/core/model/volume/data-place-text';
import { lstat } from '../../../base/disk.ts';
import { exec, type RunOptions, toolEnvironment } from '../../../base/exec.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessMissing } from '../../../base/files.ts';
import { bindMountOf } from '../../../base/mounts.ts';
import type { Layout } from '../../microvm/layout.ts';
import {
  findMissingMount,
  findSeparateMount,
  findVmSharingPlace,
  hostPath,
  mountOf,
} from '../../microvm/place-state.ts';
import { readPlacesRecord } from '../../microvm/places-file.ts';
import { SHARE_BYTES_PER_INODE } from '../pools/file-system.ts';

const MIB = 1_048_576;
const MEASURE_TIMEOUT_MS = 3_600_000;
/** Unit of `st_blocks`: stat(2). */
const BLOCK_BYTES = 512;
/** The assumed maximum compression ratio of a file system. If the real one is higher, the copy runs out of space. */
const COMPRESSION_MAX = 20;

type Place = Pick<DataPlace, 'type' | 'path'>;

/** Returns why a place cannot become a volume, with advice. Undefined if it can. */
async function problemOf(layout: Layout, name: string, { type, path }: Place): Promise<string | undefined> {
  const full = await hostPath(layout, name, path);
  // The mount point on which the place was last seen. If that is deeper than its present one, a file system is missing.
  const lastMountPoint = (await readPlacesRecord(layout, name)).seen.find((one) => one.path === path)?.mount ?? '';
  const unmounted =
    lastMountPoint.length > (await mountOf(full)).length ? lastMountPoint : await findMissingMount(full);
  if (unmounted !== undefined) return `is on ${unmounted}, which is not mounted: mount it`;
  const skipAdvice = `name only the other paths after \`n3xctl volume adopt ${name}\``;
  const mount = await findSeparateMount(layout, name, path);
  if (mount !== undefined)
    return `has the separate file system ${mount}: replace that by a plain folder with its files, or ${skipAdvice}`;
  const bound = await bindMountOf(full);
  if (bound !== undefined)
    return `is also mounted at ${bound}, which would keep the old files: unmount that, or ${skipAdvice}`;
  const otherVm = await findVmSharingPlace(layout, name, path);
  if (otherVm !== undefined)
    return `is also used by the microVM ${otherVm}: change its configuration, or ${skipAdvice}`;
  const found = await unlessMissing(lstat(full));
  if (found === undefined) return `does not exist: start the VM once, or ${skipAdvice}`;
  if (type === 'share' ? found.isDirectory() : found.isFile()) return undefined;
  const fileKind = found.isSymbolicLink()
    ? 'a link'
    : found.isBlockDevice()
      ? 'a block device'
      : 'of another file type';
  return `is ${fileKind}: stop the VM and put the data itself at ${full}, or ${skipAdvice}`;
}

/** Rejects with `NotAdoptable` unless a place is a plain file or folder in its VM's directory. */
export async function checkAdoptable(layout: Layout, name: string, place: Place): Promise<void> {
  const problem = await problemOf(layout, name, place);
  if (problem !== undefined)
    throw new DriverFailure('NotAdoptable', `${dataPlaceText(place)} of ${name} ${problem}`, false);
}

function toolOptions(signal: AbortSignal | undefined): RunOptions {
  return { env: toolEnvironment(), timeoutMs: MEASURE_TIMEOUT_MS, ...(signal && { signal }) };
}

/**
 * Sums a folder with du. Its exit code is ignored: du also fails if the guest deletes a file meanwhile, and still
 * prints its sum.
 */
async function sumOf(folder: string, unit: '--bytes' | '--inodes', signal?: AbortSignal): Promise<number> {
  const result = await exec(['du', '--summarize', unit, '--', folder], toolOptions(signal));
  const sum = Number.parseInt(result.stdout, 10);
  if (Number.isFinite(sum)) return sum;
  throw new DriverFailure('HostError', `cannot measure ${folder}: ${result.spawnError ?? result.stderr.trim()}`, true);
}

/** Estimates the holes in a folder's large files: the bytes of their length that no compression would explain. */
async function holeBytes(folder: string, signal?: AbortSignal): Promise<number> {
  const argv = ['find', folder, '-type', 'f', '-size', '+64M', '-printf', '%i %s %b\\n'] as const;
  const { stdout } = await exec(argv, toolOptions(signal));
  let sum = 0;
  // du counts a file with several names once.
  for (const line of new Set(stdout.match(/^\d+ \d+ \d+$/gm))) {
    const [, bytes = 0, blocks = 0] = line.split(' ').map(Number);
    sum += Math.max(0, bytes - blocks * BLOCK_BYTES * COMPRESSION_MAX);
  }
  return sum;
}

/** The bytes that a folder needs in a volume. Its own file system may compress, so the lengths of the files count. */
export async function contentBytes(folder: string, signal?: AbortSignal): Promise<number> {
  const bytes = Math.max(0, (await sumOf(folder, '--bytes', signal)) - (await holeBytes(folder, signal)));
  return bytes + (await sumOf(folder, '--inodes', signal)) * SHARE_BYTES_PER_INODE;
}

/** The size of each image and the content of each share, in MiB. Rejects with a `DriverFailure`. */
export async function measurePlaces(
  layout: Layout,
  name: string,
  places: readonly Place[],
  signal?: AbortSignal,
): Promise<{ path: string; mib: number }[]> {
  for (const place of places) await checkAdoptable(layout, name, place);
  const measured = [];
  for (const { type, path } of places) {
    const full = layout.path(name, path);
    const bytes = type === 'share' ? await contentBytes(full, signal) : (await lstat(full)).size;
    measured.push({ path, mib: Math.max(1, Math.ceil(bytes / MIB)) });
  }
  return measured;
}
