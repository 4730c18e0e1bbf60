/** S8 for live moves: the cluster begins one only if the receiver gets the guest's CPU. The sender would refuse a smaller one. */

import { Violation } from '../world/observer.ts';
import { seenCpu } from '../world/processors.ts';
import type { Side } from '../world/simulated-transfers.ts';

/** Name of the rule. */
export const LIVE_PROMISE = 'S8 live-promise';

/** The two processes of a move have met. Throws `Violation`. */
export function checkLivePromise(source: Side, target: Side): void {
  const has = seenCpu(source.host.id, source.vm.cpu);
  const gets = seenCpu(target.host.id, target.vm.cpu);
  if (has === gets) return;
  throw new Violation(
    LIVE_PROMISE,
    `VM ${source.vm.name} has the CPU ${has} on ${source.host.name}, and moves live to ${gets} on ${target.host.name}`,
  );
}
