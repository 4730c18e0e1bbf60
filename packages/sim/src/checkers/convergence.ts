/**
 * Checks that once faults stop, the cluster elects a leader, catches up, and reaches its requested state within a
 * stated time. Each `why…` function describes what has not settled, or returns undefined.
 */

import type { LoopStatus } from '@n3x/core/loop/host-loop';
import { nextFormat } from '@n3x/core/machine/cluster/formats';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { NO_ROOM } from '@n3x/core/model/placement/reservation';
import { isHalted, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { standstillIn } from '../world/micro-vm.ts';
import { rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';
import { lacksImage } from './images.ts';
import type { RestartChecker } from './restarts.ts';
import { whyRolloutsNotDone } from './rollouts.ts';
import { hasRoom, whyNeedNotStay, whyNeedNotWait } from './room.ts';
import { setCannotSpare } from './upkeep.ts';

export const CONVERGENCE = rule('L1 convergence', {
  summary: 'once faults stop, the cluster settles with every VM in the requested state',
  promise:
    'After the last fault, the cluster elects a leader, all hosts catch up, and every VM reaches its requested state within the stated time.',
  broken:
    'The cluster is stuck, and the message says what it still waits for. Look at the last events of the host in the message: which request does it repeat, and which host should answer?',
  shows: ['votes', 'entries', 'snapshots', 'reads'],
});

/**
 * Reasons for which a VM may stay pending. With manual placement, it may wait forever for a user to choose its host.
 */
const VALID_PENDING_REASONS: ReadonlySet<string> = new Set(['NoHostFits', 'WaitsForData', 'HostUnavailable', 'Manual']);

/**
 * Virtual time in ms within which a cluster without faults must settle. Includes back-offs of one minute and a build.
 */
const CONVERGENCE_MS = 150_000;
/**
 * Extra time for each host that a rollout finishes after the faults. Hosts are updated in turn, and so are the VMs of a
 * set.
 */
const PER_UPDATED_HOST_MS = 30_000;

/**
 * Call this when the faults end. Returns a function that gives the time in ms within which the cluster must settle.
 * That time grows as a rollout finishes hosts.
 */
export function timeToSettle(state: () => ClusterState | undefined, moreMs = 0): () => number {
  const updatedHosts = () =>
    [...(state()?.table('rollouthost').all() ?? [])].filter(({ step }) => step === 'updated').length;
  const before = updatedHosts();
  return () => CONVERGENCE_MS + moreMs + PER_UPDATED_HOST_MS * Math.max(0, updatedHosts() - before);
}

/** The first reason why the cluster has not settled yet. Undefined when it has. */
export function whyNotConverged(world: World, state: ClusterState, restarts: RestartChecker): string | undefined {
  const statuses: { name: string; status: LoopStatus }[] = [];
  // A permanently failed host that was not removed is still a member, but the others must work without it.
  const living = [...state.hosts()].filter(({ id }) => world.hostById(id)?.isRetired !== true);
  for (const { id, name } of living) {
    const status = world.hostById(id)?.loop?.status;
    if (status === undefined) return `the daemon of ${name} is not running`;
    if (world.hostById(id)?.loop?.hasUnreported === true && status.hasQuorum)
      return `${name} has not told of an outage`;
    statuses.push({ name, status });
  }
  const leader = statuses.find(({ status }) => status.role === 'leader');
  if (leader === undefined) return 'no member leads';
  for (const { name, status } of statuses) {
    if (status.leaderId !== leader.status.leaderId || status.term !== leader.status.term) {
      return `${name} follows ${status.leaderId} in term ${status.term}, but ${leader.name} leads in term ${leader.status.term}`;
    }
    if (!status.hasQuorum) return `${name} knows of no quorum`;
    if (status.pendingRequests > 0) return `${status.pendingRequests} requests wait on ${name}`;
    if (status.appliedIndex !== state.index) return `${name} has applied ${status.appliedIndex} of ${state.index}`;
  }
  if (leader.status.commitIndex !== state.index) return `${leader.name} has committed ${leader.status.commitIndex}`;
  // All holders have released their locks or have ended. The remaining claims end with their sessions.
  if (state.table('lock').size > 0)
    return `locks are in use: ${[...state.table('lock').all()].map(({ name }) => name).join(', ')}`;
  return (
    whyMembersNotSettled(state, living, leader.status) ??
    whyVmsNotAsAsked(world, state, restarts) ??
    whyVolumesNotAsAsked(state) ??
    whyDrainsNotDone(state, living) ??
    whyRolloutsNotDone(state, new Set(living.map(({ id }) => id)), (id) => world.hostById(id))
  );
}

function whyMembersNotSettled(
  state: ClusterState,
  living: readonly Host[],
  { confState }: LoopStatus,
): string | undefined {
  // A joint configuration is Raft's state during a change of voters, in which both the old and the new voters count.
  if (confState.votersOutgoing.length > 0) return 'the configuration is joint';
  for (const host of living) {
    if (!host.reachable) return `${host.name} counts as unreachable`;
    if (host.membership !== 'voter' && host.membership !== 'learner') return `${host.name} is ${host.membership}`;
  }
  const serverCount = living.filter((host) => host.settings.role !== 'agent').length;
  const wanted = Math.min(state.cluster?.settings.voters ?? 1, serverCount);
  // Round down to an odd number of voters.
  const expectedVoters = wanted - ((wanted + 1) % 2);
  const dead = confState.voters.filter((id) => !living.some((host) => host.id === id));
  if (dead.length > 0) {
    const names = dead.map((id) => state.host(id)?.name ?? `id ${id}`);
    return `${names.join(', ')} ${dead.length === 1 ? 'is dead and still votes' : 'are dead and still vote'}`;
  }
  if (confState.voters.length !== expectedVoters)
    return `${confState.voters.length} hosts vote, ${expectedVoters} should`;
  const format = nextFormat(state);
  return format === undefined ? undefined : `command format ${format} is not in force yet`;
}

function whyVmsNotAsAsked(world: World, state: ClusterState, restarts: RestartChecker): string | undefined {
  for (const vm of state.vms()) {
    const reason = whyVmNotAsAsked(world, state, vm, restarts);
    if (reason !== undefined) return `VM ${vm.name} ${reason}`;
  }
  return undefined;
}

/** Reports a detached volume that is still moving or being deleted, or whose old copy is still on its former host. */
function whyVolumesNotAsAsked(state: ClusterState): string | undefined {
  for (const { uid, moving, deleting, former, place } of state.table('volume').all()) {
    if (moving !== undefined) return `volume ${uid} is still moving`;
    if (place === undefined || state.host(place.hostId)?.reachable !== true) continue;
    if (deleting === true) return `volume ${uid} is being deleted`;
    // After a move, `former` is the place of the old copy, which stays until a VM has run with the new one. It must go
    // only if the volume moved while detached (`alone`).
    if (former === undefined || place.alone !== true || state.host(former.hostId)?.reachable !== true) continue;
    return `${former.host} still has the source of volume ${uid}`;
  }
  return undefined;
}

/**
 * Reports an unfinished drain. A drain is finished if its host is empty, its remaining VMs cannot move, or it has
 * expired.
 */
function whyDrainsNotDone(state: ClusterState, living: readonly Host[]): string | undefined {
  for (const host of living) {
    const { drain, name } = host;
    if (drain === undefined || drain.outcome === 'expired') continue;
    const remainingVms = [...state.vmsOnHost(host.id)];
    if (drain.outcome === undefined) return `${name} is still draining, with ${remainingVms.length} VMs left`;
    if (drain.outcome === 'drained' && remainingVms.length > 0)
      return `${name} is reported as empty, but has ${remainingVms.length} VMs`;
    for (const vm of remainingVms) {
      // A VM may stay if its set cannot spare it, because too many other members are down.
      const why = setCannotSpare(state, vm) ? undefined : whyNeedNotStay(state, vm, living);
      if (why !== undefined) return `VM ${vm.name} is still on ${name}, which is draining, although ${why}`;
    }
  }
  return undefined;
}

/** Whether a volume of the VM must be restored from a snapshot that is on the disk of no living member. */
function hasLostOrigin(world: World, state: ClusterState, vm: Vm): boolean {
  const living = world.hosts.filter(({ id, isRetired }) => !isRetired && state.host(id) !== undefined);
  return vmVolumes(vm).some(
    ({ origin }) =>
      origin?.type === 'snapshot' &&
      living.every(({ volumes }) => volumes.disk.snapshots.get(origin.snapshot)?.isWhole !== true),
  );
}

/** Reports a VM that waits for free capacity although its host has enough. */
function whyNeedNotWaitForRoom(state: ClusterState, vm: Vm): string | undefined {
  const host = state.host(vm.assignment?.hostId);
  if (host === undefined || !hasRoom(vm, host, [...state.vmsOnHost(host.id)])) return undefined;
  return `waits for room, although ${host.name} has it`;
}

function whyVmNotAsAsked(world: World, state: ClusterState, vm: Vm, restarts: RestartChecker): string | undefined {
  if (vm.deleting) return 'is being deleted';
  if (vm.moving !== undefined) return 'is still moving';
  const { phase, reason } = vm.status;
  const runningOn = world.hosts.filter((host) => host.driver.running().includes(vm.uid));
  if (vm.power === 'stopped') {
    // `lost` is fine too: the VM's host was given up, and nobody has asked to start the VM since.
    return (phase === 'stopped' || phase === 'lost') && runningOn.length === 0
      ? undefined
      : `is ${phase} but must be stopped`;
  }
  if (phase === 'pending' && VALID_PENDING_REASONS.has(reason) && runningOn.length === 0) {
    const living = [...state.hosts()].filter(({ id }) => world.hostById(id)?.isRetired !== true);
    const why = whyNeedNotWait(state, vm, living);
    return why === undefined ? undefined : `must run, but is pending although ${why}`;
  }
  if (reason === NO_ROOM && runningOn.length === 0) return whyNeedNotWaitForRoom(state, vm);
  // A halted VM is one that n3x has given up starting.
  if (isHalted(vm)) return runningOn.length === 0 ? restarts.whyNotHalted(vm) : 'is halted but running';
  // A VM that n3x must not touch has the same name on that host. Users must decide about it.
  const hasNameClash = reason === 'NotManaged' && world.hostById(vm.assignment?.hostId)?.driver.hasOther(vm.name);
  if (hasNameClash === true && runningOn.length === 0) return undefined;
  // Users have left its host on a NixOS system on which no guest boots.
  if (world.hostById(vm.assignment?.hostId)?.driver.bootsGuests === false) return undefined;
  // No host can restore its data, and the VM correctly reports that.
  if (phase === 'failed' && reason === 'RestoreFailed' && runningOn.length === 0 && hasLostOrigin(world, state, vm))
    return undefined;
  // `images.ts` checks whether the image is really missing.
  if (lacksImage(vm) && runningOn.length === 0) return undefined;
  if (phase !== 'running') return `is ${phase} (${reason}) but must run`;
  if (runningOn.length !== 1) return `runs on ${runningOn.length} hosts`;
  if (standstillIn(runningOn[0]?.driver.vms.get(vm.name)) !== undefined) return 'counts as running, but stands still';
  return vm.status.observedRestarts === vm.restarts ? undefined : 'still needs a restart';
}
