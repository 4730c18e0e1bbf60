import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { StaleMark } from '../invocation/context.ts';

/**
 * Finds one object in a list that may be stale. Stale reads of single objects use lists, because only a list reports
 * the index of its state. Throws `N3X_NOT_FOUND`.
 */
export function findStale<T extends { readonly name: string }>(
  kind: string,
  name: string,
  list: StaleMark & { readonly items: readonly T[] },
): { readonly item: T; readonly mark: StaleMark } {
  const item = list.items.find((entry) => entry.name === name);
  if (item === undefined) {
    const staleNote = list.stale ? ` as of index ${list.index}, which may be stale` : '';
    throw new N3xError(ERROR_CODES.notFound, `${kind} ${name} does not exist${staleNote}`);
  }
  return { item, mark: { stale: list.stale, index: list.index } };
}
