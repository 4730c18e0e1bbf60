/**
 * Records the comparisons of both images of a DRBD mirror, and the differences that they find. The "peer" is the host
 * with the second image.
 */
import type { Mirror } from '../../model/mirror/mirror.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { MirrorCommand } from './commands.ts';
import { outdatedRefusal, setInSync } from './mirror.ts';
import { findMirrored } from './mirrored.ts';

type Comparison = NonNullable<Mirror['comparison']>;

/**
 * Returns the mirror with the progress of its comparison updated. A complete comparison that found no difference clears
 * the record of an earlier difference.
 */
function withComparison(mirror: Mirror, comparison: Comparison, atMs: number): Mirror {
  if (comparison.doneMib < mirror.sizeMib) return { ...mirror, comparison };
  const { comparison: _, difference, ...rest } = mirror;
  return { ...rest, comparedAtMs: atMs, ...(comparison.hasDiffered && difference && { difference }) };
}

/**
 * Applies `mirrorCompared`. A difference marks the peer as out of sync. The image on the volume's own host counts as
 * correct, because the guest has been reading it.
 */
export function applyMirrorCompared(tx: Transaction, command: MirrorCommand<'mirrorCompared'>): Verdict {
  const { hostId, revision, doneMib, differingKib } = command;
  const found = findMirrored(tx.state, command.name);
  if (found?.link.peer === undefined) return unchanged();
  const { mirror, volume, place } = found;
  if (place.hostId !== hostId || mirror.revision !== revision) return outdatedRefusal(command);
  const before = mirror.comparison;
  // A comparison must begin at 0, so that a repeated report is not taken for a part of the next one.
  const isProgress = before === undefined ? doneMib === 0 : doneMib > before.doneMib;
  if (!isProgress && differingKib === undefined) return unchanged();
  const comparison = { begunAtMs: tx.atMs, doneMib: 0, ...before, ...(isProgress && { doneMib }) };
  if (differingKib === undefined) {
    tx.put(withComparison(mirror, comparison, tx.atMs));
    return done();
  }
  const { host } = found.link.peer;
  // Differences add up within one comparison.
  const kib = differingKib + (before?.hasDiffered === true ? (mirror.difference?.kib ?? 0) : 0);
  const difference = { atMs: tx.atMs, kib, host, isPending: true } as const;
  tx.put(withComparison({ ...mirror, revision: tx.index, difference }, { ...comparison, hasDiffered: true }, tx.atMs));
  const message = `${differingKib} KiB of ${volume.name} differ between ${place.host} and ${host}`;
  tx.event({ kind: 'volume', name: volume.uid }, 'MirrorDiffered', message, 'error');
  setInSync(tx, found, false);
  return done();
}
