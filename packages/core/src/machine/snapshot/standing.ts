/**
 * Describes the state of a VM's replicas and scheduled snapshots, and why they fail. A "round" is one snapshot taken
 * for replication.
 */

import { NONE } from '../../base/none.ts';
import { holds, isPending, SNAPSHOTS_MAX, type Snapshot } from '../../model/snapshot/snapshot.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ClusterState } from '../state/state.ts';
import { type OwnedVolume, snapshotsOf } from './find.ts';
import { poolProblem } from './request.ts';

/** The snapshots of a volume that a user or its schedule took, the newest first. */
export function userAndScheduledSnapshots(state: ClusterState, volume: OwnedVolume['volume']): Snapshot[] {
  return snapshotsOf(state, volume).filter(({ purpose }) => purpose === 'user' || purpose === 'schedule');
}

/** Why a volume gets no scheduled snapshots although it has a schedule; undefined when it gets them. */
export function scheduleProblem(state: ClusterState, { volume, vm }: OwnedVolume): string | undefined {
  if (volume.protection?.snapshotSeconds === undefined || !volume.created) return undefined;
  const kept = userAndScheduledSnapshots(state, volume);
  if (kept.length >= SNAPSHOTS_MAX) return `it has ${SNAPSHOTS_MAX} snapshots, which is the limit: delete some`;
  const last = kept.find((one) => one.purpose === 'schedule' && !isPending(one));
  return poolProblem(state, volume, vm?.power === 'running') ?? last?.failure;
}

/** Why the last of these rounds of replication could not be taken; undefined when it could. */
export function roundFailure(rounds: readonly Snapshot[]): string | undefined {
  return rounds.find((one) => !isPending(one))?.failure;
}

/**
 * Lists each host that holds a replica of the VM or should hold one, with the time of its newest replica, the progress
 * of a copy, and any problem.
 */
export function replicaHosts(state: ClusterState, vm: Vm, rounds: readonly Snapshot[]) {
  const ids = new Set([
    ...(vm.replication?.hostIds ?? []),
    ...rounds.flatMap(({ holders }) => holders.map((one) => one.hostId)),
  ]);
  ids.delete(vm.volumes?.[0]?.place?.hostId ?? NONE);
  const targets = rounds.flatMap((round) => round.targets);
  return [...ids]
    .flatMap((id) => state.host(id) ?? [])
    .map(({ id, name, reachable }) => {
      const held = rounds.find((one) => holds(one, id));
      const comparedPercent = held?.holders.find(({ hostId }) => hostId === id)?.comparedPercent;
      const [copying] = rounds.flatMap(({ atMs: sinceMs, targets: ofRound }) =>
        ofRound.flatMap(({ hostId, copiedPercent: percent }) => (hostId === id && percent ? { percent, sinceMs } : [])),
      );
      return {
        host: name,
        reachable,
        atMs: held?.atMs ?? null,
        problem: targets.find((one) => one.hostId === id && one.problem)?.problem ?? null,
        ...(comparedPercent !== undefined && { comparedPercent }),
        ...(copying && { copying }),
      };
    });
}
