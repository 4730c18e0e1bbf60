/**
 * Delays the planned stop of a ready member of a set. Meanwhile all hosts stop sending it connections, and its open
 * requests finish. No safety rule depends on this.
 */

import { isBehindSet, isSteady } from '../../machine/set/backends.ts';
import { membersOf } from '../../machine/set/set.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { DriverAction, ObservedVm } from '../../ports/driver.ts';

/** Time in ms for which the member keeps running after its host has stopped sending it connections. */
const STOP_DELAY_MS = 5_000;

/** What the delay needs to know of one run. */
interface DelayContext {
  readonly state: ClusterState;
  readonly observed: readonly ObservedVm[];
  readonly nowMs: number;
  /** The log index up to which the host's network configuration has been sent to its network driver. */
  readonly sentIndex: number;
}

interface Waiting {
  /** Index at which the stop became due. */
  readonly index: number;
  /** When the delay began. Undefined until the network configuration has reached `index`. */
  readonly sinceMs: number | undefined;
}

/** Whether the guest may have clients, and another member can take them. */
function hasClients({ state, observed }: DelayContext, name: string): boolean {
  const vm = state.vm(name);
  const set = state.table('vmset').get(vm?.memberOf?.set);
  if (vm === undefined || set === undefined || !isBehindSet(vm)) return false;
  const found = observed.find((one) => one.name === name);
  if (found?.process === undefined || !found.ready || found.unhealthy === true) return false;
  // A process of an earlier assignment gets no delay, because it may be a second copy of the VM.
  if (found.managed?.uid !== vm.uid || found.managed.epoch !== vm.assignment?.epoch) return false;
  return membersOf(state, set).some((other) => other !== vm && isSteady(state, other));
}

/** The delayed stops of one host. A new daemon begins each delay again. */
export class StopDelay {
  #waiting = new Map<string, Waiting>();

  /** Returns those actions of a reconciliation that may begin now. Call it after every reconciliation. */
  due(actions: readonly DriverAction[], moment: DelayContext): readonly DriverAction[] {
    if (actions.length + this.#waiting.size === 0) return actions;
    const { state, nowMs, sentIndex } = moment;
    const before = this.#waiting;
    this.#waiting = new Map();
    return actions.filter((action) => {
      if (action.type !== 'stop' || action.timeoutSeconds === 0 || !hasClients(moment, action.name)) return true;
      const known = before.get(action.uid);
      const index = known?.index ?? state.index;
      const sinceMs = known?.sinceMs ?? (sentIndex >= index ? nowMs : undefined);
      this.#waiting.set(action.uid, { index, sinceMs });
      return sinceMs !== undefined && nowMs - sinceMs >= STOP_DELAY_MS;
    });
  }
}
