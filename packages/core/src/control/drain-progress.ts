/** Reports the progress of a drain, VM by VM, for people. */
import { copiedText } from '../machine/move/copy.ts';
import { isLeavingAnyway } from '../machine/move/moving.ts';
import { isParked, vmsToDrain } from '../machine/move/parked.ts';
import { startProblem, unstartedFrom } from '../machine/move/starts.ts';
import { respectsSetLimits, spareBlocker } from '../machine/set/spare.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { graceSecondsOf } from '../machine/vm/grace.ts';
import type { Drain } from '../model/host/drain.ts';
import type { Host } from '../model/host/host.ts';
import { liveText } from '../model/move/live-text.ts';
import { delaysDrain, isLeaving, moveOf, preemptedBy } from '../model/move/move.ts';
import { failoverFlagValue, isFenced, type Vm } from '../model/vm/vm.ts';
import { relocate } from '../scheduler/relocation.ts';
import { EXAMINED_PER_HOST, resyncingPeer } from './moves.ts';

/** A VM that is still on the draining host, or has left it but has not started on its new host yet. */
export interface DrainedVm {
  readonly name: string;
  /** `moving`: it is leaving. `waiting`: its turn will come. `stuck`: it fits nowhere else now, or its set cannot spare it. */
  readonly state: 'moving' | 'waiting' | 'stuck';
  /** Its new host, once chosen. */
  readonly to: string | null;
  /** Current step, or the reason why the VM is stuck. */
  readonly text: string;
  /** Set while it may still run on its unreachable host, for its grace period (`hostLossGraceSeconds`). */
  readonly inGrace?: true;
  /** Set when it has left. It is `moving` until it starts, and `stuck` while it cannot. */
  readonly hasLeft?: true;
}

export interface DrainProgress {
  readonly host: string;
  /** Null when the host is not being drained. */
  readonly drain: Drain | null;
  /** VMs that have left since the drain began, and have started if they ran before. */
  readonly moved: number;
  readonly moving: number;
  readonly waiting: number;
  readonly stuck: number;
  /** Uids of volumes on the host that belong to no VM. A drain does not move them. At most 256. */
  readonly volumes: readonly string[];
  /** VMs that have left the host come first. Sorted by name, at most 256. */
  readonly vms: readonly DrainedVm[];
}

/** Maximum number of VMs, and of volumes, in a report. */
const LISTED_MAX = 256;

/** Describes a VM that is already being moved, deleted or preempted. */
function describeLeaving(state: ClusterState, vm: Vm): DrainedVm {
  const move = moveOf(vm);
  const to = state.host(move?.targetId)?.name ?? null;
  const { name } = vm;
  if (vm.deleting) return { name, state: 'moving', to: null, text: 'is being deleted' };
  const preemptor = preemptedBy(vm);
  if (preemptor !== undefined) return { name, state: 'moving', to: null, text: `is being preempted for ${preemptor}` };
  if (move?.step === 'copy') {
    return { name, state: 'moving', to, text: `its volumes are being copied: ${copiedText(vm, move)}` };
  }
  if (move?.live !== undefined) return { name, state: 'moving', to, text: `moves ${liveText(move)}` };
  if (isLeaving(vm)) return { name, state: 'moving', to, text: 'is being stopped and removed here' };
  return { name, state: 'moving', to, text: `keeps running until ${to ?? 'its target'} has built it` };
}

function describeUnstarted(state: ClusterState, vm: Vm): DrainedVm {
  const to = state.host(vm.assignment?.hostId)?.name ?? null;
  const problem = startProblem(state, vm);
  const text = problem ?? `has not started on ${to} yet`;
  return { name: vm.name, state: problem === undefined ? 'moving' : 'stuck', to, text, hasLeft: true };
}

/** Describes a VM that has not begun to move: what it waits for, or why it is stuck. */
function describeWaiting(state: ClusterState, host: Host, vm: Vm, wallMs: number): DrainedVm {
  const { name } = vm;
  if (!host.reachable) {
    // A parked VM has no assignment, but has data on this host.
    if (isParked(state, vm))
      return { name, state: 'waiting', to: null, text: `has its data on ${host.name}, which is unreachable` };
    const grace = isFenced(vm.spec) ? graceSecondsOf(vm, host) : 0;
    if (grace > 0) {
      const text = `may still run on ${host.name}, which is unreachable: it waits for its grace period of ${grace} s, unless you evacuate with --host-is-off`;
      return { name, state: 'waiting', to: null, text, inGrace: true };
    }
    const text = !isFenced(vm.spec)
      ? `waits for ${host.name}, which is unreachable: it stays with its host (failover: ${failoverFlagValue(vm.spec)})`
      : `${host.name} is unreachable and cannot stop it: it is restarted elsewhere once the lease of ${host.name} has expired`;
    // Only `failover: stay` is stuck. Any other VM moves at the latest when its host is back.
    return { name, state: vm.spec.failover === 'stay' ? 'stuck' : 'waiting', to: null, text };
  }
  const failure = vm.moveFailure;
  if (failure !== undefined && delaysDrain(failure, wallMs)) {
    return { name, state: 'stuck', to: null, text: `failed to move and will be tried again: ${failure.message}` };
  }
  const mode = host.drain?.mode ?? 'drain';
  const relocation = relocate(state, vm, mode);
  // A VM that fits nowhere only waits if the peer of its mirrors is still synchronising, and the drain has not ended.
  const peer =
    relocation.type === 'stuck' && host.drain?.outcome === undefined ? resyncingPeer(state, vm, relocation) : undefined;
  if (peer !== undefined)
    return { name, state: 'waiting', to: null, text: `waits until its mirrors on ${peer} are in sync` };
  if (relocation.type === 'stuck') return { name, state: 'stuck', to: null, text: relocation.message };
  // A drain respects the `maxUnavailable` of sets, and an evacuation does not.
  const blocker = respectsSetLimits(mode)
    ? spareBlocker(state, relocation.type === 'together' ? relocation.vms : [vm])
    : undefined;
  if (blocker?.isStuck === false)
    return { name, state: 'waiting', to: null, text: `waits, because ${blocker.message}` };
  if (blocker !== undefined) {
    const text = `waits, because ${blocker.message}: fix the set, raise its --max-unavailable, or evacuate the host`;
    return { name, state: 'stuck', to: null, text };
  }
  if (relocation.type === 'together') {
    const others = relocation.vms.slice(1).map((one) => one.name);
    const text = `waits for its turn, together with ${others.join(', ')} (near ${relocation.labels.join(', ')})`;
    return { name, state: 'waiting', to: null, text };
  }
  return { name, state: 'waiting', to: null, text: 'waits for its turn' };
}

/** The progress of draining `host`. `wallMs` is the wall clock, for display. */
export function drainProgress(state: ClusterState, host: Host, wallMs: number): DrainProgress {
  const unstarted =
    host.drain === undefined ? [] : unstartedFrom(state, host.id).map((vm) => describeUnstarted(state, vm));
  const vms = unstarted.slice(0, LISTED_MAX);
  const counts = { moving: 0, waiting: 0, stuck: 0 };
  for (const entry of unstarted) counts[entry.state] += 1;
  let examined = 0;
  let remainingCount = 0;
  for (const vm of vmsToDrain(state, host).sort((a, b) => (a.name < b.name ? -1 : 1))) {
    remainingCount += 1;
    let entry: DrainedVm;
    if (moveOf(vm) !== undefined || isLeavingAnyway(vm)) entry = describeLeaving(state, vm);
    else if (examined < EXAMINED_PER_HOST) {
      examined += 1;
      entry = describeWaiting(state, host, vm, wallMs);
    } else entry = { name: vm.name, state: 'waiting', to: null, text: 'has not been examined yet' };
    counts[entry.state] += 1;
    if (vms.length < LISTED_MAX) vms.push(entry);
  }
  const moved = Math.max(0, (host.drain?.total ?? remainingCount) - remainingCount - unstarted.length);
  const detachedVolumes = [...state.table('volume').all()].filter(
    ({ created, place }) => created && place?.hostId === host.id,
  );
  const volumes = detachedVolumes.slice(0, LISTED_MAX).map(({ uid }) => uid);
  return { host: host.name, drain: host.drain ?? null, moved, ...counts, volumes, vms };
}
