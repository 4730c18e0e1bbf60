/** Copies snapshots from one repository to another. */
import { N3xError } from '@n3x/core/base/errors';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import type { BackupActionOf, BackupResult } from '@n3x/core/ports/backups';
import { listStored } from './catalog.ts';
import { keepReserve } from './reserve.ts';
import { type Restic, ResticError } from './restic.ts';
import { copyNewsIn, packsShareIn } from './restic-words.ts';
import type { Work } from './work.ts';

/** Is told how many snapshots are copied. The fraction is of the packs of those that restic is working on. */
type OnCopied = (count: number) => void;

function counter(onCopied: OnCopied): (line: string) => void {
  const seen = { begun: 0, saved: 0 };
  return (line) => {
    const news = copyNewsIn(line);
    if (news !== undefined) seen[news] += 1;
    const share = news === undefined ? packsShareIn(line) : 0;
    if (share !== undefined) onCopied(seen.saved + share * (seen.begun - seen.saved));
  };
}

/** Returns restic's words if the cause may be in one snapshot. Rejects for every other failure. */
async function attempt(
  from: Restic,
  to: Restic,
  ids: readonly string[],
  onCopied: OnCopied,
): Promise<string | undefined> {
  try {
    await to.run(['copy', ...ids], { from, isImpatient: 'forLock', onLine: counter(onCopied) });
    return undefined;
  } catch (error) {
    if (!(error instanceof ResticError)) throw error;
    // restic does not say which repository has failed.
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
 * Copies these snapshots, unless they are there. It goes on after a damaged one, and returns that failure. restic skips
 * an id that it cannot read, so only a list shows the result.
 */
export async function copySnapshots(
  from: Restic,
  to: Restic,
  ids: readonly string[],
  onCopied: OnCopied = () => undefined,
): Promise<string | undefined> {
  // Without an id, restic would copy everything.
  if (ids.length === 0) return undefined;
  // The reserve must not land below the mount point of a disk that has gone.
  await to.open();
  await keepReserve(to);
  if (ids.length > 1 && (await attempt(from, to, ids, onCopied)) === undefined) return undefined;
  let failure: string | undefined;
  // One damaged pack can fail the backups of all VMs from one image, so no number of failures ends the copy.
  for (const [before, id] of ids.entries()) {
    const said = await attempt(from, to, [id], (count) => onCopied(before + count));
    if (said !== undefined) failure ??= `backup ${shortId(id)} was not copied from ${from.target.name}: ${said}`;
  }
  return failure;
}

/** The action `copy`. */
export async function copy(work: Work, { source, target, ids }: BackupActionOf<'copy'>): Promise<BackupResult> {
  const from = work.restic(source);
  const to = work.restic(target);
  if (ids.length === 0) return { listing: await listStored(to), sourceListing: await listStored(from) };
  const failure = await copySnapshots(from, to, ids, (count) => work.reach(count / ids.length));
  return { tried: { ids, failure }, listing: await listStored(to) };
}
