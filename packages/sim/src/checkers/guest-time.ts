/**
 * Checks that changes of the wall clock never affect a guest: an unhealthy guest restarts after the time in its spec,
 * on its host's monotonic clock. The check runs when the host orders the stop.
 */
import { restartOf } from '@n3x/core/model/vm/care';
import type { DriverAction } from '@n3x/core/ports/driver';
import type { NodeId } from '@n3x/core/raft/types';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';

export const GUEST_TIME = rule('guest-time', {
  summary: 'no wall clock change restarts an unhealthy guest too early',
  promise: 'An unhealthy guest is restarted after the time that its user set, whatever happens to the wall clock.',
  broken: 'It was restarted too early or too late. Look at changes of the clocks of that host.',
  shows: ['applies'],
});

/** Tolerance in ms for an early restart, because a daemon reads its clock only once per tick. */
const TOLERANCE_MS = 200;

/** Watches how long guests are unhealthy before they restart. */
export class GuestTimeChecker implements WorldObserver {
  readonly #hostById: (id: NodeId) => SimulatedHost | undefined;
  #restarts = 0;

  constructor(machine: (id: NodeId) => SimulatedHost | undefined) {
    this.#hostById = machine;
  }

  /** Number of guests that were restarted because they were unhealthy. */
  get restarts(): number {
    return this.#restarts;
  }

  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'stop' || action.unhealthy !== true || action.crashed !== undefined) return;
    const machine = this.#hostById(host.id);
    const vm = host.loop?.state.vm(action.name);
    if (machine === undefined || vm === undefined) return;
    const sinceMs = machine.driver.unwellSinceMs(vm.name, vm.spec.readyTimeoutSeconds * 1_000);
    const { unhealthySeconds } = restartOf(vm.spec);
    // After a stall, the daemon receives all events together and cannot tell when each one happened.
    if (sinceMs === undefined || unhealthySeconds === undefined || machine.resumedAtMs >= sinceMs) return;
    this.#restarts++;
    const unhealthyMs = machine.clock.nowMs - sinceMs;
    if (unhealthyMs >= unhealthySeconds * 1_000 - TOLERANCE_MS) return;
    const message = `VM ${vm.name} on ${host.name} restarts after being unhealthy for ${Math.round(unhealthyMs)} ms, not ${unhealthySeconds} s`;
    throw new Violation(GUEST_TIME, message);
  }
}
