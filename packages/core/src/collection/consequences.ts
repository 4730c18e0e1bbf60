/** Adds the consequences of a plan to its objects: notes on guests and their data, restarts, and likely placements. */
import type { Planned } from '../api/collection-routes.ts';
import type { Steps } from '../base/steps.ts';
import { type Declarable, findDeclarable } from '../machine/collection/members.ts';
import { vmSetQuotaExcess } from '../machine/project/quota.ts';
import { waitsForHost } from '../machine/state/indexes.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { draftVm } from '../machine/vm/vm.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { DECLARED_MAX } from '../model/collection/collection.ts';
import type { Note } from '../model/note.ts';
import { isMember, memberName, memberSpec, type VmSet } from '../model/set/vm-set.ts';
import { type Vm, vmPriority } from '../model/vm/vm.ts';
import { addedVolumeNotes } from '../notes/added-volumes.ts';
import { notesOn } from '../notes/notes.ts';
import { effectNotes, specOf } from '../notes/vm-change.ts';
import { placeTogether } from '../scheduler/set-placement.ts';

/** Returns the notes on what pruning this object does. */
export function deletionNotes(object: Declarable): Note[] {
  if (object.kind === 'backuptarget' || object.kind === 'backupschedule')
    return [{ code: 'DataKept', message: 'its backups are kept' }];
  if (object.kind === 'project') return [{ code: 'RolesLost', message: 'users and keys lose their roles in it' }];
  // Only VMs and sets have a uid.
  const hasVolumes = 'uid' in object && volumeSpecs(specOf(object)).length > 0;
  return hasVolumes ? [{ code: 'DataKept', message: 'its volumes are kept' }] : [];
}

/** Adds notes to an object of a plan. */
export function addNotes(planned: Planned, notes: readonly Note[]): void {
  for (const { code, message } of notes) {
    planned.notes.push(message);
    planned.noteCodes?.push(code);
  }
}

/**
 * Returns the notes on how a change affects a guest. Hot-plugging disks restarts nothing: the guest has a new build
 * too, but only for its next start.
 */
function effectsOn(state: ClusterState, before: Vm | VmSet, after: Vm | VmSet): Note[] {
  const revision = after.kind === 'vm' && after.power === 'running' ? after.revision : undefined;
  // A build that is `live` and has the state's index means that this plan hot-plugs disks.
  if (revision?.live === undefined || revision.index !== state.index) return effectNotes(before, after);
  return [{ code: 'NoRestart', message: 'the running guest gets its new disks without a restart' }];
}

/** Adds the notes of a new or changed object. `state` is the state after the plan, whose objects may need each other. */
export function addConsequences(state: ClusterState, planned: Planned, before: Declarable | undefined): void {
  const after = findDeclarable(state, planned);
  if (after === undefined || !['create', 'change'].includes(planned.action)) return;
  const effects = before !== undefined && 'uid' in before && 'uid' in after ? effectsOn(state, before, after) : [];
  planned.restarts = effects.some(({ code }) => code === 'GuestRestarts' || code === 'GuestSwitches');
  const added = before?.kind === 'vm' && after.kind === 'vm' ? addedVolumeNotes(before.spec, after.spec) : [];
  addNotes(planned, [...effects, ...added, ...notesOn(state, before, after)]);
}

/**
 * Returns the members of a set that will need a host, and records in `planned.placements` why others cannot be created.
 * The last parameter is the number of VMs that the plan places before them.
 */
function membersToPlace(state: ClusterState, set: VmSet, planned: Planned, placedBefore: number): Vm[] {
  const { cluster } = state;
  const template = specOf(set);
  if (cluster === undefined || set.power === 'stopped') return [];
  const spec = memberSpec(set.name, template);
  const names = Array.from({ length: set.replicas }, (_, ordinal) => memberName(set.name, ordinal));
  const missing = names.filter((name) => !isMember(set, state.vm(name)));
  const quotaExcess = vmSetQuotaExcess(state, set.name, template, missing.length);
  const drafts = missing.flatMap((name, at): Vm[] => {
    const clusterWithOrdinal = { ...cluster, nextVmOrdinal: cluster.nextVmOrdinal + placedBefore + at };
    const draft = draftVm(
      state,
      clusterWithOrdinal,
      { name, uid: name, spec, power: 'running', set: set.name },
      { index: state.index, atMs: 0 },
    );
    const refusal = draft.type === 'refused' && !draft.verdict.ok ? draft.verdict.error.message : undefined;
    const summary = quotaExcess !== undefined && at >= quotaExcess.allowed ? quotaExcess.message : refusal;
    if (summary !== undefined) planned.placements.push({ name, host: null, summary });
    return summary === undefined && draft.type === 'new' ? [draft.vm] : [];
  });
  return [
    ...names.flatMap((name) => state.vm(name) ?? []).filter((vm) => isMember(set, vm) && waitsForHost(vm)),
    ...drafts,
  ];
}

/**
 * Adds the likely host of each new or changed VM that needs one. It stops after about {@link DECLARED_MAX} VMs. `state`
 * is the state after the plan.
 */
export function* addPlacements(state: ClusterState, plan: readonly Planned[]): Steps<void> {
  let unplaced = 0;
  const waiting: { vm: Vm; planned: Planned }[] = [];
  for (const planned of plan) {
    if (!['create', 'change'].includes(planned.action) || waiting.length + unplaced >= DECLARED_MAX) continue;
    const object = findDeclarable(state, planned);
    if (object?.kind === 'vm' && waitsForHost(object)) waiting.push({ vm: object, planned });
    if (object?.kind !== 'vmset') continue;
    for (const vm of membersToPlace(state, object, planned, waiting.length)) waiting.push({ vm, planned });
    unplaced += planned.placements.length;
    yield;
  }
  waiting.sort((a, b) => vmPriority(b.vm) - vmPriority(a.vm));
  const placed = placeTogether(
    state,
    waiting.map(({ vm }) => vm),
    0,
  );
  for (const [at, { name, choice, summary }] of placed.entries()) {
    waiting[at]?.planned.placements.push({ name, host: choice, summary });
  }
}
