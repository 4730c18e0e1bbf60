/**
 * Plans an apply. It tries every step on a copy of the state, with the rules of the state machine. So a plan shows the
 * changes and refusals that the real command gets.
 */

import type { Declaration, Planned, PlanRequest, PlanView } from '../api/collection-routes.ts';
import { ERROR_CODES, type ErrorBody } from '../base/errors.ts';
import { mapInSteps, type Steps } from '../base/steps.ts';
import { applyItem } from '../machine/collection/collection.ts';
import type { CollectionApply, Item } from '../machine/collection/commands.ts';
import {
  baseOf,
  type Declarable,
  findDeclarable,
  isDeleting,
  membersOf,
  type Reference,
  referenceText,
  settingsDigest,
} from '../machine/collection/members.ts';
import { guarded } from '../machine/deletion/guard.ts';
import { differences } from '../machine/state/difference.ts';
import { recordHash } from '../machine/state/record-hash.ts';
import { ClusterState } from '../machine/state/state.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { no, type Verdict } from '../machine/verdict.ts';
import { DECLARED_KINDS, DECLARED_MAX } from '../model/collection/collection.ts';
import { harmsIn } from '../model/consent.ts';
import { shownSource } from '../model/image/image.ts';
import { type Note, type NoteCode, noteLists } from '../model/note.ts';
import { bootProblem } from '../model/vm/boot-rules.ts';
import { pendingNotes } from '../notes/pending.ts';
import { formerPoolNotes } from '../notes/pool-move.ts';
import { addConsequences, addPlacements, deletionNotes } from './consequences.ts';
import { fullDeclaration, volumeChanges } from './described.ts';
import { declaredOrder } from './start-order.ts';
import { pruneSteps, stepsTowards } from './steps.ts';

/** What the planner needs from its caller. */
export interface PlanContext {
  /** A uid for a new VM or set. */
  uid(): string;
  /** Whether the user may see an object. The plan leaves out the collection's members that the user cannot see. */
  sees(object: Reference): boolean;
  /**
   * Returns an additional reason to refuse a declaration. `N3X_INVALID` means that no change to another object can
   * resolve it.
   */
  refusal(declared: Declaration): ErrorBody | undefined;
}

/** The steps that take the state to the objects in a user's files. */
export interface Plan {
  readonly view: PlanView;
  /** The command that carries the plan out. Never propose it if the view has a refusal. */
  readonly command: CollectionApply;
  /** Whether the command would write anything. */
  readonly writes: boolean;
  /** The state after the plan, without events. */
  readonly after: ClusterState;
}

/** The result of trying one object: `planned` is what the user sees, and `item` is its part of the command. */
interface Outcome {
  readonly planned: Planned;
  readonly item: Item;
  /** The object before the plan. Set only if the object changes. */
  readonly before?: Declarable;
}

/** What an item does. */
type Work = Pick<Item, 'steps' | 'volumes'>;

const NO_WORK: Work = { steps: [] };

/** Builds the outcome for an object. `owns` says whether the object belongs to the collection afterwards. */
function outcome(
  { kind, name }: Reference,
  action: Planned['action'],
  { notes = [], ...facts }: Partial<Pick<Planned, 'fields' | 'drift' | 'errorCode'>> & { notes?: Note[] },
  work = NO_WORK,
  owns = false,
): Outcome {
  const planned = {
    kind,
    name,
    action,
    fields: [],
    drift: false,
    restarts: false,
    ...noteLists(notes),
    placements: [],
    ...facts,
  };
  return { planned, item: { kind, name, ...work, owns } };
}

function notPruned(object: Reference, message: string): Outcome {
  return outcome(object, 'keep', { notes: [{ code: 'NotPruned', message }] });
}

function withoutCredentials(declared: Declaration): Declaration {
  return declared.kind === 'image' ? { ...declared, source: shownSource(declared.source) } : declared;
}

function byKindAndName(a: Reference, b: Reference): number {
  return DECLARED_KINDS.indexOf(a.kind) - DECLARED_KINDS.indexOf(b.kind) || (a.name < b.name ? -1 : 1);
}

/** Returns the fields that keep their old values if a file omits them. */
function retainedFields(old: Declaration): object {
  if (old.kind === 'vm') return { power: old.power, protected: old.protected, volumes: old.volumes };
  return old.kind === 'vmset' ? { power: old.power } : {};
}

function workOf(state: ClusterState, declared: Declaration, steps: Work['steps']): Work {
  const volumes = declared.kind === 'vm' ? volumeChanges(state, declared) : [];
  return volumes.length === 0 ? { steps } : { steps, volumes };
}

/** Whether the declaration is a VM or set whose boot settings cannot work. */
function neverBoots(declared: Declaration): boolean {
  if (declared.kind !== 'vm' && declared.kind !== 'vmset') return false;
  const { source } = declared.kind === 'vm' ? declared.spec : declared.template;
  return source.kind === 'inline' && bootProblem(source) !== undefined;
}

function ownershipText({ collection }: Declarable): string {
  return collection === undefined ? 'was made by hand' : `belongs to collection ${collection.name}`;
}

/** A copy of the state on which the objects of a plan are tried, one after the other. */
class Trial {
  readonly state: ClusterState;
  /** Whether any object tried so far has changed the copy. */
  writes = false;
  readonly #collection: string;
  readonly #context: Omit<PlanContext, 'sees'>;
  /**
   * Number of volumes that the plan has created so far. All items share one log index, so this keeps their uids apart.
   */
  #newVolumes = 0;

  constructor(state: ClusterState, collection: string, context: Omit<PlanContext, 'sees'>) {
    this.#collection = collection;
    this.#context = context;
    this.state = state;
  }

  /**
   * Applies an item to the copy, or returns the error. If `ifChanged` is set, any change is refused with that message.
   */
  #tryItem({ kind, name }: Reference, work: Work, owns: boolean, ifChanged?: string): ErrorBody | undefined {
    const tx = new Transaction(this.state, this.state.index, 0);
    tx.newVolumes = this.#newVolumes;
    const verdict = tx.allOrNothing((): Verdict => {
      const result = guarded(tx, 'user', () => applyItem(tx, this.#collection, { kind, name, ...work, owns }, 0));
      return ifChanged !== undefined && result.ok && result.changed ? no(ERROR_CODES.refused, ifChanged) : result;
    });
    if (!verdict.ok) return verdict.error;
    this.#newVolumes = tx.newVolumes;
    this.writes ||= verdict.changed;
    return undefined;
  }

  /** Tries to create, change or take over one declared object, and returns the outcome. */
  declare(declared: Declaration, take: boolean): Outcome {
    const before = findDeclarable(this.state, declared);
    const isMember = before?.collection?.name === this.#collection;
    // The project `default` exists before anybody has made it.
    const isForeign = before !== undefined && !isMember && before.modifiedIndex > 0;
    const drift = isMember && before.collection?.digest !== settingsDigest(before);
    const refuse = (why: ErrorBody | string, work?: Work, code: NoteCode = 'Refused'): Outcome => {
      const error = typeof why === 'string' ? { code: ERROR_CODES.refused, message: why } : why;
      const old = before && fullDeclaration(before);
      const fields =
        old === undefined ? [] : differences(old, { ...retainedFields(old), ...withoutCredentials(declared) });
      return outcome(
        declared,
        'refuse',
        { fields, drift, errorCode: error.code, notes: [{ code, message: error.message }] },
        work,
      );
    };
    if (before !== undefined && isDeleting(before)) return refuse('it is being deleted: wait until it is gone');
    const contextRefusal = this.#context.refusal(declared);
    if (contextRefusal !== undefined)
      return refuse(
        contextRefusal,
        NO_WORK,
        contextRefusal.code === ERROR_CODES.invalid ? 'InvalidSettings' : 'Refused',
      );
    const steps = stepsTowards(this.state, declared, this.#context.uid);
    if (typeof steps === 'string') return refuse(steps);
    const work = workOf(this.state, declared, steps);
    // Without `take`, an object outside the collection is only checked: it passes if it already matches, and any change
    // is refused.
    const foreignRefusal =
      isForeign && !take ? `it ${ownershipText(before)}: add --take to manage it with these files` : undefined;
    const refusal = this.#tryItem(declared, work, foreignRefusal === undefined, foreignRefusal);
    const after = findDeclarable(this.state, declared);
    if (refusal?.code === ERROR_CODES.invalid && neverBoots(declared)) return refuse(refusal, work, 'InvalidSettings');
    if (refusal !== undefined || after === undefined) return refuse(refusal ?? 'it cannot be created', work);
    if (foreignRefusal !== undefined)
      return outcome(declared, 'none', { notes: [{ code: 'NotInCollection', message: foreignRefusal }] });
    if (before === undefined) return outcome(declared, 'create', {}, work, true);
    const extraNotes: Note[] = isForeign
      ? [{ code: 'TakenOver', message: `it ${ownershipText(before)}, and is taken over` }]
      : [];
    if (after.kind === 'vm' && declared.kind === 'vm') extraNotes.push(...formerPoolNotes(after, declared.spec));
    const fields = differences(fullDeclaration(before), fullDeclaration(after));
    if (fields.length === 0) {
      const notes = [...extraNotes, ...(after.kind === 'vm' ? pendingNotes(this.state, after, after) : [])];
      return outcome(declared, isMember ? 'none' : 'take', { notes }, NO_WORK, true);
    }
    return { ...outcome(declared, 'change', { fields, drift, notes: extraNotes }, work, true), before };
  }

  /**
   * Tries to delete an object. One that cannot be deleted yet is kept, and does not fail the plan. For example, a
   * network must wait until its VMs are gone.
   */
  prune(object: Declarable): Outcome {
    const steps = pruneSteps(this.state, object);
    if (typeof steps === 'string') return notPruned(object, steps);
    const refusal = this.#tryItem(object, { steps }, false);
    if (refusal !== undefined) return notPruned(object, `it cannot be deleted yet: ${refusal.message}`);
    return outcome(object, 'delete', { notes: deletionNotes(object) }, { steps });
  }
}

/** Hashes a request. The hash is equal for all its retries, whatever the order of its objects. */
export function requestDigest(collection: string, { objects, prune, take, remove }: PlanRequest): number {
  const removed = remove && { remove: remove.toSorted(byKindAndName) };
  return recordHash(collection, { objects: objects.toSorted(byKindAndName), prune, take, ...removed });
}

/**
 * Plans the changes that turn the state into the declared objects. It reads `state` immediately, and never changes it.
 */
export function planCollection(
  state: ClusterState,
  name: string,
  request: PlanRequest,
  context: PlanContext,
): Steps<Plan> {
  const { index, limits } = state;
  const records = [...state.objects()].filter(({ kind }) => kind !== 'event' && kind !== 'request');
  return (function* () {
    const copy = new ClusterState(limits);
    for (const record of records) {
      copy.put(record);
      yield;
    }
    return yield* planOn(copy, index, name, request, context);
  })();
}

/** Plans on `state`, a copy that it changes. `index` is the index of the original state. */
function* planOn(
  state: ClusterState,
  index: number,
  name: string,
  request: PlanRequest,
  context: PlanContext,
): Steps<Plan> {
  state.advance(index + 1);
  // `base` hashes the stored objects that the plan relies on.
  const hashes = { request: requestDigest(name, request), base: baseOf(state, name, request.objects) };
  yield;
  const order = declaredOrder(request.objects.toSorted(byKindAndName));
  const refusal = (declared: Declaration) => context.refusal(declared) ?? order.refusal(declared);
  const trial = new Trial(state, name, { uid: () => context.uid(), refusal });
  const declaredNames = new Set(request.objects.map(referenceText));
  const undeclared = membersOf(state, name)
    .filter((one) => !declaredNames.has(referenceText(one)) && context.sees(one))
    .reverse();
  const removed = new Set(request.remove?.map(referenceText));
  const pruned = undeclared.filter((one) => request.prune || removed.has(referenceText(one))).slice(0, DECLARED_MAX);
  const prunedSet = new Set(pruned);
  const remaining = undeclared.filter((one) => !prunedSet.has(one));
  // Delete VMs and sets (the objects with a uid) first, because that frees names, addresses and quotas. Other objects
  // are deleted after the declarations, so that those which the files still use stay.
  const outcomes = yield* mapInSteps(
    pruned.filter((one) => 'uid' in one),
    (one) => trial.prune(one),
  );
  const toRetry: Declaration[] = [];
  for (const declared of order.sorted) {
    const attempt = trial.declare(declared, request.take);
    if (attempt.planned.action === 'refuse') toRetry.push(declared);
    else outcomes.push(attempt);
    yield;
  }
  outcomes.push(
    ...(yield* mapInSteps(
      pruned.filter((one) => !('uid' in one)),
      (one) => trial.prune(one),
    )),
  );
  // Retry the refused objects, because other changes may have unblocked them: a quota can be lowered only after its VMs
  // have shrunk.
  outcomes.push(...(yield* mapInSteps(toRetry, (one) => trial.declare(one, request.take))));
  const remedy = request.prune ? 'apply again to delete it' : '--prune deletes it';
  const kept = remaining.map((one) =>
    notPruned(one, `no file names it: ${'protected' in one ? 'it is protected, so --prune keeps it' : remedy}`),
  );
  const objects = [...outcomes, ...kept].map(({ planned }) => planned).sort(byKindAndName);
  yield* mapInSteps(outcomes, ({ planned, before }) => addConsequences(trial.state, planned, before));
  yield* addPlacements(trial.state, objects);
  const items = outcomes.map(({ item }) => item);
  const actions = objects.map((one) => [one.action, one.restarts, ...harmsIn(one).map(({ code }) => code)]);
  const id = recordHash(state.cluster?.id ?? '', { ...hashes, actions })
    .toString(16)
    .padStart(14, '0');
  return {
    view: { collection: name, id, index, objects },
    command: { type: 'collectionApply', name, ...hashes, items },
    writes: trial.writes,
    after: trial.state,
  };
}
