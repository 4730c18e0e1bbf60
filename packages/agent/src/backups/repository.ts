/**
 * Checks and prunes a whole restic repository. A pack is one of restic's data files. To forget a snapshot deletes it,
 * and a prune then frees the data that nothing refers to.
 */

import { N3xError } from '@n3x/core/base/errors';
import type { Slices } from '@n3x/core/model/backup/backup-target';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { listStored, partsOf } from './catalog.ts';
import { keepReserve, releaseReserve } from './reserve.ts';
import type { Restic } from './restic.ts';
import { hasProblem, ResticError } from './restic-error.ts';
import { packsShareIn } from './restic-words.ts';

/** Maximum number of snapshots in one command line. */
const FORGET_MAX = 500;
/**
 * Number of packs in one slice (one part of a check), about 4 GiB. Slices are not smaller, because each one checks the
 * structure again.
 */
const SLICE_PACKS = 256;
/** restic assigns a pack to a slice by the first byte of its id. */
const SLICES_MAX = 256;

/** Receives the share of its packs that a check has read. */
type OnRead = (share: number) => void;

/** Runs a check. Returns restic's description of the damage, if it has found any. */
async function damageIn(restic: Restic, args: readonly string[], onRead: OnRead): Promise<string | undefined> {
  const onLine = (line: string): void => {
    const share = packsShareIn(line);
    if (share !== undefined) onRead(share);
  };
  try {
    await restic.run(args, { isImpatient: 'forLock', onLine });
    return undefined;
  } catch (error) {
    if (!(error instanceof ResticError) || error.problem !== 'damaged') throw error;
    // Make sure that the repository still opens, because files also look missing when their disk was unmounted during
    // the check.
    await restic.open();
    return error.said;
  }
}

/**
 * Runs a check without a lock. A check only reads, so its lock only prevents false alarms while another program deletes
 * files. Rejects instead of reporting damage if another program has used the repository meanwhile.
 */
async function damageWithoutLock(restic: Restic, args: readonly string[], onRead: OnRead): Promise<string | undefined> {
  const fileIds = async () => [...(await restic.list('index')), ...(await restic.list('snapshots'))].join();
  const before = await fileIds();
  const damage = await damageIn(restic, [...args, '--no-lock'], onRead);
  if (damage === undefined || ((await restic.list('locks')).length === 0 && (await fileIds()) === before))
    return damage;
  const message = `host ${restic.host.name} cannot lock backup target ${restic.target.name}, and another program uses it, so the repository may not be damaged: ${damage}. Verify it again later`;
  throw new N3xError('N3X_DRIVER', message);
}

/** Runs `restic check`, without a lock if the target accepts no writes. Throws `N3X_CORRUPT` for damage. */
async function check(restic: Restic, flags: readonly string[], onRead: OnRead): Promise<void> {
  const args = ['check', ...flags];
  const damage = await damageIn(restic, args, onRead).catch((error: unknown) => {
    if (error instanceof ResticError && error.lacksLock) return damageWithoutLock(restic, args, onRead);
    throw error;
  });
  if (damage !== undefined)
    throw new N3xError('N3X_CORRUPT', `the repository of ${restic.target.name} is damaged: ${damage}`);
}

/**
 * Checks the structure of a repository, and with `readsData` all its data. This also works if the repository is full or
 * read-only. Rejects with `N3X_CORRUPT` only for damage.
 */
export async function checkRepository(restic: Restic, readsData: boolean): Promise<void> {
  await restic.open();
  await check(restic, readsData ? ['--read-data'] : [], () => undefined);
}

/**
 * Like {@link checkRepository}, but reads only the slice of the data that follows `after`. `onRead` gets the progress
 * over all slices.
 */
export async function checkSlice(restic: Restic, after: Slices | undefined, onRead: OnRead): Promise<Slices> {
  await restic.open();
  const wanted = after?.total ?? Math.ceil((await restic.list('packs')).length / SLICE_PACKS);
  const total = Math.max(1, Math.min(SLICES_MAX, wanted));
  const doneSlices = after?.done ?? 0;
  onRead(doneSlices / total);
  await check(restic, [`--read-data-subset=${doneSlices + 1}/${total}`], (share) =>
    onRead((doneSlices + share) / total),
  );
  return { done: doneSlices + 1, total };
}

function notDeletedError({ host, target }: Restic, ids: readonly string[], why: string): N3xError {
  const what = ids.length === 1 ? `backup ${shortId(ids[0] ?? '')}` : `${ids.length} backups`;
  const message = `host ${host.name} could not delete ${what} from backup target ${target.name}: ${why}. Allow it to delete there, or run \`restic forget --prune\` on the server`;
  return new N3xError('N3X_DRIVER', message);
}

/**
 * Deletes snapshots, and then verifies that they are gone. Some versions of restic exit with 0 when they could not
 * delete one.
 */
async function forgetSnapshots(restic: Restic, ids: readonly string[]): Promise<void> {
  for (let at = 0; at < ids.length; at += FORGET_MAX) {
    const batch = ids.slice(at, at + FORGET_MAX);
    const failure = await restic.run(['forget', ...batch]).then(
      () => undefined,
      (error: unknown) => {
        if (error instanceof ResticError && error.problem === 'other' && !error.lacksLock) return error;
        throw error;
      },
    );
    const remaining = new Set(await restic.list('snapshots'));
    if (!batch.some((id) => remaining.has(id))) continue;
    const undeleted = ids.filter((id) => remaining.has(id));
    throw notDeletedError(restic, undeleted, failure?.said ?? 'the target refused the deletion');
  }
}

/** Awaits `work`. Returns false if it failed because the target is full, and rethrows other errors. */
async function succeedsUnlessFull(work: Promise<unknown>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (error) {
    if (hasProblem(error, 'full')) return false;
    throw error;
  }
}

/**
 * Runs `restic prune`, and removes unfinished packs. With `repacks`, it also rewrites packs that are partly in use,
 * which needs free space before it frees any.
 */
async function prune(restic: Restic, repacks: boolean): Promise<void> {
  const unfinishedPacks = await restic.unlessFailed('backup.unfinishedUnknown', async ({ disk }) => disk?.unfinished());
  await restic.run(['prune', ...(repacks ? [] : ['--max-repack-size', '0'])]);
  // restic never removes unfinished packs. Their writers have ended, or the prune would not have got its lock.
  if (unfinishedPacks?.length) await (await restic.files()).remove(unfinishedPacks);
}

/**
 * Deletes snapshots and prunes on a target that restic has just reported as full. It first deletes the reserve, a file
 * that holds back space for this case.
 */
async function forgetWhenFull(restic: Restic, ids: readonly string[]): Promise<void> {
  await releaseReserve(restic);
  await forgetSnapshots(restic, ids);
  await prune(restic, false);
  // There may now be enough space to repack. If not, another prune removes the copies that the failed attempt has left.
  if (!(await succeedsUnlessFull(prune(restic, true)))) await prune(restic, false);
}

/** Whether the server says that it deletes nothing but locks. */
export async function isAppendOnly(restic: Restic): Promise<boolean> {
  return (await restic.unlessFailed('backup.probeFailed', async (files) => files.isAppendOnly?.())) === true;
}

/**
 * Deletes these snapshots with their folders, and then all data that nothing refers to. It works on a full target too. On an
 * append-only server it writes nothing, and rejects if `ids` includes a complete backup.
 */
export async function forget(restic: Restic, backups: readonly string[]): Promise<void> {
  if (await isAppendOnly(restic)) {
    const complete = (await listStored(restic)).stored.flatMap(({ id, isWhole }) =>
      isWhole && backups.includes(id) ? id : [],
    );
    if (complete.length > 0) throw notDeletedError(restic, complete, 'its server is append-only');
    return;
  }
  const ids = [...backups, ...(backups.length === 0 ? [] : await partsOf(restic, backups)).map(({ id }) => id)];
  const isForgotten = await succeedsUnlessFull(forgetSnapshots(restic, ids));
  if (!isForgotten || !(await succeedsUnlessFull(prune(restic, true))))
    await forgetWhenFull(restic, isForgotten ? [] : ids);
  await keepReserve(restic);
}
