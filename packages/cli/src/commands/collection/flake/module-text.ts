/**
 * `export --nix`: converts declarations back to flake options. The options are then parsed again, and any difference
 * from the declaration goes into the option `extra`, a patch of raw fields. So no field is lost, not even one that has
 * no flag.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { nixName } from '@n3x/core/base/nix-text';
import { SOURCE_ROLES } from '@n3x/core/model/vm/built';
import { withoutDefaults } from '../../../output/without-defaults.ts';
import { UsageError } from '../../../sdk/errors/usage-error.ts';
import { guestSpec } from './collections.ts';
import { declarationOf, draftOf } from './declarations.ts';
import { nixData } from './nix-data.ts';
import { isRecord, type Values } from './option-types.ts';
import { valuesOf } from './option-values.ts';
import type { Group } from './options.ts';

/** Copies a value without its undefined fields. */
function jsonCopy<Value>(value: Value): Value {
  return JSON.parse(JSON.stringify(value));
}

function ignoreUsageError(error: unknown): undefined {
  if (error instanceof UsageError) return undefined;
  throw error;
}

/** The merge patch from one value to another. Undefined if they are equal. */
function patchTo(from: unknown, to: unknown): unknown {
  if (isDeepStrictEqual(from, to)) return undefined;
  if (!isRecord(from) || !isRecord(to)) return to ?? null;
  return Object.fromEntries(Object.keys({ ...to, ...from }).map((key) => [key, patchTo(from[key], to[key])]));
}

function without(values: Values, name: string): Values {
  return Object.fromEntries(Object.entries(values).filter(([key]) => key !== name));
}

/** The options of one object. With `withDefaults`, also those that change nothing. */
async function optionsOf(group: Group, object: Declaration, withDefaults: boolean): Promise<Values> {
  const tryDraft = (values: Values) => draftOf(group, object.name, values).catch(ignoreUsageError);
  const reproducesObject = (draft: Values | undefined, extra: object): boolean => {
    try {
      return draft !== undefined && isDeepStrictEqual(jsonCopy(declarationOf(draft, extra)), object);
    } catch (error) {
      return ignoreUsageError(error) ?? false;
    }
  };
  const all = jsonCopy(valuesOf(group, object));
  const optional = Object.keys(all).filter((name) => !group.options.some((one) => one.name === name && one.required));
  // The API accepts a few values and combinations that the flags refuse. Then try without each optional option in turn,
  // and finally without all of them.
  let values = all;
  let draft = await tryDraft(values);
  for (const leftOut of [...optional.map((name) => [name]), optional]) {
    if (draft !== undefined) break;
    values = leftOut.reduce(without, all);
    draft = await tryDraft(values);
  }
  if (draft === undefined)
    throw new UsageError(`no options describe ${object.kind} ${object.name}: export it without --nix`);
  const base = draft;
  // `extra` is the smallest patch that turns the draft into the object.
  const extra = reproducesObject(base, {})
    ? {}
    : jsonCopy(withoutDefaults(jsonCopy(Object(patchTo(base, object))), (short) => reproducesObject(base, short)));
  // Drop each optional option that makes no difference.
  for (const name of withDefaults ? [] : optional.filter((one) => one in values)) {
    if (reproducesObject(await tryDraft(without(values, name)), extra)) values = without(values, name);
  }
  const source = guestSpec(object)?.source;
  // Write `default` for each source that comes from the cluster. Otherwise the guest would get the flake's input.
  const rolesFromCluster =
    source?.kind === 'inline' && !source.boot ? SOURCE_ROLES.filter((role) => !source[role]) : [];
  return {
    ...values,
    ...Object.fromEntries(rolesFromCluster.map((role) => [role, 'default'])),
    ...(Object.keys(extra).length > 0 && { extra }),
  };
}

/** The options of objects, by their groups and names. Without `withDefaults`, a running VM has no `power`. */
export async function collectionOf(
  groups: readonly Group[],
  objects: readonly Declaration[],
  withDefaults: boolean,
): Promise<Record<string, Record<string, Values>>> {
  const collection: Record<string, Record<string, Values>> = {};
  for (const group of groups) {
    for (const object of objects.filter(({ kind }) => kind === group.kind).map(jsonCopy)) {
      // Without `power`, a later apply does not start a VM that somebody has stopped.
      if (!withDefaults && 'power' in object && object.power === 'running') delete object.power;
      const members = collection[group.name] ?? {};
      members[object.name] = await optionsOf(group, object, withDefaults);
      collection[group.name] = members;
    }
  }
  return collection;
}

/** The module that declares a collection. */
export function moduleText(
  name: string,
  collection: Readonly<Record<string, Readonly<Record<string, Values>>>>,
): string {
  const lines = Object.entries(collection).flatMap(([group, members]) =>
    Object.entries(members).map(
      ([member, values]) => `    ${group}.${nixName(member)} = ${nixData(values, '    ')};\n`,
    ),
  );
  return `{\n  n3x.collections.${nixName(name)} = {\n${lines.join('')}  };\n}\n`;
}
