/**
 * Checks what a single fault may cost a healthy cluster. A fault of one host stops only that host's VMs, and these fail
 * over if they may. Planned work costs nothing. Faults that overlap, or that hit a cluster whose members are changing,
 * are not checked.
 */

import type { Proposal } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { AFTER_TIMEOUT_SECONDS, WAITS_FOR_VM } from '@n3x/core/model/start-order/start-order';
import { restartOf } from '@n3x/core/model/vm/care';
import { isFenced, isHalted, type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { Fault } from '../faults/fault.ts';
import { lastsMs, RECOVERY_MS } from '../faults/one-by-one.ts';
import type { RunOptions } from '../run-types.ts';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { VOTE_FIRST } from './upkeep.ts';

export const UNDISTURBED = rule('L2 undisturbed', {
  summary: 'a fault of one host stops no VM of another host',
  promise: 'While the others are a quorum, a fault of one host costs no other host its lease.',
  broken:
    'A healthy host lost its lease or a VM. Look at who led during the fault, and at whether that host could store entries and grant leases.',
  shows: ['heartbeats', 'entries'],
});

export const RUNS_ELSEWHERE = rule('L2 runs-elsewhere', {
  summary: 'the VMs of a host with a lasting fault are given to other hosts',
  promise: 'A host that is lost, or cannot keep up with the log, gets no lease. So its VMs fail over.',
  broken:
    'A VM stayed down on such a host. Look at whether the leader went on granting leases, or gave it the VM again.',
  shows: ['entries', 'applies'],
});

export const PLANNED_WORK = rule('L2 planned-work', {
  summary: 'an orderly restart or shutdown freezes no guest, cuts none short, and loses no write',
  promise:
    'A host announces a restart or a shutdown. It gets a longer lease, and so do the hosts that lose the quorum with it. A VM with replicas waits for it.',
  broken:
    'Planned work froze or killed a guest, or cost its last writes. Look at which hosts had their promises when the quorum went.',
  shows: ['entries', 'applies'],
});

export const STAYS_UP = rule('L2 stays-up', {
  summary: 'a VM that stays with its host is restarted without a quorum',
  promise: 'A host without a quorum restarts the VMs that stay with it.',
  broken: 'Such a VM stayed down. Look at how long the host had no quorum, and at the entries that it has not applied.',
  shows: ['applies'],
});

/** Number of consecutive checks, a second apart, at which a VM may be found down. */
const DOWN_CHECKS_MAX = 15;
/** The longest restart of n3xd, in ms, that the restart lease of the simulated clusters covers. */
const COVERED_RESTART_MS = 7_000;

/** Whether the run has at most one fault at a time, and its workload disturbs neither members nor links. */
export function hasSingleFaults({ profile, workload }: RunOptions): boolean {
  const { membership, casualties, reinstalls, rollouts, brokenAgents, voters, live, shaping, uplink } = workload;
  // `shaping`, `uplink` and `congestion` cut or slow links, which is a second fault.
  const isDisturbing =
    membership ||
    workload.congestion ||
    [casualties, reinstalls, rollouts, brokenAgents, voters, live, shaping, uplink].some(Boolean);
  // `oneByOne` injects one fault at a time, each after the cluster has recovered.
  return !isDisturbing && (profile.oneByOne === true || profile.name === 'calm');
}

/** One fault that hit a healthy cluster. */
interface SingleFault {
  readonly fault: Fault;
  /** The hosts that it hits. */
  readonly hit: readonly SimulatedHost[];
  /** Whether the cluster keeps its quorum. */
  readonly keepsQuorum: boolean;
  /** Whether it is an orderly shutdown, or a stop of n3xd that the restart lease covers. */
  readonly isPlanned: boolean;
  readonly endMs: number;
}

/** Watches the cost of single faults. */
export class SingleFaultChecker implements WorldObserver {
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  #activeFault: SingleFault | undefined;
  /** The time in ms from which the cluster counts as recovered from all earlier faults. */
  #healthyFromMs = 0;
  /** Number of consecutive checks that found a VM down, by its uid. */
  #downCounts = new Map<string, number>();
  #checkedFaults = 0;

  constructor(world: () => World, state: () => ClusterState | undefined) {
    this.#world = world;
    this.#state = state;
  }

  /** Number of faults that hit a healthy cluster. */
  get checkedFaults(): number {
    return this.#checkedFaults;
  }

  /** Call this just before a fault happens. */
  fault(fault: Fault): void {
    const { timeline, hosts, leader } = this.#world();
    const isClusterHealthy = timeline.nowMs >= this.#healthyFromMs && leader !== undefined;
    const endMs = timeline.nowMs + lastsMs(fault);
    this.#healthyFromMs = Math.max(this.#healthyFromMs, endMs + RECOVERY_MS);
    this.#activeFault = undefined;
    const voters = leader?.loop?.status.confState.voters ?? [];
    const isNetworkOutage = fault.type === 'partition' && fault.groups.length === hosts.length && voters.length > 1;
    if (!isClusterHealthy || !('host' in fault || isNetworkOutage)) return;
    const name = 'host' in fault ? (fault.host === 'leader' ? leader.name : fault.host) : 'all';
    const hit = hosts.filter((host) => name === 'all' || host.name === name);
    const staying = voters.filter((id) => fault.type === 'broken-switch' || !hit.some((host) => host.id === id));
    const keepsQuorum = staying.length * 2 > voters.length;
    const isPlanned = fault.type === 'shutdown' || (fault.type === 'stop' && lastsMs(fault) <= COVERED_RESTART_MS);
    this.#activeFault = { fault, hit, keepsQuorum, isPlanned, endMs };
    this.#checkedFaults++;
  }

  /** Call this when all faults end early. */
  faultsEnded(): void {
    this.#activeFault = undefined;
  }

  /**
   * Checks that planned work freezes no guest, and that a fault which spares the quorum freezes none on another host.
   */
  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    const activeFault = this.#activeFault;
    if (activeFault === undefined || !isFrozen) return;
    const what = `VM ${uid} is frozen on ${host.name}`;
    if (activeFault.isPlanned) throw new Violation(PLANNED_WORK, `${what} during an orderly ${activeFault.fault.type}`);
    if (activeFault.keepsQuorum && !activeFault.hit.some(({ id }) => id === host.id)) {
      throw new Violation(UNDISTURBED, `${what}, although only ${activeFault.hit[0]?.name} has a fault`);
    }
  }

  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'ended' || course.cutShort === undefined || this.#activeFault?.isPlanned !== true) return;
    throw new Violation(PLANNED_WORK, `VM ${course.uid} on ${host.name} is killed in the middle of its shutdown`);
  }

  /** Call this with each committed proposal that has changed something. */
  applied({ command }: Proposal): void {
    const activeFault = this.#activeFault;
    if (activeFault === undefined || command.type !== 'vmFailover') return;
    const vm = this.#state()?.vm(command.name);
    if (activeFault.isPlanned && vm !== undefined && hasLocalData(vm)) {
      throw new Violation(
        PLANNED_WORK,
        `VM ${vm.name} loses the host with its data in an orderly ${activeFault.fault.type}`,
      );
    }
    // While the only voter is stalled, nobody can renew a lease. Afterwards all hosts are healthy, so none may lose a
    // VM.
    if (activeFault.fault.type === 'stall' && !activeFault.keepsQuorum)
      throw new Violation(
        UNDISTURBED,
        `VM ${command.name} is taken from host ${command.hostId} after a stall of the leader`,
      );
    const isHit = activeFault.fault.type !== 'partition' && activeFault.hit.some(({ id }) => id === command.hostId);
    if (!isHit && (activeFault.keepsQuorum || activeFault.isPlanned || activeFault.fault.type === 'partition')) {
      throw new Violation(UNDISTURBED, `VM ${command.name} is taken from host ${command.hostId}, which has no fault`);
    }
  }

  /** Checks that no VM stays down for too long. Call this once a second. Throws `Violation`. */
  check(): void {
    const activeFault = this.#activeFault;
    const state = this.#state();
    const before = this.#downCounts;
    this.#downCounts = new Map();
    if (activeFault === undefined || state === undefined || this.#world().timeline.nowMs >= activeFault.endMs) return;
    if (activeFault.fault.type === 'shutdown' && activeFault.hit.length === 1) assertQuorumLeft(state, activeFault.hit);
    for (const host of activeFault.hit) {
      for (const vm of state.vmsOnHost(host.id)) {
        const rule = isDown(vm, host) ? ruleFor(vm, host, activeFault) : undefined;
        if (rule === undefined) continue;
        const downCount = (before.get(vm.uid) ?? 0) + 1;
        this.#downCounts.set(vm.uid, downCount);
        if (downCount > DOWN_CHECKS_MAX + (rule === STAYS_UP ? startOrderWaitSeconds(state, vm, host) : 0))
          throw new Violation(rule, `VM ${vm.name} has been down on ${host.name} for ${downCount} s`);
      }
    }
  }
}

/** Checks that a voter which has shut down has left the other hosts a quorum, if any of them may vote. */
function assertQuorumLeft(state: ClusterState, [host]: readonly SimulatedHost[]): void {
  if (host === undefined || host.isUp || state.host(host.id)?.membership !== 'voter') return;
  const others = [...state.hosts()].filter(({ id, settings }) => id !== host.id && settings.role !== 'agent');
  if (others.length === 0 || others.filter(({ membership }) => membership === 'voter').length > 1) return;
  throw new Violation(VOTE_FIRST, `${host.name} has shut down, and taken the quorum with it`);
}

/**
 * The maximum time for which a VM waits for unreachable predecessors in its start order. The time limits of a chain of
 * VMs on one host add up.
 */
function startOrderWaitSeconds(state: ClusterState, vm: Vm, host: SimulatedHost): number {
  const waiting = vm.spec.after === undefined ? [] : [...state.vmsOnHost(host.id)].filter(({ spec }) => spec.after);
  return waiting.reduce((sum, { spec }) => sum + (spec.afterTimeoutSeconds ?? AFTER_TIMEOUT_SECONDS), 0);
}

function hasLocalData(vm: Vm): boolean {
  return vmVolumes(vm).some(({ mirror }) => mirror === undefined);
}

function isDown(vm: Vm, { driver }: SimulatedHost): boolean {
  const found = driver.vms.get(vm.name);
  return vm.power === 'running' && !vm.deleting && !isHalted(vm) && (found?.process === undefined || found.frozen);
}

/** Returns the rule that forbids this VM to stay down on a host with a fault, or undefined if it may stay down. */
function ruleFor(vm: Vm, host: SimulatedHost, { fault, keepsQuorum, isPlanned }: SingleFault): string | undefined {
  const found = host.driver.vms.get(vm.name);
  if (isFenced(vm.spec)) {
    // A guest that has exited by itself may wait for its restart, and a host that shuts down may wait for its last
    // guest.
    const mayWait = found?.lastExit !== undefined || (isPlanned && (host.isUp || hasLocalData(vm)));
    // With a stuck disk or a broken switch, only a guest that is frozen or unknown to the host counts as lost.
    const isLost =
      (fault.type !== 'stuck-disk' && fault.type !== 'broken-switch') || found?.frozen === true || found === undefined;
    const hasGrace = (vm.spec.hostLossGraceSeconds ?? 0) > 0 && fault.type !== 'shutdown';
    // A leader that gets no large packets keeps its lease, but hears no report of the VM's predecessors.
    const waitsForPredecessor = fault.type === 'small-packets' && vm.status.reason === WAITS_FOR_VM;
    return keepsQuorum && isLost && !mayWait && !hasGrace && !waitsForPredecessor ? RUNS_ELSEWHERE : undefined;
  }
  const isCutOff = fault.type === 'isolate' || fault.type === 'partition';
  const known = host.loop?.state.vm(vm.name);
  const isSettled = known?.modifiedIndex === vm.modifiedIndex && vm.moving === undefined && vmVolumes(vm).length === 0;
  // Only the first restarts are checked, because later ones back off for longer.
  const isDue = found?.lastExit !== undefined && found.again.length < 2 && vm.spec.restart === undefined;
  return isCutOff && isSettled && isDue && restartOf(vm.spec).policy === 'always' ? STAYS_UP : undefined;
}
