/** Refusals for the time in which a guest was found to have used volumes other than those in its VM's record. */
import { ERROR_CODES } from '../../base/errors.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';
import type { ClusterState } from '../state/state.ts';
import { no, type Verdict } from '../verdict.ts';

/**
 * Refuses an operation on a VM whose volumes differ from its record. `deed` is the participle for the message, such as
 * `restarted`.
 */
export function volumesDifferRefusal(vm: Vm, deed: string): Verdict | undefined {
  const { name } = vm;
  const problem = volumesDifferProblem(vm);
  if (problem === undefined) return undefined;
  return no(ERROR_CODES.refused, `VM ${name} cannot be ${deed}, because ${problem}`, { name });
}

/** Why a volume on this host is not free: the guest of a VM other than `except` was found with it. */
export function foundInUseProblem(
  state: ClusterState,
  hostId: number,
  uid: string,
  except?: string,
): string | undefined {
  if (state.cluster?.recoveries === undefined) return undefined;
  const [user] = [...state.vmsOnHost(hostId)]
    .filter(({ name, foundVolumes }) => name !== except && foundVolumes?.volumes.some((one) => one.uid === uid))
    .map(({ name }) => name)
    .sort();
  return user && `the guest of VM ${user} has used volume ${uid}: see \`n3xctl vm show ${user}\``;
}
