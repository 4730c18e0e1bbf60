/**
 * Applies the requests of a follow. A follow requests rollouts and applies like any client, with its API key. The log
 * entry that carries out a request also advances the follow, so each request takes effect once. The request's real
 * effects are checked against the window and the approval.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import {
  type Changing,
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
import { changed, pastStep, withSpared, withStrays } from './change.ts';
import { nextOf } from './next.ts';
import { movedOn } from './progress.ts';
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
  // The new programs may have converted its data.
  const keeps = isRebuilt && before?.kind === 'vmset' && before.onFailure === 'keep';
  return keeps ? `${stays} its onFailure is keep` : undefined;
}

/**
 * Returns the refusal of a step that must not be applied now: an unsafe rollback, several restarts at once, a missing
 * approval or a closed window.
 */
function stepRefusal(
  tx: Transaction,
  follow: Changing,
  step: FollowStep,
  tried: readonly ItemEffects[],
): Verdict | undefined {
  const { approved, phase } = follow.change;
  const isBack = phase === 'stepsBack';
  const [stays] = isBack ? tried.flatMap((one) => whyNoRollback(one) ?? []) : [];
  if (stays !== undefined) return no(ERROR_CODES.refused, stays);
  // A rollback may stop all new guests at once.
  const restarted = tried.filter(({ interrupts, isRebuilt }) => interrupts && (isRebuilt || !isBack));
  if (restarted.length > 1 && step.items.length > 1)
    return no(ERROR_CODES.conflict, 'the step restarts several guests', { waitsFor: 'turns' });
  if (tried.some(({ deletes }) => deletes) && !(step.deletes && approved))
    return no(ERROR_CODES.conflict, 'the step deletes data, and needs an approval', { waitsFor: 'approval' });
  if (isBack || restarted.length === 0 || isWindowOpen(follow, tx.atMs)) return undefined;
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
function watchedOf({ state }: Transaction, { item, changesGuests }: ItemEffects, isBack: boolean): Watched[] {
  const { kind, name } = item;
  if (removes(item)) return [{ kind, name, isDeleted: true }];
  // A set can also fail with a template that needs no build, and then rolls back by itself.
  const isUpdated = changesGuests || item.steps.some(({ type }) => type === 'vmSetUpdate');
  const counts = isBack ? kind === 'vm' || kind === 'vmset' : isUpdated;
  return counts ? [{ kind, name, revision: state.table('vmset').get(name)?.current }] : [];
}

function applyStep(
  tx: Transaction,
  follow: Changing,
  step: FollowStep,
  command: CollectionApply,
  work: () => Verdict,
): Verdict {
  const { state } = tx;
  const tried = command.items.map((item) => ({ item, before: findDeclarable(state, item), ...effectsOf(state, item) }));
  const spared = tried.filter(({ item, before }) => isSpared(state, follow, before, removes(item)));
  const verdict = stepRefusal(tx, follow, step, tried) ?? work();
  if (!verdict.ok) return verdict;
  const items = tried.flatMap((one) => undoOf(tx, one));
  const undo = items.length === 0 ? [] : [{ collection: step.collection, items, interrupts: false, deletes: false }];
  const isBack = follow.change.phase === 'stepsBack';
  const watched = tried.flatMap((one) => (spared.includes(one) ? [] : watchedOf(tx, one, isBack)));
  const unwatched = isBack ? [] : spared.flatMap((one) => watchedOf(tx, one, false));
  const stopped = isBack ? step.items.filter(({ action }) => action === 'create') : [];
  const noted = withStrays(
    withSpared(follow, unwatched),
    stopped.map((one) => ({ ...one, isStopped: true })),
  );
  tx.put(changed(pastStep(noted, undo), { gate: watched.length === 0 ? undefined : { index: tx.index, watched } }));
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
  if (follow?.modifiedIndex !== seen || !isChanging(follow)) return movedOn(name);
  const next = nextOf(tx.state, follow, tx.atMs);
  if (next.type === 'apply' && command.type === 'collectionApply' && command.name === next.step.collection)
    return applyStep(tx, follow, next.step, command, work);
  if (next.type !== 'rollout' || command.type !== 'rolloutCreate' || !command.plan) return movedOn(name);
  const verdict = work();
  if (verdict.ok)
    tx.put(changed(follow, { rollout: { name: String(verdict.values?.['name']), createdIndex: tx.index } }));
  return verdict;
}
