/**
 * Steps of the leader's set controller. Each one is checked against the current state, and refused if it is outdated.
 */

import { ERROR_CODES, type ErrorBody } from '../../base/errors.ts';
import type { Cluster } from '../../model/cluster/cluster.ts';
import {
  isMember,
  memberName,
  memberSpec,
  type TemplateRevision,
  templateRevision,
  type VmSet,
} from '../../model/set/vm-set.ts';
import { type PastRevision, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { hasBackup } from '../backup/record.ts';
import { hasOtherSources } from '../cluster/sources.ts';
import { inForce } from '../in-force.ts';
import type { Entry } from '../kind.ts';
import { isMirroredElsewhere } from '../mirror/take-over.ts';
import { applyAddressDraft } from '../network/address-allocation.ts';
import { newestReplica } from '../snapshot/replicas.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { draftUpdate, putUpdate } from '../vm/update.ts';
import { draftVm } from '../vm/vm.ts';
import type { VmSetCommand } from './commands.ts';
import { isProven, revisionForNew, setProgress, whyNotTouch, whyNotUpdate } from './progress.ts';
import { aboutSet, memberFailed, removeMember } from './set.ts';

function refused(set: VmSet, why: string): Verdict {
  return no(ERROR_CODES.refused, `a step of the set ${set.name} no longer applies: ${why}`, { name: set.name });
}

export function applyVmSetStep(tx: Transaction, command: VmSetCommand<'vmSetStep'>, { cluster }: Entry): Verdict {
  const { name, uid, step } = command;
  const set = tx.state.table('vmset').get(name);
  if (set === undefined || set.uid !== uid) return notFound('vmset', name, 'it was deleted while the step was planned');
  switch (step.type) {
    case 'create':
      return createMember(tx, cluster, set, step.ordinal);
    case 'remove':
      return applyRemoveStep(tx, set, step.ordinal);
    case 'update':
      return updateMember(tx, set, step.ordinal, step.template);
    case 'restart':
      return restartMember(tx, set, step.ordinal);
    case 'settle':
      return settle(tx, set);
    case 'forget':
      return deleteSetRecord(tx, set);
  }
}

/** Creates the member with this number, with its addresses and any detached volumes that it takes over. */
function createMember(tx: Transaction, cluster: Cluster, set: VmSet, ordinal: number): Verdict {
  if (set.deleting || ordinal >= set.replicas) return refused(set, `it has no place ${ordinal}`);
  const name = memberName(set.name, ordinal);
  const revision = revisionForNew(tx.state, set, name);
  if (revision === undefined) return refused(set, `revision ${set.good} is not kept`);
  if (tx.state.vm(name) !== undefined) return refused(set, `there is a VM ${name}`);
  const spec = memberSpec(set.name, revision.template);
  const uid = `${set.uid}.${tx.index}`;
  const draft = draftVm(tx.state, cluster, { name, uid, spec, power: set.power ?? 'running', set: set.name }, tx);
  if (draft.type === 'refused') return draft.verdict;
  // The type `there` means that the VM already exists with this spec.
  if (draft.type === 'there') return unchanged();
  tx.put({ ...cluster, nextVmOrdinal: draft.nextVmOrdinal });
  applyAddressDraft(tx, draft.addresses);
  for (const volume of draft.taken) tx.delete(volume);
  const restarts = set.restarts === undefined ? {} : { restarts: set.restarts };
  tx.put({ ...draft.vm, memberOf: { set: set.name, uid: set.uid, ordinal, template: revision.number, ...restarts } });
  tx.event({ kind: 'vm', name }, 'Created', `created for the set ${set.name}, revision ${revision.number}`);
  return done();
}

/** Deletes a member that is no longer wanted, or that was lost with its data. */
function applyRemoveStep(tx: Transaction, set: VmSet, ordinal: number): Verdict {
  const vm = tx.state.vm(memberName(set.name, ordinal));
  if (!isMember(set, vm)) return unchanged();
  const wanted = ordinal < set.replicas && !set.deleting;
  if (wanted && !isBeyondRescue(tx.state, vm)) return refused(set, `${vm.name} is still needed`);
  return removeMember(tx, vm) ? done() : unchanged();
}

/** Whether a member was lost with its host, and the set may replace it. */
export function isBeyondRescue(state: ClusterState, vm: Vm): boolean {
  if (vm.assignment !== null || vm.status.phase !== 'lost' || vm.deleting) return false;
  return isReplaceable(state, vm);
}

/**
 * Whether an empty VM may take the place of a member whose host is removed. One that is protected, or whose data a user
 * can bring back, waits for that user: its empty successor would serve in its place, and its backups would expire.
 */
export function isReplaceable(state: ClusterState, vm: Vm): boolean {
  if (vm.protected === true || !hasNoOtherCopy(state, vm)) return false;
  if (!inForce(state, 9) || vm.spec.disposable === true) return true;
  return !vmVolumes(vm).some(({ created, keep }) => created && (keep === true || hasBackup(vm)));
}

/** Whether only the host of a VM has its data. */
export function hasNoOtherCopy(state: ClusterState, vm: Vm): boolean {
  // `foundVolumes` is set when the guest has used other volumes than its own. They may be on another host.
  const found = state.hostByName(vm.foundVolumes?.host);
  if (found !== undefined && found.id !== vm.assignment?.hostId) return false;
  return !isMirroredElsewhere(vm) && newestReplica(state, vm) === undefined;
}

/** Updates a member to the revision with the number `template`, if the set can spare it now. */
function updateMember(tx: Transaction, set: VmSet, ordinal: number, template: number): Verdict {
  const revision = templateRevision(set, template);
  if (set.deleting || template !== set.current || revision === undefined)
    return refused(set, 'another revision is wanted');
  const progress = setProgress(tx.state, set);
  const place = progress.places.find((one) => one.ordinal === ordinal);
  const vm = place?.vm;
  if (place === undefined || !isMember(set, vm)) return refused(set, `it has no member ${ordinal}`);
  if (place.updated) return unchanged();
  const why = whyNotUpdate(set, progress, place);
  if (why !== undefined) return refused(set, why);
  const restores = lastReadyBuild(vm, revision);
  const spec = memberSpec(set.name, revision.template);
  const needsRebuild =
    (revision.rebuilds ?? 0) > (vm.revision?.rebuilds ?? 0) || hasOtherSources(tx.state, vm, revision);
  const draft = draftUpdate(tx, vm, restores === undefined ? { spec, rebuild: needsRebuild } : { spec, restores });
  if ('refusal' in draft) {
    const { refusal } = draft;
    // A conflict about an address is permanent too: another member, or another VM, may have the address that the
    // template requests.
    const isPermanent = (error: ErrorBody) =>
      error.code === ERROR_CODES.refused || error.details?.['address'] !== undefined;
    if (refusal.ok || !isPermanent(refusal.error)) return refusal;
    // This member can never have the revision. Treat it like a build that does not get ready.
    memberFailed(tx, { ...vm, memberOf: { ...vm.memberOf, template } }, refusal.error.message);
    return done();
  }
  putUpdate(tx, { ...draft, vm: { ...draft.vm, memberOf: { ...vm.memberOf, template } } });
  tx.event({ kind: 'vm', name: vm.name }, 'UpdateRequested', `the set ${set.name} brings it to revision ${template}`);
  return done();
}

function restartMember(tx: Transaction, set: VmSet, ordinal: number): Verdict {
  const progress = setProgress(tx.state, set);
  const place = progress.places.find((one) => one.ordinal === ordinal);
  const vm = place?.vm;
  if (place === undefined || !isMember(set, vm)) return refused(set, `it has no member ${ordinal}`);
  if (place.restarted || set.restarts === undefined) return unchanged();
  const why = whyNotTouch(set, progress, place);
  if (why !== undefined) return refused(set, why);
  const memberOf = { ...vm.memberOf, restarts: set.restarts };
  // A stopped member is not restarted now. It boots freshly when it is started.
  if (vm.power === 'stopped') {
    tx.put({ ...vm, memberOf });
    return done();
  }
  tx.put({ ...vm, memberOf, restarts: vm.restarts + 1 });
  tx.event({ kind: 'vm', name: vm.name }, 'RestartBySet', `the set ${set.name} restarts it`);
  return done();
}

/** The build with which this member was last ready at this revision. */
function lastReadyBuild(vm: Vm, { number }: TemplateRevision): PastRevision | undefined {
  return vm.revisions?.findLast((past) => past.template === number && past.outcome === 'ready');
}

/**
 * Lowers the set's `span`, the bound of its members' numbers, once the excess members are gone. Marks the current
 * revision as good if all members are ready with it.
 */
function settle(tx: Transaction, set: VmSet): Verdict {
  const progress = setProgress(tx.state, set);
  if (set.deleting || progress.excess.length > 0) return refused(set, 'some members have yet to be deleted');
  const proven = isProven(set, progress);
  const current = templateRevision(set, set.current);
  const completes = proven && current?.outcome === 'pending';
  if (!completes && set.span === set.replicas) return unchanged();
  const revisions = set.revisions.map(
    (one): TemplateRevision => (completes && one.number === set.current ? { ...one, outcome: 'ready' } : one),
  );
  tx.put({ ...set, span: set.replicas, revisions, good: completes ? set.current : set.good });
  if (completes)
    tx.event(aboutSet(set.name), 'Updated', `all ${set.replicas} VMs are ready with revision ${set.current}`);
  return done();
}

/** Deletes the record of a deleted set once its last member is gone. */
function deleteSetRecord(tx: Transaction, set: VmSet): Verdict {
  const { excess } = setProgress(tx.state, set);
  if (!set.deleting || excess.length > 0) return refused(set, 'it is not gone yet');
  tx.delete(set);
  tx.event(aboutSet(set.name), 'Deleted', 'deleted with its VMs');
  return done();
}
