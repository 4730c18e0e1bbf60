/**
 * Keeps live migrations safe while their source has a build from before command format 9. Such a build can lose the
 * guest's writes while it compares a volume with the target's copy; see `docs/internals/decisions/mirror-jobs.md`.
 * `apply` must keep its rules meanwhile, so these bind the target, and those who propose a move.
 */
import type { Host } from '../../model/host/host.ts';
import { isMachineVolume } from '../../model/vm/boot-limits.ts';
import { type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { isThinPool } from '../../model/volume/pool.ts';
import { lineOf } from '../../model/volume/volume.ts';
import { receiverBase } from '../snapshot/find.ts';
import type { ClusterState } from '../state/state.ts';

const SAFE_SINCE = 9;

/** Whether a host has such a build. As the source, it must get no snapshot as the base of a copy. */
export function isOlderBuild(host: Host | undefined): boolean {
  return (host?.facts?.commandFormats[1] ?? 0) < SAFE_SINCE;
}

/** Why a VM must migrate offline to `target` for now, as text to follow "because". Undefined if it need not. */
export function olderSourceProblem(state: ClusterState, vm: Vm, target: Host): string | undefined {
  const source = state.host(vm.assignment?.hostId);
  if (source === undefined || !isOlderBuild(source)) return undefined;
  const compared = vmVolumes(vm).find((volume) => {
    if (volume.mirror !== undefined || isMachineVolume(volume)) return false;
    if (isThinPool(target, volume.pool)) return true;
    if (!isOlderBuild(target)) return false;
    const base = receiverBase(state, lineOf(volume), [target.id, target.id], state.index + 1);
    // A replica may arrive before the copy begins.
    return base !== undefined || vm.replication?.hostIds.includes(target.id) === true;
  });
  return (
    compared && `the n3xd of ${source.name} can lose writes to the volume ${compared.name} on the way to ${target.name}`
  );
}
