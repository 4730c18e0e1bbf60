/**
 * Changes objects as `n3xctl apply` does, in the collection `tofu` of their project. Two concurrent applies of one
 * collection conflict, so the changes that tofu requests at the same time are batched into one.
 */

import type { Declaration, Planned, PlanView } from '@n3x/core/api/collection-routes';
import { assert } from '@n3x/core/base/assert';
import { backoffDelay } from '@n3x/core/base/backoff';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { codesOf, harmsIn, planHarms } from '@n3x/core/model/consent';
import { projectOf, qualifiedName } from '@n3x/core/model/vm/vm-name';
import { pause } from '../../sdk/client/deadline.ts';
import { isTransient } from '../../wait/poll.ts';
import type { Cluster } from './cluster.ts';
import { requireAccepted } from './consent.ts';
import { existsAlready, type Preview, showNotes, type Task } from './resource.ts';

/** Time in ms for which a batch waits for another change. tofu's -parallelism limits the size of a batch. */
const GATHER_MS = 15;
/** Maximum number of plans for one change, while deletions or other runs change the collection too. */
const ATTEMPTS_MAX = 20;
/** The first and the longest back-off in ms between two attempts. */
const RETRY_MS = [20, 1000] as const;

type Declared<Kind> = Extract<Declaration, { kind: Kind }>;

interface Change extends PromiseWithResolvers<PlanView> {
  readonly object: Declaration;
  readonly isNew: boolean;
  readonly accept: readonly string[] | undefined;
}

/** The waiting changes. A cluster has an entry while {@link drain} runs. */
const QUEUES = new WeakMap<Cluster, Change[]>();

/**
 * The request that declares these objects in the collection `tofu`. `take` lets it take over objects that were made by
 * hand or by another collection.
 */
function requestFor(objects: Declaration[]) {
  const name = qualifiedName(projectOf(objects[0]?.name ?? ''), 'tofu');
  return { params: { name }, body: { objects, take: true } };
}

function plannedObject({ objects }: PlanView, { kind, name }: Declaration): Planned {
  const planned = objects.find((one) => one.kind === kind && one.name === name);
  assert(planned !== undefined, 'a plan has each declared object');
  return planned;
}

/** Throws if the plan refuses the object, or if the object exists although it should be new, or the reverse. */
function assertPlannedAsExpected({ kind, name, action, notes, fields, errorCode }: Planned, isNew: boolean): void {
  // A refusal names fields only if the object exists.
  if (isNew && (action === 'refuse' ? fields.length > 0 : action !== 'create')) throw existsAlready(kind, name);
  if (action === 'refuse') throw new N3xError(errorCode ?? ERROR_CODES.refused, `${kind} ${name}: ${notes[0]}`);
  if (!isNew && action === 'create') {
    throw new N3xError(ERROR_CODES.conflict, `${kind} ${name} was deleted after the plan was made: plan again`);
  }
}

/** Plans and applies a batch, and retries after a conflict. */
async function applyAll(cluster: Cluster, changes: readonly Change[], attempt = 1): Promise<PlanView> {
  const { params, body } = requestFor(changes.map(({ object }) => object));
  const plan = await cluster.context.call('planCollection', { params, body });
  for (const { object, isNew, accept } of changes) {
    const planned = plannedObject(plan, object);
    assertPlannedAsExpected(planned, isNew);
    requireAccepted(`${object.kind} ${object.name}`, harmsIn(planned), accept);
  }
  const accept = codesOf(planHarms(plan));
  try {
    const { index } = await cluster.context.call('applyCollection', {
      params,
      body: { ...body, plan: plan.id },
      accept,
    });
    cluster.clearCache();
    return { ...plan, index };
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.conflict || attempt === ATTEMPTS_MAX) throw error;
    await pause(backoffDelay(attempt, RETRY_MS));
    return applyAll(cluster, changes, attempt + 1);
  }
}

/** Applies a batch, and settles the promise of each change. */
async function settle(cluster: Cluster, changes: readonly Change[]): Promise<void> {
  try {
    const plan = await applyAll(cluster, changes);
    for (const { object, resolve } of changes) resolve({ ...plan, objects: [plannedObject(plan, object)] });
  } catch (error) {
    // A refused batch has changed nothing. Its changes are retried one by one, so that only the resource at fault gets
    // the error.
    for (const change of changes) {
      if (changes.length === 1 || isTransient(error)) change.reject(error);
      else await settle(cluster, [change]);
    }
  }
}

/** Applies the queued changes in batches, one per project, until the queue is empty. */
async function drain(cluster: Cluster, queue: Change[]): Promise<void> {
  QUEUES.set(cluster, queue);
  while (queue.length > 0) {
    // Wait until no further change arrives within one pause.
    for (let seen = 0; seen < queue.length; await pause(GATHER_MS)) seen = queue.length;
    const byProject = Map.groupBy(queue.splice(0), ({ object }) => projectOf(object.name));
    for (const changes of byProject.values()) await settle(cluster, changes);
  }
  QUEUES.delete(cluster);
}

/** Creates or changes an object. Returns its part of the plan, with the index of the apply. */
export async function declare(
  task: Task,
  object: Declaration,
  isNew: boolean,
  accept?: readonly string[],
): Promise<PlanView> {
  const { cluster, id } = task;
  const change = { object, isNew, accept, ...Promise.withResolvers<PlanView>() };
  const queue = QUEUES.get(cluster);
  if (queue === undefined) void drain(cluster, [change]);
  else queue.push(change);
  const plan = await change.promise;
  // The notes of an update were already shown during tofu's plan.
  if (isNew) showNotes(task, `${object.kind} ${id}`, plannedObject(plan, object));
  return plan;
}

/** What {@link declare} would do to an existing object. Rejects for settings that can never work. */
export async function preview({ cluster }: Task, object: Declaration): Promise<Preview> {
  const { action, notes, noteCodes, errorCode } = plannedObject(
    await cluster.context.call('planCollection', requestFor([object])),
    object,
  );
  // Neither another resource nor a replacement can mend these, and a replacement would delete the object first.
  if (noteCodes?.includes('InvalidSettings'))
    throw new N3xError(ERROR_CODES.invalid, `${object.kind} ${object.name}: ${notes[0]}`);
  return { isRefused: action === 'refuse', notes, noteCodes: errorCode === undefined ? noteCodes : [errorCode] };
}

function withoutKind<T extends { kind: unknown }>({ kind: _kind, ...settings }: T): Omit<T, 'kind'> {
  return settings;
}

/** The object as `n3xctl export` describes it, without its kind. */
export async function findExported<Kind extends Declaration['kind']>(
  { cluster, id }: Task,
  kind: Kind,
): Promise<Omit<Declared<Kind>, 'kind'> | undefined> {
  // `more` has the kinds other than networks, projects, VMs and sets.
  const { items, more = [] } = await cluster.exported();
  const found = [...items, ...more]
    .filter(({ object }) => object.name === id)
    .map(({ object, settings }): Declaration => ({ ...object, ...settings }))
    .find((object): object is Declared<Kind> => object.kind === kind);
  return found === undefined ? undefined : withoutKind<Declared<Kind>>(found);
}
