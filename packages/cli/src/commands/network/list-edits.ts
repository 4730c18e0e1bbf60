/** `--add-dns`, `--remove-dns`, `--add-exclude` and `--remove-exclude` of `network set`. */

import { formatRange, parseRange } from '@n3x/core/model/network/ip';
import type { Context } from '../../invocation/context.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';

export type ListEditFlags = Partial<Record<`${'add' | 'remove'}${'Dns' | 'Exclude'}`, readonly string[]>>;

/** An address or a range in the spelling in which it is stored. */
function stored(text: string): string {
  const range = parseRange(text);
  return range === undefined ? text : formatRange(range);
}

/** The value of the flag that replaces the list. Throws `UsageError` for an item that the list lacks. */
function edited(flag: string, has: readonly string[], added: readonly string[] = [], removed: readonly string[] = []) {
  const unknown = removed.find((one) => !has.includes(stored(one)));
  if (unknown !== undefined)
    throw new UsageError(
      printable(`--remove-${flag}: the network has no "${unknown}": it has ${has.join(', ') || 'none'}`),
    );
  if (added.includes('none'))
    throw new UsageError(`--add-${flag}: "none" adds nothing: --${flag} none empties the list`);
  const items = [...new Set([...has.filter((one) => !removed.map(stored).includes(one)), ...added.map(stored)])];
  return items.length === 0 ? ['none'] : items;
}

/** `--dns` and `--exclude` with the whole lists that these flags ask for. */
export async function wholeLists(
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
    ...(editsDns && { dns: edited('dns', spec.dns ?? [], addDns, removeDns) }),
    ...(editsExclude && { exclude: edited('exclude', ranges, addExclude, removeExclude) }),
  };
}
