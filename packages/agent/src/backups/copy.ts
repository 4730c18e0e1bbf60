/** Copies snapshots from one restic repository to another. A pack is one of restic's data files. */

import { N3xError } from '@n3x/core/base/errors';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import type { BackupActionOf, BackupResult } from '@n3x/core/ports/backups';
import { listFor, partsOf } from './catalog.ts';
import { keepReserve } from './reserve.ts';
import { type Restic, ResticError } from './restic.ts';
import { copyEventIn, packsShareIn } from './restic-words.ts';
import type { Work } from './work.ts';

/** Receives the number of copied snapshots. Its fraction is the share of packs copied for the snapshots in progress. */
type OnCopied = (count: number) => void;

/** Returns a function that turns the output lines of `restic copy` into calls of `onCopied`. */
function progressParser(onCopied: OnCopied): (line: string) => void {
  const seen = { begun: 0, saved: 0 };
  return (line) => {
    const event = copyEventIn(line);
    if (event !== undefined) seen[event] += 1;
    const share = event === undefined ? packsShareIn(line) : 0;
    if (share !== undefined) onCopied(seen.saved + share * (seen.begun - seen.saved));
  };
}

/**
 * Runs `restic copy` once, and returns undefined on success. Returns restic's error message if a single snapshot may be
 * the cause. Rejects for every other failure.
 */
async function tryCopy(
  from: Restic,
  to: Restic,
  ids: readonly string[],
  onCopied: OnCopied,
): Promise<string | undefined> {
  try {
    await to.run(['copy', ...ids], { from, isImpatient: 'forLock', onLine: progressParser(onCopied) });
    return undefined;
  } catch (error) {
    if (!(error instanceof ResticError)) throw error;
    // restic does not say which repository has failed, so open each one to find out.
    await from.open();
    await to.open();
    if (error.lacksLock || error.problem === 'silent') {
      const what = `host ${to.host.name} cannot ${error.lacksLock ? 'lock' : 'reach'} backup target`;
      throw new N3xError('N3X_DRIVER', `${what} ${from.target.name} or ${to.target.name}: ${error.said}`);
    }
    if (error.problem !== 'other') throw error;
    return error.said;
  }
}

/**
 * Copies the snapshots that `to` does not have yet. Continues after a damaged one, and returns the first such failure.
 * restic skips an id that it cannot read, so only a listing shows what was copied.
 */
export async function copySnapshots(
  from: Restic,
  to: Restic,
  ids: readonly string[],
  onCopied: OnCopied = () => undefined,
): Promise<string | undefined> {
  // Without an id, restic would copy everything.
  if (ids.length === 0) return undefined;
  // Open the repository first. Otherwise the reserve (a file that holds back space for a later prune) might be written
  // below the mount point of a missing disk.
  await to.open();
  await keepReserve(to);
  // Try all snapshots in one run first. If that fails, copy them one by one.
  if (ids.length > 1 && (await tryCopy(from, to, ids, onCopied)) === undefined) return undefined;
  let failure: string | undefined;
  // One damaged pack can fail the backups of all VMs from one image, so no number of failures ends the copy.
  for (const [copiedCount, id] of ids.entries()) {
    const message = await tryCopy(from, to, [id], (count) => onCopied(copiedCount + count));
    if (message !== undefined) failure ??= `backup ${shortId(id)} was not copied from ${from.target.name}: ${message}`;
  }
  return failure;
}

/** Runs the action `copy`. Without ids it only lists both repositories, so that the job can choose what to copy. */
export async function copy(work: Work, { source, target, ids }: BackupActionOf<'copy'>): Promise<BackupResult> {
  const from = work.restic(source);
  const to = work.restic(target);
  if (ids.length === 0)
    return { listing: await listFor(work.loop().state, to), sourceListing: await listFor(work.loop().state, from) };
  // The folders of a backup go first, so that the backup never appears without them.
  const all = [...(await partsOf(from, ids)).map(({ id }) => id), ...ids];
  const failure = await copySnapshots(from, to, all, (count) => work.reportShare(count / all.length));
  return { tried: { ids, failure }, listing: await listFor(work.loop().state, to) };
}
