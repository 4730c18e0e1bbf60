/** Detects drift: distinguishes a real change of an object from a different spelling of the same settings. */
import { isRecord } from '../../sdk/client/answers.ts';
import { keysOf, valueAt } from './paths.ts';

/** Whether two values are equal. An empty list or object is like an absent one. */
export function isEquivalent(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if ([a, b].some((one) => one !== undefined && typeof one !== 'object')) return false;
  if ([a, b].some(Array.isArray) && keysOf(a).length !== keysOf(b).length) return false;
  return keysOf(a, b).every((key) => isEquivalent(valueAt(a, [key]), valueAt(b, [key])));
}

/**
 * Returns the value that the user wrote, but with the actual parts wherever `actual` differs from `expected`.
 * `expected` is what the cluster would report if nothing had changed. A plan then shows only the differing parts.
 */
export function withDrift(written: unknown, expected: unknown, actual: unknown): unknown {
  if (isEquivalent(expected, actual)) return written;
  const part = (key: string | number) =>
    withDrift(valueAt(written, [key]), valueAt(expected, [key]), valueAt(actual, [key]));
  const all = [written, expected, actual];
  if (all.every(isRecord)) {
    const entries = keysOf(...all).map((key) => [key, part(key)]);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  }
  const positions = keysOf(actual);
  // Compare lists item by item only if all three have the same length. Otherwise take the whole actual value.
  return all.every((one) => Array.isArray(one) && one.length === positions.length) ? positions.map(part) : actual;
}
