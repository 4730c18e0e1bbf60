/**
 * Refuses to create or join another cluster on a host that already belongs to one. The errors say what to do instead.
 */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { TAKEN_OUT } from '@n3x/core/loop/exclusion';
import type { ClusterMembership } from '../store/identity.ts';

/** This host's name, and the id of its cluster. */
type MemberIdentity = Pick<ClusterMembership, 'name' | 'clusterId'>;

/** Throws if this host belongs to a cluster: it cannot create one. */
export function requireNoCluster(cluster: MemberIdentity | undefined): void {
  if (cluster === undefined) return;
  throw new N3xError(
    ERROR_CODES.alreadyMember,
    `host ${cluster.name} already belongs to cluster ${cluster.clusterId}: to add hosts to it, run "n3xctl token create" here and "n3xctl cluster join TOKEN" on them; for another cluster, leave this one first with "n3xctl cluster leave"`,
  );
}

/**
 * Throws unless a host that already belongs to a cluster may join the cluster of a token, whose id begins with
 * `clusterPrefix`. It may only if that is another cluster, and its own has no quorum. `takenOut` means that the other
 * members say that this host was removed.
 */
export function requireJoinable(
  { name, clusterId }: MemberIdentity,
  { clusterPrefix, hasQuorum, takenOut }: { clusterPrefix: string; hasQuorum: boolean; takenOut: boolean },
): void {
  if (clusterId.startsWith(clusterPrefix)) {
    if (takenOut) throw new N3xError(ERROR_CODES.alreadyMember, TAKEN_OUT);
    throw new N3xError(
      ERROR_CODES.alreadyMember,
      `host ${name} is a member of this token's cluster already: run "n3xctl cluster join" on the host that should join it`,
    );
  }
  if (!hasQuorum) return;
  throw new N3xError(
    ERROR_CODES.alreadyMember,
    `host ${name} belongs to cluster ${clusterId}, which has a quorum: leave it first with "n3xctl cluster leave". If it was recovered without this host, join with --abandon`,
  );
}
