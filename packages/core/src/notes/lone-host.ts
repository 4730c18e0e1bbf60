/** Finds out whether a VM that is asked to fail over has any host to go to. */
import { firstFew } from '../base/first-few.ts';
import { type Misfit, misfits } from '../machine/placement/fit.ts';
import { describeMisfit } from '../machine/placement/fit-text.ts';
import { replicaHostProblem } from '../machine/snapshot/failover.ts';
import { dataHostId } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Host } from '../model/host/host.ts';
import { poolEngine } from '../model/mirror/mirror.ts';
import type { Note } from '../model/note.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';

/** The rules that only another configuration of the host or of the VM can satisfy. */
const FIXED_RULES: ReadonlySet<Misfit['rule']> = new Set(['labels', 'system', 'features', 'device', 'qemu', 'pool']);

/** Why a host could not take over a VM, as text to follow its name. */
function obstacleOn(state: ClusterState, vm: Vm, host: Host): string | undefined {
  const misfit = misfits(vm, host, state.indexes).find(({ rule }) => FIXED_RULES.has(rule));
  if (misfit !== undefined) return describeMisfit(misfit);
  const needsReplicas =
    vm.spec.maxLossSeconds !== undefined && vmVolumes(vm).some(({ pool }) => poolEngine(host, pool) === undefined);
  // A host that has not reported its pools yet may have them.
  return needsReplicas && host.facts !== undefined ? replicaHostProblem(state, vm, host) : undefined;
}

function asksForFailover({ spec }: Vm): boolean {
  return spec.failover === 'restart' || spec.maxLossSeconds !== undefined;
}

function noteFor(state: ClusterState, vm: Vm): Note | undefined {
  if (!asksForFailover(vm)) return undefined;
  const ownId = vm.assignment?.hostId ?? dataHostId(vm);
  // A VM without a host needs one to run on, and one to go to.
  let lacking = ownId === undefined ? 2 : 1;
  const obstacles: string[] = [];
  for (const host of state.hosts()) {
    if (host.id === ownId) continue;
    const obstacle = obstacleOn(state, vm, host);
    if (obstacle !== undefined) obstacles.push(`${host.name} ${obstacle}`);
    else if (--lacking === 0) return undefined;
  }
  const why = obstacles.length === 0 ? 'the cluster has no other host' : firstFew(obstacles, 2);
  return {
    code: 'CannotFailOver',
    message: `${vm.name} cannot fail over, because no other host could take it: ${why}`,
  };
}

/** Returns a note if a request asks for a failover that no host could carry out, or takes the last such host away. */
export function loneHostNotes(state: ClusterState, before: Vm | undefined, after: Vm): Note[] {
  // The first host of a cluster gets its VMs before the others join.
  if (before === undefined && state.hostCount === 1) return [];
  const note = noteFor(state, after);
  const isKnown = note && before && before.spec.maxLossSeconds === after.spec.maxLossSeconds && noteFor(state, before);
  return note === undefined || isKnown ? [] : [note];
}
