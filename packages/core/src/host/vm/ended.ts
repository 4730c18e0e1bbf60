/**
 * Decides what follows when a VM's process has ended: whether and when it is restarted, and when n3x gives up. Times
 * are on the boot clock, which counts ms since the host booted. `managed.again` lists the times of earlier restarts.
 */

import { backoffDelay } from '../../base/backoff.ts';
import { restartOf } from '../../model/vm/care.ts';
import type { Restart } from '../../model/vm/health.ts';
import { isOrderly, POWERED_OFF, REBOOTING, standstillOf } from '../../model/vm/run-state.ts';
import { requestedGeneration, type Vm } from '../../model/vm/vm.ts';
import type { LastExit, ObservedVm } from '../../ports/driver.ts';
import { BACKOFF_RESET_MS } from './backoff.ts';

/** How far, in ms, the time of an observation may lag behind a time that the driver has recorded. */
const OBSERVATION_LAG_MS = 10_000;

/** The decision about a process that has ended. */
export type AfterEnd =
  /** Restart it, not before `notBeforeMs` on the boot clock. This is restart number `count` in a row. */
  | { readonly type: 'again'; readonly notBeforeMs: number; readonly count: number }
  /** Do not restart it. */
  | { readonly type: 'halt'; readonly phase: 'failed' | 'stopped'; readonly reason: string; readonly message: string };

/** How a process ended, as text. */
export function exitText(exit: LastExit): string {
  if (exit.crashed !== undefined)
    return `${isOrderly(exit.crashed) ? 'ended' : 'was killed'} because ${standstillOf(exit.crashed).message}`;
  if (exit.unhealthy === true) return 'was stopped for being unhealthy';
  if (exit.signal !== null) return `ended by ${exit.signal}`;
  return exit.code === null ? 'ended' : `ended with code ${exit.code}`;
}

/**
 * The exit of the process that was started for the user's current request; undefined when it did not exit on its own.
 */
export function ownExitOf(vm: Vm, observed: ObservedVm): LastExit | undefined {
  const { managed, lastExit } = observed;
  if (managed === undefined || managed.restarts !== vm.restarts) return undefined;
  return (managed.startedGeneration ?? 0) >= requestedGeneration(vm) ? lastExit : undefined;
}

/**
 * Counts the restarts within the window before `atMs` on the boot clock. A restart that seems to be in the future was
 * noted before the wall clock was set back. Its real time is unknown, so it does not count.
 */
export function recentRestarts(observed: ObservedVm, { windowSeconds }: Restart, atMs: number): number {
  return (observed.managed?.again ?? []).filter(
    (time) => time <= atMs + OBSERVATION_LAG_MS && atMs - time < windowSeconds * 1000,
  ).length;
}

function durationText(seconds: number): string {
  if (seconds % 3600 === 0) return `${seconds / 3600} h`;
  return seconds % 60 === 0 ? `${seconds / 60} min` : `${seconds} s`;
}

/**
 * Decides what follows an exit. The decision depends only on what the driver keeps next to the VM, and does not change
 * with time, so a restarted daemon comes to the same result.
 */
export function afterEnd(vm: Vm, observed: ObservedVm, exit: LastExit): AfterEnd {
  const restart = restartOf(vm.spec);
  const { maxRestarts, windowSeconds } = restart;
  // No policy has a say when such a guest reboots within its process either.
  const policy = exit.crashed === REBOOTING ? 'always' : restart.policy;
  const clean = exit.code === 0 || exit.crashed === POWERED_OFF;
  if (policy === 'never' || (policy === 'on-failure' && clean)) {
    const message = `the process ${exitText(exit)}, and its restart policy is ${policy}: start it again with \`n3xctl vm start ${vm.name}\``;
    return { type: 'halt', phase: clean ? 'stopped' : 'failed', reason: 'Exited', message };
  }
  const count = recentRestarts(observed, restart, exit.atMs);
  if (count >= maxRestarts) {
    const times = maxRestarts === 1 ? 'once' : `${maxRestarts} times`;
    const message = `restarted ${times} within ${durationText(windowSeconds)}, and the process ${exitText(exit)} again; n3x has given up: see \`n3xctl vm logs ${vm.name}\`, then run \`n3xctl vm start ${vm.name}\``;
    return { type: 'halt', phase: 'failed', reason: 'GaveUp', message };
  }
  const lastRestartMs = observed.managed?.again?.at(-1);
  const ranLongEnough = lastRestartMs === undefined || exit.atMs - lastRestartMs >= BACKOFF_RESET_MS;
  return {
    type: 'again',
    notBeforeMs: ranLongEnough ? exit.atMs : lastRestartMs + backoffDelay(count + 1),
    count: count + 1,
  };
}
