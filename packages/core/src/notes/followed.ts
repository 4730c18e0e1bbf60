/**
 * Notes about manual changes to objects that a follow manages. A follow keeps collections at the newest commit of a Git
 * branch.
 */
import { type Declarable, declarationOf } from '../machine/collection/members.ts';
import { blockedSpec } from '../machine/follow/behind.ts';
import { hasDrift } from '../machine/follow/guests.ts';
import { same } from '../machine/state/difference.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Follow } from '../model/follow/follow.ts';
import type { Note } from '../model/note.ts';
import type { VmSet } from '../model/set/vm-set.ts';
import type { Vm } from '../model/vm/vm.ts';

/** The follow that manages an object. */
export function followOf(state: ClusterState, object: Declarable | undefined): Follow | undefined {
  const name = object?.collection?.name ?? '';
  return [...state.table('follow').all()].find(({ collections }) => collections.includes(name));
}

/** Returns a note on how long a user's rollback of a VM or set lasts, if a follow manages it. */
export function followedRollbackNotes(state: ClusterState, guest: Vm | VmSet): Note[] {
  const follow = followOf(state, guest);
  if (follow === undefined || !hasDrift(guest)) return [];
  // Whether the follow refrains from deploying the spec that the guest was rolled back from.
  const isHeld = blockedSpec(follow, guest) !== undefined;
  const effect = isHeld
    ? `this rollback lasts until a commit changes its build, or until \`n3xctl follow resume ${follow.name}\``
    : 'its next commit undoes this rollback';
  return [
    { code: 'Followed', message: `follow ${follow.name} manages ${guest.name}: ${effect}, so push a fix or a revert` },
  ];
}

/** Returns a note if a follow's next commit will undo a manual change of an object. */
export function followNotes(state: ClusterState, before: Declarable | undefined, after: Declarable): Note[] {
  const follow = followOf(state, before);
  if (follow === undefined || before === undefined || same(declarationOf(before), declarationOf(after))) return [];
  const message = `follow ${follow.name} manages ${after.name}: its next commit undoes this change, unless you push the change too`;
  return [{ code: 'Followed', message }];
}
