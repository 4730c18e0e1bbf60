/** The VMs that hosts can build while a commit waits. */
import type { Planned } from '../api/collection-routes.ts';
import { findDeclarable } from '../machine/collection/members.ts';
import { isGuest, vmsOf } from '../machine/follow/guests.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { draftUpdate } from '../machine/vm/update.ts';
import { draftVm } from '../machine/vm/vm.ts';
import type { CommitPlan } from '../model/follow/follow.ts';
import { memberSpec, type VmSet } from '../model/set/vm-set.ts';
import type { Vm } from '../model/vm/vm.ts';
import { bootOf } from '../model/vm/vm-source.ts';
import { specOf } from '../notes/vm-change.ts';

/** The members of a set with its current template. One that would be refused is left out. */
function comingMembers(after: ClusterState, set: VmSet, { placements }: Planned): Vm[] {
  const { cluster, index } = after;
  const spec = memberSpec(set.name, specOf(set));
  const present = vmsOf(after, set);
  const updated = present.flatMap((vm) => {
    const draft = draftUpdate(new Transaction(after, index, 0), vm, { spec });
    return 'vm' in draft ? draft.vm : [];
  });
  const created = placements.flatMap(({ name }) => {
    const member = { name, uid: name, spec, power: 'running', set: set.name } as const;
    const draft = cluster && draftVm(after, cluster, member, { index, atMs: 0 });
    return draft?.type === 'new' ? draft.vm : [];
  });
  return [...updated, ...created];
}

/**
 * The builds for a new or rebuilt object. `after` is the state after its plan. A VM that will not run or fits no host has
 * none, and neither has one that boots an image.
 */
export function buildsOf(after: ClusterState, planned: Planned): NonNullable<CommitPlan['builds']> {
  const guest = findDeclarable(after, planned);
  if (!isGuest(guest) || guest.power === 'stopped' || bootOf(specOf(guest).source) !== undefined) return [];
  const vms = guest.kind === 'vm' ? [guest] : comingMembers(after, guest, planned);
  return vms.flatMap(({ name, uid, spec, allocation, hardware, assignment }) => {
    const likely = planned.placements.find((one) => one.name === name)?.host ?? '';
    const hostId = assignment?.hostId ?? after.hostByName(likely)?.id;
    const build = { name, guest: { kind: guest.kind, name: guest.name }, uid, spec, allocation };
    return hostId === undefined ? [] : { ...build, hostId, ...(hardware !== undefined && { hardware }) };
  });
}
