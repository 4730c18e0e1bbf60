/**
 * The restart lease: a longer lease for one planned restart of n3xd, so that fenced VMs keep running meanwhile. It goes
 * through the log and is stored with the host until the restart is over. So every later leader knows about it, and
 * waits longer for this one host.
 */
import type { ClusterSettings } from '../cluster/cluster.ts';
import { holderLimitMs, leaderLimitMs, leaseTimingOf } from './lease-timing.ts';
import { RESTART_LEASE_SECONDS, type Restarting } from './restarting.ts';

/** The setting in force in seconds; 0 for none. */
export function restartLeaseSeconds(settings: ClusterSettings | undefined): number {
  return settings?.restartLeaseSeconds ?? RESTART_LEASE_SECONDS;
}

/**
 * How long the host and the leader count the restart lease, in ms; undefined when it is disabled. Guests that shut down
 * under it get their `stopSeconds` on top, also when it is disabled.
 */
export function restartLimits(
  settings: ClusterSettings | undefined,
  stopSeconds?: number,
): Pick<Restarting, 'holdMs' | 'waitMs'> | undefined {
  const { ttlMs, clockError } = leaseTimingOf(settings);
  const usual = restartLeaseSeconds(settings);
  const seconds =
    stopSeconds === undefined ? usual : Math.max(usual, ttlMs / 1000) + Math.ceil(stopSeconds / (1 - clockError));
  if (seconds === 0) return undefined;
  const timing = { ...leaseTimingOf(settings), ttlMs: seconds * 1000 };
  return { holdMs: holderLimitMs(timing), waitMs: leaderLimitMs(timing) };
}

/** Why this setting conflicts with the others; undefined when it does not. */
export function restartLeaseProblem(settings: ClusterSettings): string | undefined {
  const seconds = restartLeaseSeconds(settings);
  const ttlSeconds = leaseTimingOf(settings).ttlMs / 1000;
  if (seconds === 0 || seconds > ttlSeconds) return undefined;
  return `a restart lease of ${seconds} s is no longer than the ${ttlSeconds} s of a normal lease: raise restart-lease, or set it to 0 for none`;
}
