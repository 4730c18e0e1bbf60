/** Compares plain values (objects, lists and primitives) by content, and lists their differences. */
import { isObjectOrList } from './in-order.ts';

/** One place where two values differ. */
export interface Difference {
  /** Dotted path with list positions as numbers: `source.volumes.0.sizeMib`. */
  readonly path: string;
  /** Null when the value is absent. */
  readonly old: unknown;
  readonly new: unknown;
}

function collectDifferences(path: string, before: unknown, after: unknown, found: Difference[]): void {
  if (Object.is(before, after)) return;
  if (isObjectOrList(before) && isObjectOrList(after) && Array.isArray(before) === Array.isArray(after)) {
    for (const key of [...new Set([...Object.keys(before), ...Object.keys(after)])].sort()) {
      const old = Object.hasOwn(before, key) ? before[key] : undefined;
      const next = Object.hasOwn(after, key) ? after[key] : undefined;
      collectDifferences(path === '' ? key : `${path}.${key}`, old, next, found);
    }
    return;
  }
  found.push({ path, old: before ?? null, new: after ?? null });
}

/** Every place where two plain values differ, sorted by path. An undefined field counts as absent. */
export function differences(before: unknown, after: unknown): Difference[] {
  const found: Difference[] = [];
  collectDifferences('', before, after, found);
  return found;
}

/** Whether two plain values are equal. */
export function same(before: unknown, after: unknown): boolean {
  if (Object.is(before, after)) return true;
  if (!isObjectOrList(before) || !isObjectOrList(after) || Array.isArray(before) !== Array.isArray(after)) return false;
  let definedCount = 0;
  // With a for-in loop, the V8 of Node 24 compiles and discards this function over and over.
  for (const key of Object.keys(before)) {
    const part = before[key];
    if (part === undefined) continue;
    const other = after[key];
    if (!Object.is(part, other) && !(Object.hasOwn(after, key) && same(part, other))) return false;
    definedCount++;
  }
  const keys = Object.keys(after);
  // All defined fields of `before` match, so the values are equal unless `after` has more of them.
  return keys.length === definedCount || keys.filter((key) => after[key] !== undefined).length === definedCount;
}

/** Formats a value for a message, on one line of at most 48 characters. */
export function shown(value: unknown): string {
  const text =
    value === null || value === undefined ? 'none' : typeof value === 'string' ? value : JSON.stringify(value);
  const line = text.replaceAll(/\s+/g, ' ');
  return line.length <= 48 ? line : `${line.slice(0, 45)}...`;
}
