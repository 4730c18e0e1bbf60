/**
 * Checks how hosts treat a *standstill*: a guest that QEMU does not execute. A crashed guest is killed without a wait.
 * A paused guest is never ended for being unhealthy. A guest that waits for disk space is ended only by force, or to
 * leave its host. `convergence.ts` checks that no crashed guest remains.
 */
import type { DriverAction } from '@n3x/core/ports/driver';
import type { NodeId } from '@n3x/core/raft/types';
import { standstillIn } from '../world/micro-vm.ts';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';

export const STANDSTILL = rule('standstill', {
  summary: 'a crashed guest is killed without a wait, and a paused one is not killed for its health',
  promise: 'A guest that QEMU has stopped is killed without a wait. A paused guest is not killed for its health.',
  broken: 'A host took one for the other. Look at the state in the message, and at the last reports of that host.',
  shows: ['applies'],
});

/** Time in ms after which a daemon has surely heard of a change. */
const HEARD_MS = 200;

/** Watches how hosts stop guests that stand still. */
export class Standstills implements WorldObserver {
  readonly #machine: (id: NodeId) => SimulatedHost | undefined;

  constructor(machine: (id: NodeId) => SimulatedHost | undefined) {
    this.#machine = machine;
  }

  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'stop') return;
    const machine = this.#machine(host.id);
    const found = machine?.driver.vms.get(action.name);
    const still = standstillIn(found);
    if (machine === undefined || still === undefined) return;
    const broken = (how: string) =>
      new Violation(STANDSTILL, `${host.name} ${how} VM ${action.name}, whose state is ${still.runState}`);
    if (action.crashed === still.runState && !still.isCrash) throw broken('sees a crash in');
    if (machine.clock.nowMs - Math.max(still.sinceMs, machine.resumedAtMs) < HEARD_MS) return;
    if (still.isCrash && action.timeoutSeconds > 0) throw broken('waits for a shutdown of');
    if (!still.isCrash && action.unhealthy === true) throw broken('ends the unhealthy');
    const vm = host.loop?.state.vm(action.name);
    const stays = vm?.assignment?.epoch === found?.epoch && vm?.deleting === false && vm.moving === undefined;
    if (still.runState === 'io-error' && stays && action.timeoutSeconds > 0)
      throw broken('does not wait for disk space for');
  }
}
