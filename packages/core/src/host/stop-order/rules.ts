/**
 * Applies the start order in reverse: a guest shuts down after those of its successors that shut down too. A VM's
 * "successors" are the VMs that start after it. These rules only delay a stop that is due for another reason, and only
 * for a limited time.
 */
import { losesQuorum } from '../../lease/planned-work.ts';
import {
  ANNOUNCEMENT_SECONDS,
  stopWaitSeconds,
  successorsOf,
  vmOrSet,
  vmsOf,
} from '../../machine/start-order/graph.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { ObservedVm, ShutdownOrder } from '../../ports/driver.ts';

/** What a host knows while a stop waits. */
export interface StopContext {
  readonly state: ClusterState;
  readonly hostId: number;
  readonly observed: readonly ObservedVm[];
  /** Whether the state is recent enough to show what happens on other hosts. */
  readonly isInformed: boolean;
  /** Time in ms since the stop became due. */
  readonly waitedMs: number;
}

/** Returns the host on which the VM has a process, as far as this host can tell. */
function runningHostOf({ state, hostId, observed, isInformed }: StopContext, vm: Vm): Host | undefined {
  const host = state.host(vm.assignment?.hostId);
  if (host?.id === hostId)
    return observed.some(({ managed, process }) => managed?.uid === vm.uid && process !== undefined) ? host : undefined;
  return isInformed && host?.reachable === true && host.guestsOff !== true && vm.status.pid !== undefined
    ? host
    : undefined;
}

/**
 * Returns the running successors of a VM for which `isEnding` holds. Empty once the VM's time limit for waiting has
 * passed.
 */
function endingFirst(moment: StopContext, vm: Vm, isEnding: (successor: Vm, host: Host) => boolean): Vm[] {
  const ending = successorsOf(moment.state, vm).filter((successor) => {
    const host = runningHostOf(moment, successor);
    return host !== undefined && isEnding(successor, host);
  });
  return ending.length > 0 && moment.waitedMs < stopWaitSeconds(moment.state, vm) * 1000 ? ending : [];
}

/** Whether a user has stopped or deleted the VM. A released VM (`releasing`) only leaves n3x, and keeps running. */
function isTurnedOff({ power, deleting, releasing }: Vm): boolean {
  return power === 'stopped' || (deleting && releasing !== true);
}

/** The names of the successors that a user has stopped or deleted along with this VM, and that still run. Sorted. */
export function stoppingFirst(moment: StopContext, vm: Vm): string[] {
  const first = isTurnedOff(vm) ? endingFirst(moment, vm, isTurnedOff) : [];
  return first.map(({ name }) => name).sort();
}

/**
 * Whether the given host may be shutting down too. At first any host may be, because `cluster shutdown` gives its
 * orders one after another.
 */
function mayGoDown({ hostId, waitedMs }: StopContext, { id, shutdownIndex }: Host): boolean {
  return id === hostId || shutdownIndex !== undefined || waitedMs < ANNOUNCEMENT_SECONDS * 1000;
}

/**
 * Whether any host that shuts down waits for a successor on another host. Only the log can tell it that the successor
 * has stopped.
 */
function needsLog(moment: StopContext): boolean {
  const { state } = moment;
  return [...state.indexes.successors.keys()].some((name) => {
    const one = vmOrSet(state, name);
    return (one === undefined ? [] : vmsOf(state, one)).some((vm) => {
      const vmHost = runningHostOf(moment, vm);
      if (vmHost === undefined || !mayGoDown(moment, vmHost)) return false;
      return endingFirst(moment, vm, (_, host) => host !== vmHost && mayGoDown(moment, host)).length > 0;
    });
  });
}

/**
 * Whether the cluster may lose its quorum if this host stops. When several voters stop together, only the log can tell
 * which of them is not needed.
 */
function keepsQuorum({ state, hostId, waitedMs }: StopContext): boolean {
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter').map(({ id }) => id);
  if (!voters.includes(hostId)) return false;
  const isUnannounced = state.host(hostId)?.shutdownIndex === undefined && waitedMs < ANNOUNCEMENT_SECONDS * 1000;
  return isUnannounced || losesQuorum(state, voters, hostId);
}

function namesOnHost(state: ClusterState, hostId: number, isHeld: (vm: Vm) => boolean): string[] {
  const held = [...state.vmsOnHost(hostId)].filter(isHeld);
  return held.map(({ name }) => name).sort();
}

/**
 * Returns the guests that may have to wait if the host shuts down. The driver must know them before systemd begins to
 * stop units.
 */
export function orderInAdvance(state: ClusterState, hostId: number): ShutdownOrder {
  if (state.indexes.successors.size === 0) return { held: [], staysUp: false };
  return { held: namesOnHost(state, hostId, (vm) => successorsOf(state, vm).length > 0), staysUp: true };
}

/** Returns the guests that must still wait while the host shuts down, and whether n3xd must stay up for the quorum. */
export function orderAtShutdown(moment: StopContext): ShutdownOrder {
  const isHeld = (vm: Vm) => endingFirst(moment, vm, (_, host) => mayGoDown(moment, host)).length > 0;
  return {
    held: namesOnHost(moment.state, moment.hostId, isHeld),
    staysUp: moment.isInformed && keepsQuorum(moment) && needsLog(moment),
  };
}
