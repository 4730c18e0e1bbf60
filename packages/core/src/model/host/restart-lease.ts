/**
 * The restart lease: a longer lease for one planned restart of n3xd, so that fenced VMs keep running meanwhile. It goes
 * through the log and is stored with the host until the restart is over. So every later leader knows about it, and
 * waits longer for this one host.
 */
import type { ClusterSettings } from '../cluster/cluster.ts';
import { holderLimitMs, leaderLimitMs, leaseTimingOf } from './lease-timing.ts';
import { RESTART_LEASE_SECONDS, type Restarting } from './restarting.ts';

/** Returns the configured lifetime of a restart lease in seconds, or the default. 0 means no restart lease. */
export function restartLeaseSeconds(settings: ClusterSettings | undefined): number {
  return settings?.restartLeaseSeconds ?? RESTART_LEASE_SECONDS;
}

/**
 * Returns how long the restart lease lasts for the host (`holdMs`) and for the leader (`waitMs`), or undefined if it is
 * disabled. `stopSeconds` adds time for guests to shut down, and gives a lease even if the setting is disabled.
 */
export function restartLimits(
  settings: ClusterSettings | undefined,
  stopSeconds?: number,
): Pick<Restarting, 'holdMs' | 'waitMs'> | undefined {
  const { ttlMs, clockError } = leaseTimingOf(settings);
  const configuredSeconds = restartLeaseSeconds(settings);
  // The time for the guests is stretched by the clock error, because the host's own limit is shortened by it.
  const seconds =
    stopSeconds === undefined
      ? configuredSeconds
      : Math.max(configuredSeconds, ttlMs / 1000) + Math.ceil(stopSeconds / (1 - clockError));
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
