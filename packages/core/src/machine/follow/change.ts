/**
 * Pure functions that update a follow's change. A change is the deployment of one commit that is in progress. Each of
 * its steps applies some objects of one collection.
 */
import {
  type Change,
  type DeployingFollow,
  FOLLOW_TEXT_MAX,
  FOLLOWED_OBJECTS_MAX,
  type Follow,
  type FollowStep,
  nextStepOf,
  type Watched,
} from '../../model/follow/follow.ts';
import { referenceText } from '../collection/members.ts';
import { clip } from '../state/transaction.ts';

/** The follow with some fields of its change replaced. */
export function changed(follow: DeployingFollow, fields: Partial<Change>): DeployingFollow {
  return { ...follow, change: { ...follow.change, ...fields } };
}

/**
 * Returns the follow advanced past its next step, forwards or during a rollback. `undo` holds the steps that would
 * revert a forward step.
 */
export function advancedPastStep(follow: DeployingFollow, undo: readonly FollowStep[] = []): DeployingFollow {
  const { change } = follow;
  if (change.phase === 'stepsBack') return changed(follow, { undo: change.undo.slice(0, -1) });
  // An applied step no longer needs its declarations (`text`).
  const steps = change.steps.map((step, at) =>
    at === change.applied ? { ...step, items: step.items.map(({ text: _, ...item }) => item) } : step,
  );
  return changed(follow, { steps, applied: change.applied + 1, undo: [...change.undo, ...undo] });
}

/** Returns the follow with its next step split into one step per object. Undefined if that step has only one object. */
export function withSplitStep(follow: DeployingFollow): DeployingFollow | undefined {
  const { phase, steps, applied, undo } = follow.change;
  const step = nextStepOf(follow.change);
  if (step === undefined || step.items.length === 1) return undefined;
  const parts = step.items.map((item) => ({ ...step, items: [item] }));
  if (phase === 'stepsBack') return changed(follow, { undo: [...undo.slice(0, -1), ...parts] });
  return changed(follow, { steps: steps.toSpliced(applied, 1, ...parts) });
}

/** Records in the change that something could not be deleted or rolled back. Only the first such message is kept. */
export function withLeftover(follow: DeployingFollow, message: string): DeployingFollow {
  return changed(follow, { leftover: follow.change.leftover ?? { message: clip(message, FOLLOW_TEXT_MAX) } });
}

/** The follow with further guests that its change does not wait for. */
export function withSpared(follow: DeployingFollow, objects: readonly Watched[]): DeployingFollow {
  const guests = objects.flatMap(({ kind, name, isDeleted }) => (isDeleted ? [] : { kind, name }));
  return guests.length === 0 ? follow : changed(follow, { spared: [...(follow.change.spared ?? []), ...guests] });
}

/**
 * Records objects as strays of the change. A stray still has the declaration of a commit that has failed or was
 * replaced.
 */
export function withStrays(
  follow: DeployingFollow,
  objects: readonly Omit<Follow['strays'][number], 'commit'>[],
): DeployingFollow {
  const all = new Map(follow.strays.map((one) => [referenceText(one), one]));
  for (const { kind, name, isStopped } of objects) {
    const key = referenceText({ kind, name });
    all.set(key, { kind, name, commit: follow.change.commit, isStopped: isStopped ?? all.get(key)?.isStopped });
  }
  return { ...follow, strays: [...all.values()].slice(-FOLLOWED_OBJECTS_MAX) };
}
