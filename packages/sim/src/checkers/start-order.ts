/**
 * Checks V14, the start and stop order of VMs, against what their guests really do. It does not use the core's own
 * rules.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { isHalted, type Vm } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type VmCourse, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { World } from '../world/world.ts';

export const START_ORDER = rule('V14 start-order', {
  summary: 'a VM starts only after the VMs in its --after were ready, or after its time limit',
  promise:
    'A host starts a VM once its predecessors have been ready since the VM went down. An older report does not count.',
  broken:
    'A VM started too early. Look at the index at which its host began to wait, and at the last report about the predecessor.',
  shows: ['entries', 'applies'],
});

export const STOP_ORDER = rule('V14 stop-order', {
  summary: 'a guest shuts down after the VMs that start after it and shut down with it',
  promise: 'When hosts shut down, or a user stops several VMs, a guest waits for its successors, for a limited time.',
  broken:
    'A guest went first. Look at which hosts had announced their shutdown, and at whether the quorum was still there.',
  shows: ['entries', 'applies'],
});

export const NO_CYCLE = rule('V14 no-cycle', {
  summary: 'no request makes a VM start after itself',
  promise: 'A new VM, an update or a rename is refused if it would close a cycle in the start order.',
  broken: 'The state has a cycle. Look at the last entry, and at names of deleted VMs that other VMs still have.',
  shows: ['applies'],
});

/** Fraction of a time limit that must have passed in true time, however fast a host's clock is. */
const CLOCK_SHARE = 0.8;
/** Time in ms within which all hosts of a healthy cluster know of a new process. */
const KNOWN_MS = 3_000;
/** Time in ms for which a stop waits at least: the default stop timeout of the successor. */
const STOP_WAIT_MS = 60_000;

function vmsNamed(state: ClusterState, name: string): Vm[] {
  return [...state.vms()].filter((vm) => vm.name === name || vm.memberOf?.set === name);
}

/** Whether a predecessor is broken, has no host, or has an unreachable host. A restart does not wait for such a VM. */
function isUnavailable(state: ClusterState, { assignment, status }: Vm): boolean {
  return (
    state.host(assignment?.hostId)?.reachable !== true ||
    ['unhealthy', 'failed', 'pending', 'lost'].includes(status.phase)
  );
}

function startsAfter(successor: Vm, { name, memberOf }: Vm): boolean {
  return successor.spec.after?.some((one) => one === name || one === memberOf?.set) === true;
}

/** A shutdown of one host: when it began, and the VMs as the host knew them then. */
interface Shutdown {
  readonly atMs: number;
  readonly vms: readonly Vm[];
}

/** Watches starts and stops. All times are true times in ms, and all VMs are in the default project. */
export class StartOrderRules implements WorldObserver {
  readonly counts = { orderedStarts: 0, lateStarts: 0, orderedStops: 0, orderedShutdowns: 0 };
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #hasSingleFaults: boolean;
  /** By uid, when the guest last stopped executing. `#readyMs` has the last such moment at which it was ready. */
  readonly #downMs = new Map<string, number>();
  readonly #readyMs = new Map<string, number>();
  readonly #startedMs = new Map<string, number>();
  /** By uid: when the cluster agreed to stop it. */
  readonly #stoppedMs = new Map<string, number>();
  /** When each host's daemon last started. */
  readonly #daemonMs = new Map<ObservedHost, number>();
  /** By host and uid: when it last tried a start. A repeated attempt does not wait again. */
  readonly #triedMs = new Map<string, number>();
  /** The guests that a host has stopped only to start them again, by host and uid. */
  readonly #restarting = new Set<string>();
  readonly #shutdowns = new Map<ObservedHost, Shutdown>();

  /** With `hasSingleFaults`, hosts can talk to each other while they shut down. */
  constructor(world: () => World, state: () => ClusterState | undefined, hasSingleFaults: boolean) {
    this.#world = world;
    this.#state = state;
    this.#hasSingleFaults = hasSingleFaults;
  }

  get #nowMs(): number {
    return this.#world().timeline.nowMs;
  }

  #guestOn({ id }: ObservedHost, uid: string) {
    return [...(this.#world().hostById(id)?.driver.vms.values() ?? [])].find((guest) => guest.uid === uid);
  }

  applied(changes: readonly ObjectChange[]): void {
    const state = this.#state();
    for (const { kind, name } of changes) {
      const vm = kind === 'vm' ? state?.vm(name) : undefined;
      if (state === undefined || vm === undefined) continue;
      if (vm.power === 'running') this.#stoppedMs.delete(vm.uid);
      else if (!this.#stoppedMs.has(vm.uid)) this.#stoppedMs.set(vm.uid, this.#nowMs);
      const before = new Set(vm.spec.after);
      for (const one of before) for (const next of state.vm(one)?.spec.after ?? []) before.add(next);
      if (before.has(name)) throw new Violation(NO_CYCLE, `VM ${name} starts after itself, through ${[...before]}`);
    }
  }

  started(host: ObservedHost): void {
    this.#daemonMs.set(host, this.#nowMs);
  }

  stopped(host: ObservedHost): void {
    this.#shutdowns.delete(host);
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    if (isFrozen) this.#ceased(host, uid);
  }

  #ceased(host: ObservedHost, uid: string): void {
    this.#downMs.set(uid, this.#nowMs);
    if (this.#guestOn(host, uid)?.ready === true) this.#readyMs.set(uid, this.#nowMs);
  }

  /** Call this when a host begins to shut down. */
  goesDown(host: ObservedHost): void {
    this.#shutdowns.set(host, { atMs: this.#nowMs, vms: [...(host.loop?.state.vms() ?? [])] });
  }

  course(host: ObservedHost, course: VmCourse): void {
    if (course.type === 'started') {
      this.#startedMs.set(course.vm.uid, this.#nowMs);
      return;
    }
    // A stop also reports an end if nothing was running.
    const guest = this.#guestOn(host, course.uid);
    if (guest?.process === undefined || guest.frozen) return;
    this.#ceased(host, course.uid);
    if (course.withHost === true) this.#judgeShutdown(host, course.uid);
  }

  acting(host: ObservedHost, action: DriverAction): void {
    const state = host.loop?.state;
    const vm = state?.vm('vm' in action ? action.vm.name : action.name);
    if (state === undefined || vm === undefined) return;
    if (action.type === 'start' && action.incoming === undefined) this.#judgeStart(host, state, vm);
    if (action.type !== 'stop' || action.timeoutSeconds === 0 || action.uid !== vm.uid) return;
    if (vm.power === 'running') this.#restarting.add(`${host.id}/${vm.uid}`);
    this.#judgeStop(host, state, vm);
  }

  #wasReadyAfter({ uid }: Vm, sinceMs: number): boolean {
    const guests = this.#world().hosts.map((host) => this.#guestOn(host, uid));
    return guests.some((guest) => guest?.ready === true && !guest.frozen) || (this.#readyMs.get(uid) ?? 0) > sinceMs;
  }

  #judgeStart(host: ObservedHost, state: ClusterState, vm: Vm): void {
    const sinceMs = Math.max(this.#downMs.get(vm.uid) ?? 0, this.#daemonMs.get(host) ?? 0);
    const key = `${host.id}/${vm.uid}`;
    const isRepeated = (this.#triedMs.get(key) ?? -1) >= sinceMs;
    this.#triedMs.set(key, this.#nowMs);
    const isRestart = this.#restarting.delete(key);
    for (const name of isRepeated ? [] : (vm.spec.after ?? [])) {
      const named = vmsNamed(state, name);
      if (!named.some((one) => one.power === 'running' && !one.deleting && !isHalted(one))) continue;
      if (isRestart && named.every((one) => isUnavailable(state, one))) continue;
      if (named.some((one) => this.#wasReadyAfter(one, sinceMs))) {
        this.counts.orderedStarts++;
      } else if (this.#nowMs - sinceMs >= (vm.spec.afterTimeoutSeconds ?? 300) * 1000 * CLOCK_SHARE) {
        this.counts.lateStarts++;
      } else {
        const message = `${host.name} starts VM ${vm.name}, although ${name} has not been ready in the ${Math.round(this.#nowMs - sinceMs)} ms that it was down`;
        throw new Violation(START_ORDER, message);
      }
    }
  }

  /** The host on which a VM's guest executes. */
  #hostOf({ uid }: Vm): ObservedHost | undefined {
    return this.#world().hosts.find((host) => {
      const guest = this.#guestOn(host, uid);
      return guest?.process !== undefined && !guest.frozen;
    });
  }

  #judgeStop(host: ObservedHost, state: ClusterState, vm: Vm): void {
    const isDue =
      vm.power === 'stopped' && this.#nowMs - (this.#stoppedMs.get(vm.uid) ?? 0) < STOP_WAIT_MS * CLOCK_SHARE;
    if (!isDue || this.#hostOf(vm) !== host) return;
    for (const successor of state.vms()) {
      if (successor.power !== 'stopped' || !startsAfter(successor, vm)) continue;
      const there = this.#hostOf(successor);
      const isSeen = successor.status.pid !== undefined && state.host(there?.id)?.reachable === true;
      if (there !== undefined && there.id === successor.assignment?.hostId && (there === host || isSeen))
        throw new Violation(
          STOP_ORDER,
          `${host.name} stops VM ${vm.name} before ${successor.name}, which is stopped too`,
        );
      this.counts.orderedStops++;
    }
  }

  #judgeShutdown(host: ObservedHost, uid: string): void {
    const shutdown = this.#shutdowns.get(host);
    const vm = shutdown?.vms.find((one) => one.uid === uid);
    const state = host.loop?.state;
    if (shutdown === undefined || vm?.assignment?.hostId !== host.id || state?.vm(vm.name)?.uid !== uid) return;
    if (this.#nowMs - shutdown.atMs >= STOP_WAIT_MS * CLOCK_SHARE || state.vm(vm.name)?.assignment?.hostId !== host.id)
      return;
    for (const successor of shutdown.vms) {
      const now = state.vm(successor.name);
      if (!startsAfter(successor, vm) || now?.generation !== successor.generation || now.uid !== successor.uid)
        continue;
      const there = this.#hostOf(successor);
      const isKnown = (this.#startedMs.get(successor.uid) ?? 0) < shutdown.atMs - KNOWN_MS;
      const shutsDownToo = this.#hasSingleFaults && isKnown && there !== undefined && this.#shutdowns.has(there);
      if (there?.id === now.assignment?.hostId && (there === host || shutsDownToo))
        throw new Violation(
          STOP_ORDER,
          `VM ${vm.name} has shut down with ${host.name}, while ${successor.name} still runs`,
        );
      this.counts.orderedShutdowns++;
    }
  }
}
