/** The kernel's watchdog as a second line behind the fencing watchdog: it resets a host whose guest executes past its lease. */
import type { ClusterSettings } from '../cluster/cluster.ts';
import type { Host } from './host.ts';
import { leaseTimingOf } from './lease-timing.ts';

/** Seconds from the time at which a guest should have stopped to the reset, at the latest. The first line gets that time. */
export const RESET_SECONDS = 11;

/** Time in ms that the leader waits for the reset of a host, after all leases and graces. 0 if the host has none, or is off. */
export function resetWaitMs(settings: ClusterSettings | undefined, { facts, drain, guestsOff }: Host): number {
  if (drain?.isOff === true || guestsOff === true) return 0;
  const { clockError } = leaseTimingOf(settings);
  return Math.ceil(((facts?.resetSeconds ?? 0) * 1000 * (1 + clockError)) / (1 - clockError));
}
