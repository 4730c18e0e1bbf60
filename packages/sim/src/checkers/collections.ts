/** Checks `n3xctl apply` for collections: an apply does exactly what its plan has shown, or nothing. */
import type { PlanRequest, PlanView } from '@n3x/core/api/collection-routes';
import type { CollectionApply } from '@n3x/core/machine/collection/commands';
import {
  baseOf,
  type Declarable,
  declarables,
  declarationOf,
  referenceText,
} from '@n3x/core/machine/collection/members';
import { differences, same } from '@n3x/core/machine/state/difference';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const APPLY_AS_SHOWN = rule('apply as-shown', {
  summary: 'an apply does exactly what its plan has shown, or nothing',
  broken: 'An object differs from the plan. Look at the entries between the plan and its apply.',
  shows: ['applies'],
});

export const APPLY_HARMLESS = rule('apply harmless', {
  summary: 'an apply keeps volumes, and takes or prunes objects only when asked',
  promise: 'An apply keeps volumes. It takes or prunes objects only when the user asks for that.',
  broken: 'An apply went too far. Look at the collection of the object before the entry.',
  shows: ['applies'],
});

/** Maximum number of plans that are remembered. Requests time out long before so many others are made. */
const PLANS_KEPT = 2_000;

type Objects = ReadonlyMap<string, Declarable>;

/** A plan that a user has seen. `objectsAtPlan` has the objects as they were at that time. */
interface ShownPlan {
  readonly request: PlanRequest;
  readonly view: PlanView;
  readonly objectsAtPlan: Objects;
}

function objectsOf(state: ClusterState): Objects {
  return new Map(declarables(state).map((object) => [referenceText(object), object]));
}

function settingsOf(object: Declarable | undefined): unknown {
  return object && declarationOf(object);
}

/** Identifies the command of a plan, so that the applied command can be matched with the plan that was shown. */
function keyOf({ request, base, items }: CollectionApply): string {
  return [request, base, ...items.map(({ steps }) => steps.length)].join();
}

/** Compares each apply with the plan that its user has seen. */
export class CollectionChecker {
  readonly counts = { applies: 0, outdatedPlans: 0, appliesTakenBack: 0, pruned: 0, volumesApplied: 0 };
  readonly #shown = new Map<string, ShownPlan>();
  /** All objects as they were before the next entry. */
  #before: Objects = new Map();

  /** A user has seen this plan for `state`, and sends its command. */
  planned(request: PlanRequest, plan: { view: PlanView; command: CollectionApply }, state: ClusterState): void {
    this.#shown.delete(keyOf(plan.command));
    this.#shown.set(keyOf(plan.command), { request, view: plan.view, objectsAtPlan: objectsOf(state) });
    const [oldest = ''] = this.#shown.keys();
    if (this.#shown.size > PLANS_KEPT) this.#shown.delete(oldest);
  }

  /**
   * An entry was applied for the first time on any host, and resulted in `state`. Entries before the first plan are
   * skipped, because no objects exist yet.
   */
  applied({ index, proposal: { command }, result }: AppliedProposal, state: ClusterState): void {
    if (this.#shown.size === 0) return;
    const before = this.#before;
    const after = objectsOf(state);
    this.#before = after;
    if (command.type !== 'collectionApply' || result.index !== index) return;
    const shown = this.#shown.get(keyOf(command));
    if (shown === undefined) return;
    if (result.ok) this.counts.applies += 1;
    // `base` is a hash of all that the plan relies on. If it still matches, the apply failed although its plan was up
    // to date.
    else if (baseOf(state, command.name, command.items) === command.base) this.counts.appliesTakenBack += 1;
    else this.counts.outdatedPlans += 1;
    const { request, view, objectsAtPlan } = shown;
    const plan = new Map(result.ok ? view.objects.map((one) => [referenceText(one), one]) : []);
    for (const key of new Set([...before.keys(), ...after.keys(), ...plan.keys()])) {
      const old = before.get(key);
      const next = after.get(key);
      const fail = (rule: string, what: string): never => {
        throw new Violation(rule, `the ${result.ok ? '' : 'refused '}apply at index ${index} ${what}: ${key}`);
      };
      const isMember = old?.collection?.name === view.collection;
      if (result.ok && (plan.has(key) || isMember) && !same(settingsOf(old), settingsOf(objectsAtPlan.get(key)))) {
        fail(APPLY_AS_SHOWN, 'overlooks a change after its plan');
      }
      const change = { old, next, isMember, fail };
      const effect = effectOf(change);
      checkAsShown(change, effect, plan.get(key));
      checkOwnership(change, effect, request);
      this.counts.volumesApplied += checkVolumes(change);
      if (effect !== 'delete') continue;
      this.counts.pruned += 1;
      checkDeletion(change, request, state);
    }
  }
}

/** One object before and after an apply. */
interface Change {
  readonly old: Declarable | undefined;
  readonly next: Declarable | undefined;
  /** Whether it belonged to the applied collection. */
  readonly isMember: boolean;
  readonly fail: (rule: string, what: string) => never;
}

/** The object was created or deleted, or these fields have changed. */
type Effect = 'create' | 'delete' | ReturnType<typeof differences>;

function effectOf({ old, next }: Change): Effect {
  if (old === undefined) return 'create';
  return next === undefined ? 'delete' : differences(settingsOf(old), settingsOf(next));
}

function checkAsShown(
  { old, next, fail }: Change,
  effect: Effect,
  planned: PlanView['objects'][number] | undefined,
): void {
  const { action = 'none', fields = [] } = planned ?? {};
  // The effect must be the planned creation, deletion or changes. The plan must not name an object that exists neither
  // before nor after.
  if (!same(effect, action === 'create' || action === 'delete' ? action : fields) || (old ?? next) === undefined) {
    fail(APPLY_AS_SHOWN, 'does something else than it has shown');
  }
}

function checkOwnership({ old, next, isMember, fail }: Change, effect: Effect, request: PlanRequest): void {
  const isTouched = !same(effect, []) || old?.collection?.name !== next?.collection?.name;
  if (old !== undefined && isTouched && !isMember && !request.take) fail(APPLY_HARMLESS, 'touches a foreign object');
}

/** Checks that a VM keeps all its volumes in the same order. Returns the number of its new volumes. */
function checkVolumes({ old, next, fail }: Change): number {
  if (old?.kind !== 'vm' || next?.kind !== 'vm') return 0;
  const had = vmVolumes(old).map(({ uid }) => uid);
  const has = vmVolumes(next).map(({ uid }) => uid);
  if (!same(had, has.slice(0, had.length))) fail(APPLY_HARMLESS, 'takes a volume away, or moves it');
  return has.length - had.length;
}

function checkDeletion({ old, isMember, fail }: Change, request: PlanRequest, state: ClusterState): void {
  if (!request.prune || !isMember) fail(APPLY_HARMLESS, 'deletes unasked');
  if (old?.kind === 'vm' && state.vm(old.name)?.volumes?.some(({ keep }) => !keep))
    fail(APPLY_HARMLESS, 'deletes data');
}
