/**
 * Decides whether a moving VM first sends a snapshot while it still runs. After it has stopped, only the changes since
 * that snapshot are copied.
 */
import { moveOf } from '../../model/move/move.ts';
import { holds } from '../../model/snapshot/snapshot.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { poolAbilities } from '../../model/volume/pool.ts';
import type { ClusterState } from '../state/state.ts';
import { volumesToCopy } from '../volume/volumes.ts';
import { snapshotsOf } from './find.ts';
import { snapshotProblem } from './request.ts';

/**
 * Returns the state of that snapshot. `due`: the leader must ask for it. `sending`: the VM must keep running. `over`:
 * the VM may stop, because the target has the snapshot or cannot get one. The snapshot only saves time, so no failure
 * of it stops the move.
 */
export function moveSnapshotStep(state: ClusterState, vm: Vm): 'due' | 'sending' | 'over' {
  const move = moveOf(vm);
  const target = state.host(move?.targetId);
  if (move?.step !== 'prepare' || move.live !== undefined || target === undefined) return 'over';
  const volumes = volumesToCopy(vm, target.id);
  const [first] = volumes;
  const canHold = volumes.every(({ pool }) => (poolAbilities(target, pool)?.snapshots ?? 'none') !== 'none');
  if (first === undefined || !canHold || snapshotProblem(state, { vm }) !== undefined) return 'over';
  // A snapshot's `for` is the log index at which its move began.
  const snapshot = snapshotsOf(state, first, 'move').find((one) => one.for === move.index);
  if (snapshot === undefined) return 'due';
  const isStuck =
    snapshot.failure !== undefined ||
    snapshot.targets.some(({ problem }) => problem !== undefined) ||
    snapshot.holders.some(({ missing }) => missing === true);
  return isStuck || holds(snapshot, target.id) ? 'over' : 'sending';
}
