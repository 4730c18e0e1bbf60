/**
 * Timing of the kernel's watchdog, which backs up the fencing watchdog: it resets a host whose guest still runs after
 * the lease has expired.
 */
import type { ClusterSettings } from '../cluster/cluster.ts';
import type { Host } from './host.ts';
import { leaseTimingOf } from './lease-timing.ts';

/**
 * Time in ms after which a guest that should have stopped gets its host reset. The resetter stops the guest after one
 * second, and needs up to 1.25 s more to see that. The rest is a margin, because a needless reset ends all VMs.
 */
export const RESET_ALLOWANCE_MS = 3_500;

/**
 * Maximum seconds from the time at which a guest should have stopped to the reset. The kernel's timer counts whole
 * seconds, and starts again if the resetter is killed. That adds up to 1.25 s to {@link RESET_ALLOWANCE_MS}.
 */
export const RESET_SECONDS = 5;

/**
 * Returns the time in ms that the leader waits for a host's reset, after all leases and grace periods. 0 if the host
 * has no kernel watchdog, or is off.
 */
export function resetWaitMs(settings: ClusterSettings | undefined, { facts, drain, guestsOff }: Host): number {
  if (drain?.isOff === true || guestsOff === true) return 0;
  const { clockError } = leaseTimingOf(settings);
  // Allows for the worst case, in which the host's clock runs slow and the leader's fast.
  return Math.ceil(((facts?.resetSeconds ?? 0) * 1000 * (1 + clockError)) / (1 - clockError));
}
