/**
 * Timing of the kernel's watchdog, which backs up the fencing watchdog: it resets a host whose guest still runs after
 * the lease has expired.
 */
import type { ClusterSettings } from '../cluster/cluster.ts';
import type { Host } from './host.ts';
import { leaseTimingOf } from './lease-timing.ts';

/**
 * Maximum seconds from the time at which a guest should have stopped to the reset. The fencing watchdog has that long
 * to act first.
 */
export const RESET_SECONDS = 11;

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
