/**
 * How long a host's lease lasts. The host and the leader each measure it on their own boot clock, never on a wall
 * clock. The host uses a shorter limit, from when it *sent* the renewal. The leader uses a longer one, from when it
 * *received* it. So everything fenced on the host has stopped before the leader places it elsewhere.
 */
import type { ClusterSettings } from '../cluster/cluster.ts';

/** Timing of leases in a cluster. */
export interface LeaseTiming {
  /** Lifetime of a lease in ms. */
  readonly ttlMs: number;
  /** Largest relative error of any host's clock rate. */
  readonly clockError: number;
  /** Time in ms that a host reserves for stopping its fenced VMs once its fencing watchdog fires. */
  readonly fenceMarginMs: number;
}

/** Defaults. The VMs of a lost host are restarted elsewhere 6.3 s after its last renewal. */
export const DEFAULT_LEASE_TIMING: LeaseTiming = { ttlMs: 6_000, clockError: 0.05, fenceMarginMs: 500 };

/** Resolution in ms of the clocks that leases are counted on. A reading may be this old. */
const CLOCK_STEP_MS = 10;

/** Renewals per lease lifetime. One or two may be lost without harm. */
const RENEWALS_PER_LEASE = 4;

/** Returns the cluster's lease timing, with defaults for absent settings. */
export function leaseTimingOf(settings: ClusterSettings | undefined): LeaseTiming {
  const { ttlMs, clockError, fenceMarginMs } = DEFAULT_LEASE_TIMING;
  return {
    ttlMs: settings?.leaseTtlSeconds === undefined ? ttlMs : settings.leaseTtlSeconds * 1000,
    clockError: settings?.clockErrorPercent === undefined ? clockError : settings.clockErrorPercent / 100,
    fenceMarginMs: settings?.fenceMarginMs ?? fenceMarginMs,
  };
}

/** Time in ms after a host sends a renewal at which its fencing watchdog fires, on the host's clock. */
export function holderLimitMs({ ttlMs, clockError, fenceMarginMs }: LeaseTiming): number {
  return Math.floor(ttlMs * (1 - clockError)) - fenceMarginMs - CLOCK_STEP_MS;
}

/**
 * Time in ms after the last accepted renewal at which nothing fenced runs on the host any more, on the leader's clock.
 */
export function leaderLimitMs({ ttlMs, clockError }: LeaseTiming): number {
  return Math.ceil(ttlMs * (1 + clockError)) + CLOCK_STEP_MS;
}

/** Time in ms between two renewals. */
export function renewEveryMs({ ttlMs }: LeaseTiming): number {
  return ttlMs / RENEWALS_PER_LEASE;
}

/** Why these settings do not work together; undefined when they do. */
export function leaseTimingProblem(timing: LeaseTiming): string | undefined {
  const holdMs = holderLimitMs(timing);
  // One lost renewal leaves a gap of two intervals. The half interval is a margin.
  const neededMs = Math.ceil(2.5 * renewEveryMs(timing));
  if (holdMs >= neededMs) return undefined;
  return `a host could hold a lease of ${timing.ttlMs} ms for ${holdMs} ms only, with a clock error of up to ${timing.clockError * 100} % and ${timing.fenceMarginMs} ms kept for fencing, but needs ${neededMs} ms to survive a lost renewal: raise lease-ttl, or lower clock-error or fence-margin`;
}
