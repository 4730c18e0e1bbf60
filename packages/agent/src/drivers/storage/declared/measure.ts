/** Checks and measures the images and shares of a guest that are to become volumes. The guest may be running. */

const MIB = 1_048_576;

import { pastedWord } from '@n3x/core/base/shell-word';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import { dataPlaceText } from '@n3x/core/model/volume/data-place-text';
import { lstat } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessMissing } from '../../../base/files.ts';
import type { Layout } from '../../microvm/layout.ts';
import { guardedPath, hostPath, isVacant, mountOf } from '../../microvm/place-state.ts';
import { readPlacesRecord } from '../../microvm/places-file.ts';
import type { Pool } from '../pools/pool.ts';
import { resolveSite } from '../volumes/site.ts';
import { findOtherGuest, hostUseText, siteProblem } from './other-users.ts';

/** A place, and what its user has said about it. */
export interface Adopted extends Pick<DataPlace, 'type' | 'path'> {
  /** Whether others use the folder too. Without it, n3x looks for signs of that. */
  readonly use?: 'shared' | 'exclusive' | undefined;
}

/** The path of a place without links above it. Rejects with `FileRefused` if a link could lead n3x astray. */
export function sitePath(layout: Layout, name: string, path: string): Promise<string> {
  return path.startsWith('/') ? resolveSite(path) : guardedPath(layout, name, path);
}

async function fileProblem(full: string, { type }: Adopted): Promise<string | undefined> {
  const found = await unlessMissing(lstat(full));
  if (found === undefined) return 'does not exist: start the VM once';
  if (type === 'share' ? found.isDirectory() : found.isFile()) return undefined;
  const kind = found.isSymbolicLink() ? 'a link' : found.isBlockDevice() ? 'a block device' : 'of another file type';
  return `is ${kind}: stop the VM and put the data itself at ${full}`;
}

async function useProblem(
  layout: Layout,
  name: string,
  full: string,
  { type, path, use }: Adopted,
): Promise<string | undefined> {
  if (use === 'shared') return undefined;
  const adopt = `\`n3xctl volume adopt ${name} ${pastedWord(path)}`;
  const sharing = `run ${adopt} --shared\`, which backs it up and keeps the VM on its host`;
  const guest = await findOtherGuest(layout, full, (other) => other === name);
  if (guest !== undefined)
    return `is also used by the microVM ${guest}: ${type === 'share' ? sharing : 'change its configuration'}`;
  const host = use === 'exclusive' ? undefined : await hostUseText(full, !path.startsWith('/'));
  if (host === undefined || type !== 'share') return host && `${host}: unmount that`;
  return `${host}: ${sharing}. If it may move with the VM all the same, use --exclusive instead`;
}

/** Rejects with `NotAdoptable` unless a place can become a volume. Returns its path. */
export async function checkAdoptable(
  layout: Layout,
  pools: readonly Pool[],
  name: string,
  place: Adopted,
): Promise<string> {
  const full = await (place.path.startsWith('/') ? resolveSite(place.path) : hostPath(layout, name, place.path));
  // The mount point on which the place was last seen. If that is deeper than its present one, a file system is missing.
  const last = (await readPlacesRecord(layout, name)).seen.find(({ path }) => path === place.path)?.mount ?? '';
  const problem =
    last.length > (await mountOf(full)).length && (await isVacant(full))
      ? `is on ${last}, which is not mounted: mount it`
      : ((await siteProblem(layout, pools, full)) ??
        (await fileProblem(full, place)) ??
        (await useProblem(layout, name, full, place)));
  if (problem === undefined) return full;
  throw new DriverFailure('NotAdoptable', `${dataPlaceText(place)} of ${name} ${problem}`, false);
}

/** The size of each image in MiB. A folder is measured when it is taken over. Rejects with a `DriverFailure`. */
export async function measurePlaces(layout: Layout, pools: readonly Pool[], name: string, places: readonly Adopted[]) {
  const measured: { path: string; mib: number }[] = [];
  for (const place of places) {
    const { size } = await lstat(await checkAdoptable(layout, pools, name, place));
    measured.push({ path: place.path, mib: place.type === 'share' ? 1 : Math.max(1, Math.ceil(size / MIB)) });
  }
  return measured;
}
