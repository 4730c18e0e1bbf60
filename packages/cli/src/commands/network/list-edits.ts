/** `--add-dns`, `--remove-dns`, `--add-exclude` and `--remove-exclude` of `network set`. */

import { formatRange, parseRange } from '@n3x/core/model/network/ip';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';

export type ListEditFlags = Partial<Record<`${'add' | 'remove'}${'Dns' | 'Exclude'}`, readonly string[]>>;

/** Normalises an address or a range to the form in which the cluster stores it. */
function normalised(text: string): string {
  const range = parseRange(text);
  return range === undefined ? text : formatRange(range);
}

/**
 * Applies additions and removals to a list. Returns the result as a value for `--dns` or `--exclude`, where `none`
 * means empty. Throws `UsageError` if an item to remove is not in the list.
 */
function editList(
  flag: string,
  current: readonly string[],
  added: readonly string[] = [],
  removed: readonly string[] = [],
) {
  const unknown = removed.find((one) => !current.includes(normalised(one)));
  if (unknown !== undefined)
    throw new UsageError(
      printable(`--remove-${flag}: the network has no "${unknown}": it has ${current.join(', ') || 'none'}`),
    );
  if (added.includes('none'))
    throw new UsageError(`--add-${flag}: "none" adds nothing: --${flag} none empties the list`);
  const items = [
    ...new Set([...current.filter((one) => !removed.map(normalised).includes(one)), ...added.map(normalised)]),
  ];
  return items.length === 0 ? ['none'] : items;
}

/**
 * Translates the `--add-*` and `--remove-*` flags to `--dns` and `--exclude` with complete lists, based on the
 * network's current lists.
 */
export async function resolveListEdits(
  context: Context,
  name: string,
  { addDns, removeDns, addExclude, removeExclude }: ListEditFlags,
): Promise<{ dns?: string[]; exclude?: string[] }> {
  const editsDns = (addDns ?? removeDns) !== undefined;
  const editsExclude = (addExclude ?? removeExclude) !== undefined;
  if (!editsDns && !editsExclude) return {};
  const { spec } = await context.call('getNetwork', { params: { name } });
  const ranges = [...(spec.ipv4?.exclude ?? []), ...(spec.ipv6?.exclude ?? [])];
  return {
    ...(editsDns && { dns: editList('dns', spec.dns ?? [], addDns, removeDns) }),
    ...(editsExclude && { exclude: editList('exclude', ranges, addExclude, removeExclude) }),
  };
}
