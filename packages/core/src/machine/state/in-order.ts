/**
 * The canonical form of plain values, in memory and as bytes: object keys sorted by code unit, and no undefined fields.
 * So equal values have equal bytes on every host.
 */
import { sortKeys } from './key-order.ts';

/** Whether a value is an object or a list. */
export function isObjectOrList(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

/** Returns a shallow copy. A spread takes five times as long in code that sees objects of many shapes. */
export function copyOf<T extends object>(value: T): { -readonly [Key in keyof T]: T[Key] } {
  return Object.assign({}, value);
}

/**
 * Use this in a for-in loop to read the loop's key from another object. With brackets, the V8 of Node 24 can compile
 * and discard the function over and over.
 */
function readKey(value: Readonly<Record<string, unknown>> | undefined, key: string): unknown {
  return value?.[key];
}

function canonicalList(list: readonly unknown[], before: unknown): readonly unknown[] {
  const beforeList: readonly unknown[] = Array.isArray(before) ? before : [];
  let copy: unknown[] | undefined;
  for (let at = 0; at < list.length; at++) {
    const entry = list[at];
    if (!isObjectOrList(entry)) continue;
    const ordered = canonical(entry, beforeList[at]);
    if (ordered === entry) continue;
    copy ??= [...list];
    copy[at] = ordered;
  }
  return copy ?? list;
}

/**
 * Returns the canonical form of a value, and copies only the parts that need reordering. Parts that it shares with
 * `before` are canonical already.
 */
function canonical(value: Readonly<Record<string, unknown>>, before: unknown): object {
  if (value === before) return value;
  if (Array.isArray(value)) return canonicalList(value, before);
  const beforeObject = isObjectOrList(before) ? before : undefined;
  let previousKey = '';
  // Plain values inherit no enumerable keys, and a for-in loop needs no list of keys.
  for (const key in value) {
    if (key < previousKey || value[key] === undefined) return reordered(value, beforeObject);
    previousKey = key;
  }
  let copy: Record<string, unknown> | undefined;
  for (const key in value) {
    const part = value[key];
    if (!isObjectOrList(part)) continue;
    const ordered = canonical(part, readKey(beforeObject, key));
    if (ordered === part) continue;
    copy ??= copyOf(value);
    copy[key] = ordered;
  }
  return copy ?? value;
}

/** Returns a canonical copy of an object whose own keys are unsorted, or that has undefined fields. */
function reordered(
  value: Readonly<Record<string, unknown>>,
  beforeObject: Readonly<Record<string, unknown>> | undefined,
): object {
  const keys = Object.keys(value);
  sortKeys(keys);
  const copy: Record<string, unknown> = {};
  for (const key of keys) {
    const part = value[key];
    if (part !== undefined) copy[key] = isObjectOrList(part) ? canonical(part, beforeObject?.[key]) : part;
  }
  return copy;
}

/**
 * Returns the value in canonical form, or the value itself if it already is. `before` is the canonical value that it
 * replaces; parts that both share are not checked again. Do not change the argument or the result afterwards.
 */
export function inOrder<T extends object>(value: T, before?: object): T {
  // The order of keys and absent fields do not show in a type, and any object can be read by its keys.
  return canonical(value as Readonly<Record<string, unknown>>, before) as T;
}
