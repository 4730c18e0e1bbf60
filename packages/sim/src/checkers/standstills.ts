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

/** Time in ms after which a daemon surely knows that a guest stands still. */
const NOTICE_MS = 200;

/** Watches how hosts stop guests that stand still. */
export class StandstillChecker implements WorldObserver {
  readonly #machine: (id: NodeId) => SimulatedHost | undefined;

  constructor(machine: (id: NodeId) => SimulatedHost | undefined) {
    this.#machine = machine;
  }

  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'stop') return;
    const machine = this.#machine(host.id);
    const guest = machine?.driver.vms.get(action.name);
    const standstill = standstillIn(guest);
    if (machine === undefined || standstill === undefined) return;
    const violation = (how: string) =>
      new Violation(STANDSTILL, `${host.name} ${how} VM ${action.name}, whose state is ${standstill.runState}`);
    if (action.crashed === standstill.runState && !standstill.isCrash) throw violation('sees a crash in');
    if (machine.clock.nowMs - Math.max(standstill.sinceMs, machine.resumedAtMs) < NOTICE_MS) return;
    if (standstill.isCrash && action.timeoutSeconds > 0) throw violation('waits for a shutdown of');
    if (!standstill.isCrash && action.unhealthy === true) throw violation('ends the unhealthy');
    const vm = host.loop?.state.vm(action.name);
    const staysOnHost = vm?.assignment?.epoch === guest?.epoch && vm?.deleting === false && vm.moving === undefined;
    if (standstill.runState === 'io-error' && staysOnHost && action.timeoutSeconds > 0)
      throw violation('does not wait for disk space for');
  }
}
