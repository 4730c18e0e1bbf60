/**
 * Chooses the settings of a simulated cluster. They differ from the defaults so that even a short run reaches their
 * time and size limits.
 */
import type { ClusterSettings } from '@n3x/core/model/cluster/cluster';
import type { RunOptions } from './run-types.ts';
import type { HostLoopOptions } from './world/host-parts.ts';

/** Log compaction settings. The seed chooses one. */
export const COMPACTIONS: readonly HostLoopOptions[] = [
  { compactAfterEntries: 10_000, keepEntries: 5_000, lagEntries: 20_000 },
  { compactAfterEntries: 400, keepEntries: 150, lagEntries: 600 },
  { compactAfterEntries: 200, keepEntries: 100, lagEntries: 200 },
];

/** Time after which another host replaces a silent voter. */
const REPLACE_AFTER_SECONDS = 15;
/** Lease for a restart of n3xd. Some restarts take longer. */
const RESTART_LEASE_SECONDS = 10;

/** Returns the number of voters: the largest odd number that the hosts allow, up to 7. */
function votersOf(hosts: number): ClusterSettings['voters'] {
  return hosts >= 7 ? 7 : hosts >= 5 ? 5 : hosts >= 3 ? 3 : 1;
}

/** The settings with which the cluster of a run is founded. */
export function settingsOf({ workload, hosts, profile }: RunOptions) {
  // If hosts will join, plan for at least three voters.
  const voters = workload.voters ?? votersOf(profile.faults.join === undefined ? hosts : Math.max(3, hosts));
  const { replicaWaitSeconds = 0 } = workload;
  return {
    voters,
    replaceAfterSeconds: REPLACE_AFTER_SECONDS,
    restartLeaseSeconds: RESTART_LEASE_SECONDS,
    replicaWaitSeconds,
  };
}
