/** Plans a change for OpenTofu. The planned state is the configuration itself, so an apply can always match it. */

import { isDeepStrictEqual } from 'node:util';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { harmsIn } from '@n3x/core/model/consent';
import { checkNeeds } from './needs.ts';
import { hasNamesake } from './read.ts';
import { type ResourceType, settingsIn, stateKey } from './resource-types.ts';
import { requireAccepted } from './resources/consent.ts';
import { replacementHarms } from './resources/guests.ts';
import { fullName, type Named, showNotes, type Task } from './resources/resource.ts';
import { parseSettings } from './values/check.ts';
import { toTofu } from './values/convert.ts';
import { isEquivalent } from './values/drift.ts';
import { fillUnknowns, isKnown, matchingPaths, type Path, UNKNOWN, type Values, valueAt } from './values/paths.ts';

/** The result of planning one resource. */
export interface Plan {
  /** The state after the apply. Absent for a deletion. */
  readonly planned?: Values;
  /** The attributes that force a replacement. */
  readonly replacing: readonly Path[];
}

/** Returns `config` plus the computed attributes, whose values come from the callback. */
function withComputed({ shape }: ResourceType, config: Values, valueOfKey: (key: string) => unknown): Values {
  const computed = shape.fields.filter(({ use }) => use === 'computed');
  return { ...config, ...Object.fromEntries(computed.map(({ key }) => [key, valueOfKey(key)])) };
}

function differs(path: Path, a: unknown, b: unknown): boolean {
  return !isEquivalent(valueAt(a, path), valueAt(b, path));
}

/** Returns the paths that match `patterns` and at which the configuration differs from the state. */
function editedPaths(patterns: readonly string[], { state }: Task, config: Values): Path[] {
  const paths = patterns.flatMap((pattern) => matchingPaths(pattern.split('.'), state, config));
  return paths.filter((path) => differs(path, state, config));
}

/**
 * Returns the immutable attributes that change, or may change. A different spelling of the same value does not count.
 * `assumed` is the configuration with its unknown values taken from the state.
 */
async function changedImmutablePaths(type: ResourceType, task: Task, config: Values, assumed?: Named): Promise<Path[]> {
  const edited = editedPaths(type.fixed, task, config);
  const actual = edited.length === 0 ? undefined : await type.find(task);
  if (actual === undefined || assumed === undefined) return edited;
  const expected = type.expected(assumed, actual);
  return edited.filter((path) => valueAt(config, path) === UNKNOWN || differs(path, expected, actual));
}

/** Returns the attributes that force a replacement, and warns of the consequences of the change. */
async function replacingPathsOf(type: ResourceType, task: Task, config: Values): Promise<Path[]> {
  const assumed = settingsIn(type, fillUnknowns(config, task.state));
  const paths = await changedImmutablePaths(type, task, config, assumed);
  // The cluster cannot be asked about values that are not known yet, so assume a replacement.
  if (assumed === undefined || !paths.every((path) => isKnown(valueAt(config, path)))) return paths;
  // A new name always means a replacement. For any other change, ask the cluster whether it would accept an update.
  if (paths.length > 0 && fullName(assumed) !== task.id) return paths;
  const preview = (await type.preview?.(task, assumed)) ?? { isRefused: false, notes: [] };
  const { isRefused, notes } = preview;
  if (isRefused && paths.length > 0) {
    task.warn(`${type.kind} ${task.id} is replaced, because an update would be refused: ${notes[0]}`);
    return paths;
  }
  requireAccepted(`${type.kind} ${task.id}`, harmsIn(preview), assumed.accept);
  // A refusal is only a warning at this stage, because other resources of this run may remove its cause.
  showNotes(task, `${type.kind} ${task.id}${isRefused ? ' would be refused now' : ''}`, preview);
  return [];
}

function isGuest({ kind }: ResourceType): boolean {
  return kind === 'vm' || kind === 'vmset';
}

/** Rejects a new VM or set that would start empty beside kept volumes, unless it accepts that. */
async function checkKeptVolumes(type: ResourceType, task: Task, config: Values): Promise<void> {
  const settings = isGuest(type) && isKnown(config) ? settingsIn(type, config) : undefined;
  if (settings === undefined) return;
  const id = fullName(settings);
  // One list serves all new guests, while a preview is a request for each.
  const { items } = await task.cluster.volumes().catch((error: unknown) => {
    if (error instanceof N3xError && error.code === ERROR_CODES.forbidden) return { items: [] };
    throw error;
  });
  if (!items.some(({ vm, formerVm }) => vm === null && formerVm?.startsWith(id))) return;
  requireAccepted(
    `${type.kind} ${id}`,
    harmsIn((await type.preview?.({ ...task, id }, settings)) ?? {}),
    settings.accept,
  );
}

/** Rejects settings that n3xd tolerates in a stored VM or set but refuses in a new one, such as broken user-data. */
async function checkAsNew(type: ResourceType, task: Task, config: Values): Promise<void> {
  if (!isGuest(type)) return;
  const assumed = settingsIn(type, fillUnknowns(config, task.state));
  if (assumed === undefined) return;
  // Preview the settings under an unused name, so that n3xd checks them as those of a new object.
  const renamed = { ...assumed, name: 'tofu-replacement' };
  await type.preview?.({ ...task, id: fullName(renamed), state: {} }, renamed).catch((error: unknown) => {
    if (!(error instanceof N3xError)) throw error;
    // A policy may allow the caller only the real name.
    if (error.code !== ERROR_CODES.forbidden)
      throw new N3xError(error.code, `${task.id} is not replaced: ${error.message}`, { cause: error });
  });
}

/** Rejects unless it is safe to delete the old object of a replacement. */
async function checkReplacement(type: ResourceType, task: Task, config: Values): Promise<void> {
  // tofu passes only the old state to a deletion, so the old `delete_data` would apply.
  if (task.state['deleteData'] === true && config['deleteData'] !== true) {
    const hint = 'apply the change of delete_data alone first, after `tofu untaint` if it is tainted';
    throw new N3xError(ERROR_CODES.refused, `this replacement would still delete the data of ${task.id}: ${hint}`);
  }
  await checkNeeds(type, task, config);
  await checkAsNew(type, task, config);
  await type.checkDelete?.(task);
  if (!isGuest(type)) return;
  const accept = [config['accept']].flat().filter((code) => typeof code === 'string');
  requireAccepted(`${type.kind} ${task.id}`, await replacementHarms(task, config), accept);
}

/**
 * Checks a creation, and also checks it as a replacement if the state has an object of this name. After a taint,
 * `-replace` or `replace_triggered_by`, tofu plans only a creation, but deletes the old object first.
 */
async function checkCreation(type: ResourceType, task: Task, config: Values): Promise<void> {
  type.checkNew?.(config);
  const state = task.cluster.states.get(stateKey(type, config));
  const old = state && { ...task, id: String(state['id']), state };
  const replaces = old !== undefined && (await type.find(old)) !== undefined && !(await hasNamesake(type, old));
  await (replaces ? checkReplacement(type, old, config) : checkKeptVolumes(type, task, config));
}

/**
 * Plans the change from the state to `config`, which is undefined for a deletion. Rejects if the change cannot be made
 * safely.
 */
export async function plan(type: ResourceType, task: Task, config: Values | undefined): Promise<Plan> {
  const { cluster, state } = task;
  if (config !== undefined) parseSettings(type.schema, type.shape, config);
  const clusterId = await cluster.checkedClusterId(state['clusterId']);
  if (config === undefined) {
    await type.checkDelete?.(task);
    return { replacing: [] };
  }
  if (state['id'] === undefined) {
    await checkCreation(type, task, config);
    cluster.coming.add(stateKey(type, config));
    return { planned: { ...withComputed(type, config, () => UNKNOWN), clusterId }, replacing: [] };
  }
  const withOldOutputs = withComputed(type, config, (key) => state[key]);
  if (isDeepStrictEqual(toTofu(type.shape, withOldOutputs), toTofu(type.shape, state)))
    return { planned: withOldOutputs, replacing: [] };
  const replacing = await replacingPathsOf(type, task, config);
  if (replacing.length > 0) await checkReplacement(type, task, config);
  // Some changes make the cluster compute its attributes anew. Those are unknown until the apply.
  const { renewed: causes = [], schemas = {} } = type.outputs ?? {};
  const renewed = causes === true || editedPaths(causes, task, config).length > 0 ? schemas : {};
  return { planned: withComputed(type, config, (key) => (key in renewed ? UNKNOWN : state[key])), replacing };
}
