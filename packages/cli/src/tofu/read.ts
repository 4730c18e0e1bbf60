/**
 * Refreshes and imports resources. The new state keeps the user's spelling of everything that has not drifted. A
 * namesake is a different object that has since taken the name of the one in the state.
 */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { withKnownValues } from '@n3x/core/base/hidden';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { withoutDefaults } from '../output/without-defaults.ts';
import { type ResourceType, settingsIn } from './resource-types.ts';
import type { Named, Task } from './resources/resource.ts';
import { isEquivalent, withDrift } from './values/drift.ts';
import type { Values } from './values/paths.ts';

/** Whether another object has taken the name since the state was written. */
export async function hasNamesake(type: ResourceType, task: Task): Promise<boolean> {
  const { uid } = task.state;
  return uid !== undefined && ((await type.uid?.(task)) ?? uid) !== uid;
}

/** Says that the provider leaves a namesake alone. */
export function namesakeText({ kind }: ResourceType, { id }: Task): string {
  return `${kind} ${id} is gone, and the one that has its name now stays as it is`;
}

/** The attributes that the cluster decides. */
export async function outputsOf(type: ResourceType, task: Task): Promise<Values> {
  return { id: task.id, uid: await type.uid?.(task), ...(await type.outputs?.read(task)) };
}

/**
 * Reads the object's actual settings. Returns undefined only if it is certainly gone, and rejects if the caller may not
 * see such objects.
 */
export async function actualOf(type: ResourceType, task: Task): Promise<Named | undefined> {
  const actual = await type.find(task);
  if (actual !== undefined) return actual;
  const project = type.kind === 'project' ? task.id : String(task.state['project'] ?? projectOf(task.id));
  await task.cluster.assertMayList(type.kind, project);
  return undefined;
}

/** Returns the settings as a user would write them, without the values that are defaults for a new object. */
function minimalSettings(type: ResourceType, actual: Named): object {
  return withoutDefaults(actual, (short) => {
    const settings = settingsIn(type, short);
    if (settings === undefined) return false;
    const whenNew = { power: 'running', ...settings };
    return isEquivalent(type.expected(settings, whenNew), actual);
  });
}

/** Refreshes a resource, and returns its new state. Undefined if the object is gone. */
export async function read(type: ResourceType, task: Task): Promise<Values | undefined> {
  const { cluster, state } = task;
  const clusterId = await cluster.checkedClusterId(state['clusterId']);
  const actual = await actualOf(type, task);
  if (actual === undefined) return undefined;
  if (await hasNamesake(type, task)) {
    task.warn(namesakeText(type, task));
    return undefined;
  }
  const settings = settingsIn(type, state);
  // Without valid settings in the state, as in an import, start from the actual settings.
  const expected = settings && type.expected(settings, actual);
  // What a key that may only read does not get to see is no drift.
  const values = expected
    ? withDrift(state, expected, withKnownValues(actual, expected))
    : minimalSettings(type, actual);
  const outputs = await outputsOf(type, task);
  return { ...Object(values), clusterId, ...outputs, uid: state['uid'] ?? outputs['uid'] };
}

/** The first state of an existing object. */
export async function importState(type: ResourceType, task: Task): Promise<Values> {
  const state = await read(type, task);
  if (state !== undefined) return state;
  const form = type.kind === 'volume' ? 'its uid, from `n3xctl volume list`' : 'NAME, or PROJECT.NAME within a project';
  throw new N3xError(ERROR_CODES.notFound, `${type.kind} ${task.id} does not exist: the id is ${form}`);
}
