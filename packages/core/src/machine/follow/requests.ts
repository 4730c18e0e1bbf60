/**
 * Applies the requests of a follow. Like any client, a follow sends requests with its API key: to create a rollout, or
 * to apply a collection. The log entry that carries out a request also advances the follow, so each request takes
 * effect once. The request's real effects are checked against the approval and the window (the time in which guests may
 * restart).
 */
import { ERROR_CODES } from '../../base/errors.ts';
import {
  type DeployingFollow,
  type FollowItem,
  type FollowStep,
  isChanging,
  type Watched,
} from '../../model/follow/follow.ts';
import type { Stamp } from '../../model/user/actor.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import type { CollectionApply, Item } from '../collection/commands.ts';
import { type Effects, effectsOf, removes } from '../collection/effects.ts';
import { type Declarable, declarationOf, findDeclarable } from '../collection/members.ts';
import type { Command } from '../command.ts';
import { isWindowOpen } from '../rollout/followed.ts';
import { inOrder } from '../state/in-order.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, type Verdict } from '../verdict.ts';
import { advancedPastStep, changed, withSpared, withStrays } from './change.ts';
import { nextOf } from './next.ts';
import { outdatedRefusal } from './progress.ts';
import { isSpared } from './sparing.ts';

/** An item of the request, with its effects and its object as it was before. */
interface ItemEffects extends Effects {
  readonly item: Item;
  readonly before: Declarable | undefined;
}

/** Why an object must not be rolled back, or undefined if it may be. */
function whyNoRollback({ item, before, deletes, isRebuilt }: ItemEffects): string | undefined {
  const stays = `${item.kind} ${item.name} stays as it is, because`;
  if (deletes) return `${stays} a rollback would delete data`;
  // A set with `onFailure: keep` is not rolled back, because its new programs may have converted its data.
  const keeps = isRebuilt && before?.kind === 'vmset' && before.onFailure === 'keep';
  return keeps ? `${stays} its onFailure is keep` : undefined;
}

/**
 * Returns the refusal of a step that must not be applied now: an unsafe rollback, several restarts at once, a missing
 * approval or a closed window.
 */
function stepRefusal(
  tx: Transaction,
  follow: DeployingFollow,
  step: FollowStep,
  effects: readonly ItemEffects[],
): Verdict | undefined {
  const { approved, phase } = follow.change;
  const isRollback = phase === 'stepsBack';
  const [stays] = isRollback ? effects.flatMap((one) => whyNoRollback(one) ?? []) : [];
  if (stays !== undefined) return no(ERROR_CODES.refused, stays);
  // A rollback may stop all new guests at once.
  const restarted = effects.filter(({ interrupts, isRebuilt }) => interrupts && (isRebuilt || !isRollback));
  if (restarted.length > 1 && step.items.length > 1)
    return no(ERROR_CODES.conflict, 'the step restarts several guests', { waitsFor: 'turns' });
  if (effects.some(({ deletes }) => deletes) && !(step.deletes && approved))
    return no(ERROR_CODES.conflict, 'the step deletes data, and needs an approval', { waitsFor: 'approval' });
  if (isRollback || restarted.length === 0 || isWindowOpen(follow, tx.atMs)) return undefined;
  return no(ERROR_CODES.conflict, 'the step restarts a guest, and the window is closed', { waitsFor: 'window' });
}

/** The declaration that brings an object back to this state. A VM's volumes keep settings that it does not name. */
function declarationJson(object: Declarable, more: object = {}): string {
  const settings = object.kind === 'vm' ? vmVolumes(object).map(({ name, protection = {} }) => [name, protection]) : [];
  const volumes = settings.length === 0 ? {} : { volumes: Object.fromEntries(settings) };
  return JSON.stringify(inOrder({ ...declarationOf(object), ...volumes, ...more }));
}

/**
 * Returns the items that roll back an applied item. A rollback deletes nothing: it stops a new guest, and leaves other
 * new objects in place.
 */
function undoOf(tx: Transaction, { item, before }: ItemEffects): FollowItem[] {
  const { kind, name } = item;
  const undo = (text: string, action: FollowItem['action']) => [{ kind, name, action, fields: [], text }];
  if (removes(item) || item.steps.length + (item.volumes?.length ?? 0) === 0) return [];
  if (before !== undefined) return undo(declarationJson(before), 'change');
  const created = findDeclarable(tx.state, item);
  const runs = created !== undefined && 'uid' in created && created.power !== 'stopped';
  return runs ? undo(declarationJson(created, { power: 'stopped' }), 'create') : [];
}

/**
 * Returns the item's object if the follow must wait for it after this step. During a rollback that is every guest,
 * because a guest may already be rolling back by itself.
 */
function watchedOf({ state }: Transaction, { item, changesGuests }: ItemEffects, isRollback: boolean): Watched[] {
  const { kind, name } = item;
  if (removes(item)) return [{ kind, name, isDeleted: true }];
  // A set can also fail with a template that needs no build, and then rolls back by itself.
  const isUpdated = changesGuests || item.steps.some(({ type }) => type === 'vmSetUpdate');
  const isWatched = isRollback ? kind === 'vm' || kind === 'vmset' : isUpdated;
  return isWatched ? [{ kind, name, revision: state.table('vmset').get(name)?.current }] : [];
}

/**
 * Applies one step through `work`, records how to undo it, and sets the gate: the objects to wait for before the next
 * step.
 */
function applyStep(
  tx: Transaction,
  follow: DeployingFollow,
  step: FollowStep,
  command: CollectionApply,
  work: () => Verdict,
): Verdict {
  const { state } = tx;
  const effects = command.items.map((item) => ({
    item,
    before: findDeclarable(state, item),
    ...effectsOf(state, item),
  }));
  // Spared guests were already unhealthy or on an unreachable host, so the follow does not wait for them.
  const spared = effects.filter(({ item, before }) => isSpared(state, follow, before, removes(item)));
  const verdict = stepRefusal(tx, follow, step, effects) ?? work();
  if (!verdict.ok) return verdict;
  const items = effects.flatMap((one) => undoOf(tx, one));
  const undo = items.length === 0 ? [] : [{ collection: step.collection, items, interrupts: false, deletes: false }];
  const isRollback = follow.change.phase === 'stepsBack';
  const watched = effects.flatMap((one) => (spared.includes(one) ? [] : watchedOf(tx, one, isRollback)));
  const unwatched = isRollback ? [] : spared.flatMap((one) => watchedOf(tx, one, false));
  // A rollback stops the guests that the commit has created. They remain as strays, with the failed commit's
  // declaration.
  const stopped = isRollback ? step.items.filter(({ action }) => action === 'create') : [];
  const noted = withStrays(
    withSpared(follow, unwatched),
    stopped.map((one) => ({ ...one, isStopped: true })),
  );
  tx.put(
    changed(advancedPastStep(noted, undo), { gate: watched.length === 0 ? undefined : { index: tx.index, watched } }),
  );
  return done();
}

/**
 * Runs `work`, which applies a request of a follow, and advances the follow. Refuses unless this is the request that
 * the follow needs now.
 */
export function applyFollowed(
  tx: Transaction,
  { name, seen }: NonNullable<Stamp['follow']>,
  command: Command,
  work: () => Verdict,
): Verdict {
  const follow = tx.state.table('follow').get(name);
  if (follow?.modifiedIndex !== seen || !isChanging(follow)) return outdatedRefusal(name);
  const next = nextOf(tx.state, follow, tx.atMs);
  if (next.type === 'apply' && command.type === 'collectionApply' && command.name === next.step.collection)
    return applyStep(tx, follow, next.step, command, work);
  if (next.type !== 'rollout' || command.type !== 'rolloutCreate' || !command.plan) return outdatedRefusal(name);
  const verdict = work();
  if (verdict.ok)
    tx.put(changed(follow, { rollout: { name: String(verdict.values?.['name']), createdIndex: tx.index } }));
  return verdict;
}
