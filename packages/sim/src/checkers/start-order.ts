/**
 * Checks the start and stop order of VMs (the rules named `V14 …`) against what their guests really do. A *successor*
 * starts after its *predecessors*, which its `--after` names. The checker does not use the core's own rules.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { isHalted, type Vm } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type VmProcessEvent, type WorldObserver } from '../world/observer.ts';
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
const MIN_ELAPSED_FRACTION = 0.8;
/** Time in ms within which all hosts of a healthy cluster know of a new process. */
const KNOWN_MS = 3_000;
/** Time in ms for which a stop waits at least: the default stop timeout of the successor. */
const STOP_WAIT_MS = 60_000;

/** The VM with this name, or the members of the set with this name. */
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
export class StartOrderChecker implements WorldObserver {
  readonly counts = { orderedStarts: 0, lateStarts: 0, orderedStops: 0, orderedShutdowns: 0 };
  readonly #world: () => World;
  readonly #state: () => ClusterState | undefined;
  readonly #hasSingleFaults: boolean;
  /** By uid: when the guest last stopped executing. */
  readonly #downMs = new Map<string, number>();
  /** By uid: the last time at which the guest stopped executing while it was ready. */
  readonly #lastReadyMs = new Map<string, number>();
  /** By uid: when its process last started. */
  readonly #startedMs = new Map<string, number>();
  /** By uid: when the cluster agreed to stop it. */
  readonly #stopRequestedMs = new Map<string, number>();
  /** When each host's daemon last started. */
  readonly #daemonStartedMs = new Map<ObservedHost, number>();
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
      if (vm.power === 'running') this.#stopRequestedMs.delete(vm.uid);
      else if (!this.#stopRequestedMs.has(vm.uid)) this.#stopRequestedMs.set(vm.uid, this.#nowMs);
      // Collect all predecessors, including indirect ones. The loop also visits the names that it adds.
      const predecessors = new Set(vm.spec.after);
      for (const one of predecessors) for (const next of state.vm(one)?.spec.after ?? []) predecessors.add(next);
      if (predecessors.has(name))
        throw new Violation(NO_CYCLE, `VM ${name} starts after itself, through ${[...predecessors]}`);
    }
  }

  started(host: ObservedHost): void {
    this.#daemonStartedMs.set(host, this.#nowMs);
  }

  stopped(host: ObservedHost): void {
    this.#shutdowns.delete(host);
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    if (isFrozen) this.#recordDown(host, uid);
  }

  #recordDown(host: ObservedHost, uid: string): void {
    this.#downMs.set(uid, this.#nowMs);
    if (this.#guestOn(host, uid)?.ready === true) this.#lastReadyMs.set(uid, this.#nowMs);
  }

  /** Call this when a host begins to shut down. */
  goesDown(host: ObservedHost): void {
    this.#shutdowns.set(host, { atMs: this.#nowMs, vms: [...(host.loop?.state.vms() ?? [])] });
  }

  /** Call this when the process of a VM starts or ends. */
  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type === 'started') {
      this.#startedMs.set(course.vm.uid, this.#nowMs);
      return;
    }
    // A stop also reports an end if nothing was running.
    const guest = this.#guestOn(host, course.uid);
    if (guest?.process === undefined || guest.frozen) return;
    this.#recordDown(host, course.uid);
    if (course.withHost === true) this.#checkShutdown(host, course.uid);
  }

  acting(host: ObservedHost, action: DriverAction): void {
    const state = host.loop?.state;
    const vm = state?.vm('vm' in action ? action.vm.name : action.name);
    if (state === undefined || vm === undefined) return;
    if (action.type === 'start' && action.incoming === undefined) this.#checkStart(host, state, vm);
    if (action.type !== 'stop' || action.timeoutSeconds === 0 || action.uid !== vm.uid) return;
    if (vm.power === 'running') this.#restarting.add(`${host.id}/${vm.uid}`);
    this.#checkStop(host, state, vm);
  }

  #wasReadySince({ uid }: Vm, sinceMs: number): boolean {
    const guests = this.#world().hosts.map((host) => this.#guestOn(host, uid));
    return (
      guests.some((guest) => guest?.ready === true && !guest.frozen) || (this.#lastReadyMs.get(uid) ?? 0) > sinceMs
    );
  }

  /** Checks that each predecessor has been ready since the VM began to wait, or that the time limit has passed. */
  #checkStart(host: ObservedHost, state: ClusterState, vm: Vm): void {
    const sinceMs = Math.max(this.#downMs.get(vm.uid) ?? 0, this.#daemonStartedMs.get(host) ?? 0);
    const key = `${host.id}/${vm.uid}`;
    const isRepeated = (this.#triedMs.get(key) ?? -1) >= sinceMs;
    this.#triedMs.set(key, this.#nowMs);
    const isRestart = this.#restarting.delete(key);
    for (const name of isRepeated ? [] : (vm.spec.after ?? [])) {
      const named = vmsNamed(state, name);
      if (!named.some((one) => one.power === 'running' && !one.deleting && !isHalted(one))) continue;
      if (isRestart && named.every((one) => isUnavailable(state, one))) continue;
      if (named.some((one) => this.#wasReadySince(one, sinceMs))) {
        this.counts.orderedStarts++;
      } else if (this.#nowMs - sinceMs >= (vm.spec.afterTimeoutSeconds ?? 300) * 1000 * MIN_ELAPSED_FRACTION) {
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

  /** Checks that a VM which was told to stop waits for its successors that were told to stop too. */
  #checkStop(host: ObservedHost, state: ClusterState, vm: Vm): void {
    const mustStillWait =
      vm.power === 'stopped' &&
      this.#nowMs - (this.#stopRequestedMs.get(vm.uid) ?? 0) < STOP_WAIT_MS * MIN_ELAPSED_FRACTION;
    if (!mustStillWait || this.#hostOf(vm) !== host) return;
    for (const successor of state.vms()) {
      if (successor.power !== 'stopped' || !startsAfter(successor, vm)) continue;
      const successorHost = this.#hostOf(successor);
      const isKnownToRun = successor.status.pid !== undefined && state.host(successorHost?.id)?.reachable === true;
      if (
        successorHost !== undefined &&
        successorHost.id === successor.assignment?.hostId &&
        (successorHost === host || isKnownToRun)
      )
        throw new Violation(
          STOP_ORDER,
          `${host.name} stops VM ${vm.name} before ${successor.name}, which is stopped too`,
        );
      this.counts.orderedStops++;
    }
  }

  /** Checks that a guest which has shut down with its host did so after its successors that shut down too. */
  #checkShutdown(host: ObservedHost, uid: string): void {
    const shutdown = this.#shutdowns.get(host);
    const vm = shutdown?.vms.find((one) => one.uid === uid);
    const state = host.loop?.state;
    if (shutdown === undefined || vm?.assignment?.hostId !== host.id || state?.vm(vm.name)?.uid !== uid) return;
    if (
      this.#nowMs - shutdown.atMs >= STOP_WAIT_MS * MIN_ELAPSED_FRACTION ||
      state.vm(vm.name)?.assignment?.hostId !== host.id
    )
      return;
    for (const successor of shutdown.vms) {
      const current = state.vm(successor.name);
      if (!startsAfter(successor, vm) || current?.generation !== successor.generation || current.uid !== successor.uid)
        continue;
      const successorHost = this.#hostOf(successor);
      const startedLongBefore = (this.#startedMs.get(successor.uid) ?? 0) < shutdown.atMs - KNOWN_MS;
      const shutsDownToo =
        this.#hasSingleFaults && startedLongBefore && successorHost !== undefined && this.#shutdowns.has(successorHost);
      if (successorHost?.id === current.assignment?.hostId && (successorHost === host || shutsDownToo))
        throw new Violation(
          STOP_ORDER,
          `VM ${vm.name} has shut down with ${host.name}, while ${successor.name} still runs`,
        );
      this.counts.orderedShutdowns++;
    }
  }
}
