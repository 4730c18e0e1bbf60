/**
 * Collects the notes from the plans of a commit, for its follow to store. Nobody watches a follow's applies, so the
 * notes would otherwise be lost.
 */
import type { Declaration, Planned } from '../api/collection-routes.ts';
import { firstFew } from '../base/first-few.ts';
import { findDeclarable } from '../machine/collection/members.ts';
import { hasDrift, isGuest, rolledBackBuild } from '../machine/follow/guests.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { clip } from '../machine/state/transaction.ts';
import { volumeSpecs } from '../machine/volume/volumes.ts';
import { isHarm } from '../model/consent.ts';
import {
  FOLLOW_NOTES_MAX,
  FOLLOW_TEXT_MAX,
  type Follow,
  type FollowNote,
  type FollowStep,
  isAmong,
} from '../model/follow/follow.ts';
import { levelOf, type NoteCode } from '../model/note.ts';
import { vmVolumes } from '../model/vm/vm.ts';

/**
 * Notes that a follow drops: its steps already show when a change takes effect, and the follow itself makes the change.
 */
const DROPPED_CODES: ReadonlySet<string> = new Set<NoteCode>([
  'NoRestart',
  'AtNextStart',
  'GuestRestarts',
  'GuestSwitches',
  'Followed',
]);
const STARTS_EMPTY: NoteCode = 'VolumeStartsEmpty';
const ROLLBACK_UNDONE: NoteCode = 'RollbackUndone';

/** Returns the notes to store for one object of a plan. `state` is the state before the plan. */
export function notesOf(state: ClusterState, planned: Planned, isRebuilt: boolean): FollowNote[] {
  const { kind, name, notes, noteCodes = [] } = planned;
  const planNotes = notes.map((message, at) => ({ kind, name, code: noteCodes[at] ?? '', message }));
  const guest = findDeclarable(state, planned);
  // The commit undoes a rollback that a user made by hand, rather than one that n3x made after a failure.
  const undoesRollback = isRebuilt && isGuest(guest) && hasDrift(guest) && rolledBackBuild(guest)?.hasFailed === false;
  const message = 'a user has rolled it back, and this commit gives it another build';
  return [
    ...planNotes.filter(({ code }) => !DROPPED_CODES.has(code)),
    ...(undoesRollback ? [{ kind, name, code: ROLLBACK_UNDONE, message }] : []),
  ];
}

/**
 * Warns if a commit looks like a rename: it deletes a VM, and creates another with an empty volume of the same name. A
 * note is enough, because the deletion waits for an approval anyway.
 */
export function renameNotes(
  state: ClusterState,
  follow: Follow,
  steps: readonly FollowStep[],
  objects: readonly Declaration[],
): FollowNote[] {
  const items = steps.flatMap((step) => step.items).filter(({ kind }) => kind === 'vm');
  const deleted = items.flatMap(({ action, name }) => (action === 'delete' ? (state.vm(name) ?? []) : []));
  const created = deleted.length === 0 ? [] : items.filter(({ action }) => action === 'create');
  return objects.flatMap((declared) => {
    if (declared.kind !== 'vm' || !isAmong(created, declared)) return [];
    const emptyVolumes = volumeSpecs(declared.spec).flatMap(({ name, from }) => (from === undefined ? name : []));
    const former = deleted.find((vm) => vmVolumes(vm).some(({ name }) => emptyVolumes.includes(name)));
    if (former === undefined) return [];
    const { kind, name } = declared;
    const remedy = `run \`n3xctl vm rename ${former.name} ${name} --force\` and \`n3xctl follow resume ${follow.name}\``;
    const message = `volume ${firstFew(emptyVolumes, 3)} starts empty, and the data of ${former.name} stays in detached volumes: to rename that VM, do not approve, but ${remedy}`;
    return { kind, name, code: STARTS_EMPTY, message };
  });
}

/** Limits the notes to the number and length that a follow stores, the most serious first. */
export function limitedNotes(notes: readonly FollowNote[]): FollowNote[] {
  const rank = ({ code }: FollowNote) => (isHarm(code) ? 0 : levelOf(code) === 'warning' ? 1 : 2);
  return notes
    .toSorted((a, b) => rank(a) - rank(b))
    .slice(0, FOLLOW_NOTES_MAX)
    .map((one) => ({
      ...one,
      message: clip(one.message, FOLLOW_TEXT_MAX),
      ...(levelOf(one.code) === 'warning' && { isWarning: true as const }),
    }));
}
