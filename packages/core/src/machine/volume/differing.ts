/**
 * After a recovery of the cluster has lost log entries, a host may find that a guest has used volumes other than those
 * in its VM's record (`foundVolumes`). Those volumes are not free until a user has resolved the difference.
 */
import type { ClusterState } from '../state/state.ts';

/** Why a volume on this host is not free: the guest of a VM other than `except` was found with it. */
export function foundInUseProblem(
  state: ClusterState,
  hostId: number,
  uid: string,
  except?: string,
): string | undefined {
  if (state.cluster?.recoveries === undefined) return undefined;
  const [vmName] = [...state.vmsOnHost(hostId)]
    .filter(({ name, foundVolumes }) => name !== except && foundVolumes?.volumes.some((one) => one.uid === uid))
    .map(({ name }) => name)
    .sort();
  return vmName && `the guest of VM ${vmName} has used volume ${uid}: see \`n3xctl vm show ${vmName}\``;
}
