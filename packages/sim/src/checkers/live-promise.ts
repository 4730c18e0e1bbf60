/**
 * Checks that the cluster begins a live migration only if the receiver offers exactly the guest's CPU. The sender would
 * refuse a CPU with fewer features.
 */

import { Violation } from '../world/observer.ts';
import { guestCpuOf } from '../world/processors.ts';
import { rule } from '../world/rule.ts';
import type { Side } from '../world/simulated-transfers.ts';

export const LIVE_PROMISE = rule('S8 live-promise', {
  summary: 'a live migration begins only if its receiver has exactly the CPU of the guest',
  promise: 'A migration that the cluster plans as live is not refused for its CPU.',
  broken:
    'A receiver got another CPU than its guest. Look at what the guest booted on, and at the facts of both hosts.',
  shows: ['entries', 'applies'],
});

/** Compares the CPUs once the two processes of a migration have connected. Throws `Violation`. */
export function checkLivePromise(source: Side, target: Side): void {
  const sourceCpu = guestCpuOf(source.host.id, source.vm.cpu);
  const targetCpu = guestCpuOf(target.host.id, target.vm.cpu);
  if (sourceCpu === targetCpu) return;
  throw new Violation(
    LIVE_PROMISE,
    `VM ${source.vm.name} has the CPU ${sourceCpu} on ${source.host.name}, and migrates live to ${targetCpu} on ${target.host.name}`,
  );
}
