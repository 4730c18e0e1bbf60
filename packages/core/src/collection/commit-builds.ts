/** Finds the VM builds that hosts can run in advance, while a follow's commit waits to be deployed. */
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

/**
 * Returns the members that a set will have under its current template, both updated and new. Members that would be
 * refused are omitted.
 */
function futureMembers(after: ClusterState, set: VmSet, { placements }: Planned): Vm[] {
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
 * Returns the builds for a new or rebuilt VM or set. `after` is the state after its plan. A VM needs no build if it
 * will not run, fits no host, or boots an image.
 */
export function buildsOf(after: ClusterState, planned: Planned): NonNullable<CommitPlan['builds']> {
  const guest = findDeclarable(after, planned);
  if (!isGuest(guest) || guest.power === 'stopped' || bootOf(specOf(guest).source) !== undefined) return [];
  const vms = guest.kind === 'vm' ? [guest] : futureMembers(after, guest, planned);
  return vms.flatMap(({ name, uid, spec, allocation, hardware, assignment }) => {
    const likelyHost = planned.placements.find((one) => one.name === name)?.host ?? '';
    const hostId = assignment?.hostId ?? after.hostByName(likelyHost)?.id;
    const build = { name, guest: { kind: guest.kind, name: guest.name }, uid, spec, allocation };
    return hostId === undefined ? [] : { ...build, hostId, ...(hardware !== undefined && { hardware }) };
  });
}
