/**
 * Carries out a planned change for OpenTofu. Whatever fails, tofu's state keeps every object that is known to exist.
 */
import { assert } from '@n3x/core/base/assert';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { Interrupted } from '../output/error-report.ts';
import { isTransient } from '../wait/poll.ts';
import { actualOf, hasNamesake, namesakeText, outputsOf } from './read.ts';
import { type ResourceType, stateKey } from './resource-types.ts';
import { fullName, type Task } from './resources/resource.ts';
import { parseSettings } from './values/check.ts';
import { fillUnknowns, isKnown, type Values } from './values/paths.ts';

/**
 * Deletes the object, unless it is gone already. If a different object (a namesake) has taken its name, it only warns.
 */
export async function destroy(type: ResourceType, task: Task): Promise<void> {
  await task.cluster.checkedClusterId(task.state['clusterId']);
  task.cluster.states.delete(stateKey(type, task.state));
  task.cluster.clearCacheIfOld();
  if (await hasNamesake(type, task)) return task.warn(namesakeText(type, task));
  await type.checkDelete?.(task);
  try {
    await type.delete(task);
  } catch (error) {
    task.cluster.clearCache();
    const isMissing = error instanceof N3xError && error.code === ERROR_CODES.notFound;
    if (!isMissing || (await actualOf(type, task)) !== undefined) throw error;
  }
}

/**
 * Creates or changes the object. It calls `store` with each new state. tofu keeps the last stored state, even if this
 * function rejects later.
 */
export async function apply(
  type: ResourceType,
  initialTask: Task,
  { config, planned }: Record<'config' | 'planned', Values>,
  store: (state: unknown) => void,
): Promise<void> {
  // The plan has the old values under `ignore_changes`, and only the configuration has the write-only ones.
  const writeOnly = type.shape.fields.filter(({ isWriteOnly }) => isWriteOnly).map(({ key }) => [key, config[key]]);
  const settings = parseSettings(type.schema, type.shape, { ...planned, ...Object.fromEntries(writeOnly) });
  assert(settings !== undefined, 'an apply knows all values');
  await initialTask.cluster.checkedClusterId(planned['clusterId']);
  const isNew = initialTask.state['id'] === undefined;
  const task = isNew ? { ...initialTask, id: fullName(settings) } : initialTask;
  if (!isNew) task.cluster.clearCacheIfOld();
  if (await hasNamesake(type, task))
    throw new N3xError(ERROR_CODES.conflict, `${namesakeText(type, task)}: plan again`);
  const { id = task.id, finish } = await type.write(task, settings, isNew).catch((error) => {
    if (isNew && isTransient(error)) {
      task.warn(`${type.kind} ${task.id} may exist now: the next apply creates it, or says how to import it`);
    }
    throw error;
  });
  const storeOutputs = async (): Promise<void> => {
    if (!isKnown(planned)) store(fillUnknowns(planned, await outputsOf(type, { ...task, id })));
  };
  store(fillUnknowns(planned, { id }));
  await storeOutputs();
  if (finish === undefined) return;
  await finish().catch((error) => {
    // An interrupted wait is only a warning. After an error, tofu would taint the new object and replace it.
    if (!(error instanceof Interrupted)) throw error;
    task.warn(`${error.message}: ${error.hint}`);
  });
  await storeOutputs();
}
