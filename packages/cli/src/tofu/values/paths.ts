/** Values of a configuration, in which any part may be unknown, and the paths to their parts. */
import { isRecord } from '../../sdk/client/answers.ts';

/** A value that is known only after another resource was applied. */
export const UNKNOWN = Symbol('unknown');

/** The attributes of a resource, with the names of the API. */
export type Values = Readonly<Record<string, unknown>>;

/** The keys that lead to a part. */
export type Path = readonly (string | number)[];

/** The part at a path. Every part of an unknown value is unknown. */
export function valueAt(value: unknown, [step, ...rest]: Path): unknown {
  if (step === undefined || value === UNKNOWN) return value;
  const has = typeof value === 'object' && value !== null && Object.hasOwn(value, step);
  return has ? valueAt(Reflect.get(value, step), rest) : undefined;
}

/** The keys and positions that any of these values has. */
export function keysOf(...values: unknown[]): Path {
  const keys = values.flatMap(
    (one): Path => (Array.isArray(one) ? [...one.keys()] : isRecord(one) ? Object.keys(one) : []),
  );
  return [...new Set(keys)];
}

/** Maps `change` over the items of a list or the fields of an object. Returns any other value unchanged. */
export function mapParts(value: unknown, change: (part: unknown, key: string | number) => unknown): unknown {
  if (Array.isArray(value)) return value.map(change);
  if (!isRecord(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, change(part, key)]));
}

/** Whether no part is unknown. */
export function isKnown(value: unknown): boolean {
  return value !== UNKNOWN && keysOf(value).every((key) => isKnown(valueAt(value, [key])));
}

/** Returns `value` with each unknown part replaced by the same part of `before`. */
export function fillUnknowns(value: unknown, before: unknown): unknown {
  return value === UNKNOWN ? before : mapParts(value, (part, key) => fillUnknowns(part, valueAt(before, [key])));
}

/** The paths in two values that fit a pattern, in which `*` is any key. A path ends early at an unknown part. */
export function matchingPaths([step, ...rest]: Path, before: unknown, after: unknown): Path[] {
  if (step === undefined || after === UNKNOWN) return [[]];
  return (step === '*' ? keysOf(before, after) : [step]).flatMap((key) =>
    matchingPaths(rest, valueAt(before, [key]), valueAt(after, [key])).map((path) => [key, ...path]),
  );
}
