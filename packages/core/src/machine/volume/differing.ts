/**
 * After a recovery of the cluster has lost log entries, a host may find that a guest has used volumes other than those
 * in its VM's record (`foundVolumes`). This file refuses operations on that VM and on those volumes until a user has
 * resolved the difference.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/**
 * Refuses an operation on a VM whose volumes differ from its record. `participle` names the operation in the message,
 * such as `restarted`.
 */
export function volumesDifferRefusal(vm: Vm, participle: string): Verdict | undefined {
  const { name } = vm;
  const problem = volumesDifferProblem(vm);
  if (problem === undefined) return undefined;
  return no(ERROR_CODES.refused, `VM ${name} cannot be ${participle}, because ${problem}`, { name });
}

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
