/**
 * Renews a replica without a snapshot. If nothing was written since the last round, that round also has everything
 * that was written before the request of the next, and takes its place.
 */
import { holds, isPending, type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { inForce } from '../in-force.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, unchanged, type Verdict } from '../verdict.ts';
import type { SnapshotCommand } from './commands.ts';
import { snapshotsOf, volumesOf } from './find.ts';
import { canBeTaken } from './keeping.ts';

/** After so many ms, a round is taken even if nothing has changed. Each one compares a slice of the replica. */
const RENEWED_MS_MAX = 30 * 60_000;

/** The round that could take the place of a pending one: the one before it, if each host of replicas has that. */
export function renewableRound(state: ClusterState, round: Snapshot): Snapshot | undefined {
  const [owned] = volumesOf(state, round);
  if (round.purpose !== 'replica' || owned === undefined || !inForce(state, 9)) return undefined;
  const last = snapshotsOf(state, owned.volume, 'replica').find(
    ({ id }) => snapshotIndex(id) < snapshotIndex(round.id),
  );
  if (last?.moment === undefined || last.hostId !== round.hostId) return undefined;
  const volumesKey = ({ parts }: Snapshot) => parts.map(({ uid, pool, sizeMib }) => `${uid}/${pool}/${sizeMib}`).join();
  const hostIds = owned.vm?.replication?.hostIds ?? [];
  const isEverywhere = hostIds.length > 0 && hostIds.every((hostId) => holds(last, hostId));
  const isRecent = Math.abs(round.atMs - last.moment.atMs) < RENEWED_MS_MAX;
  return isEverywhere && isRecent && volumesKey(last) === volumesKey(round) ? last : undefined;
}

export function applySnapshotUnchanged(tx: Transaction, command: SnapshotCommand<'snapshotUnchanged'>): Verdict {
  const round = tx.state.table('snapshot').get(command.id);
  if (round?.hostId !== command.hostId || !isPending(round) || !canBeTaken(tx.state, round)) return unchanged();
  const last = renewableRound(tx.state, round);
  if (last?.id !== command.since) return unchanged();
  tx.delete(round);
  tx.put({ ...last, atMs: round.atMs, ...(round.of && { of: round.of }) });
  return done();
}
