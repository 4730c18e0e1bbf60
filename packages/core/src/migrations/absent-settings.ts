/**
 * Up to command format 8, a cluster or a follow that is older than a setting lacks it. These migrations write out what
 * held for it. The values are history, so they are not today's defaults.
 */
import type { Records } from './records.ts';

/** Writes out the cluster's settings and the mask of its MACs, and each host's copy of the overcommit. */
export function writeOutClusterSettings(records: Records): void {
  const { cluster } = records.state;
  if (cluster === undefined) return;
  // Format 8 did not wait before a failover that loses writes. That was a fault, so such a cluster gets the wait.
  const { reserveStopped = true, vcpuOvercommit = 1, replicaWaitSeconds = 120 } = cluster.settings;
  const settings = { ...cluster.settings, reserveStopped, vcpuOvercommit, replicaWaitSeconds };
  records.put({ ...cluster, macMask: cluster.macMask ?? 0, settings });
  for (const host of [...records.state.hosts()]) {
    if (host.vcpuOvercommit === undefined) records.put({ ...host, vcpuOvercommit });
  }
}

/** A follow from before the choice rolled back all of a failed commit. */
export function writeOutRollbacks(records: Records): void {
  for (const follow of [...records.state.table('follow').all()]) {
    if (follow.settings.rollback !== undefined) continue;
    records.put({ ...follow, settings: { ...follow.settings, rollback: 'all' } });
  }
}
