/** Notes for when a repeatable flag has replaced a whole list, although the user may have meant to add to it. */
import { firstFew } from '../base/first-few.ts';
import type { Network } from '../model/network/network.ts';
import { ruleText } from '../model/network/network-rule.ts';
import type { Note } from '../model/note.ts';
import { labelPairs } from '../model/placement/placement.ts';
import type { VmSpec } from '../model/vm/vm.ts';
import { VM_LISTS } from '../model/vm/vm-lists.ts';

/** Maximum number of items that a note names. */
const NAMED_MAX = 4;

/**
 * Formats the items of `before` if a non-empty list has replaced all of them. Otherwise undefined: a user who has
 * repeated an item, or has emptied the list, knows what the flag does.
 */
function lostText(before: readonly string[], after: readonly string[]): string | undefined {
  if (before.length === 0 || after.length === 0 || after.some((one) => before.includes(one))) return undefined;
  return firstFew(before, NAMED_MAX);
}

/** Like {@link lostText}, for labels. A label whose value changes counts as neither repeated nor lost. */
function lostLabels(before: VmSpec['labels'], after: VmSpec['labels']): string | undefined {
  if (lostText(labelPairs(before), labelPairs(after)) === undefined) return undefined;
  const lost = Object.entries(before).filter(([key]) => !Object.hasOwn(after, key));
  return lost.length === 0 ? undefined : firstFew(labelPairs(Object.fromEntries(lost)), NAMED_MAX);
}

/** Returns a note for each list that a change of a VM or set has replaced. */
export function replacedVmLists(name: string, before: VmSpec, after: VmSpec): Note[] {
  return VM_LISTS.flatMap(({ flag, noun, names, dropping }) => {
    // The two lists of labels are compared with their values, and all others by the names of their items.
    const lost =
      flag === 'label'
        ? lostLabels(before.labels, after.labels)
        : flag === 'require'
          ? lostLabels(before.placement.requireLabels, after.placement.requireLabels)
          : lostText(names(before), names(after));
    if (lost === undefined || dropping !== undefined) return [];
    const message = `${name} loses its ${noun} (${lost}): --${flag} replaces the list, while --add-${flag} keeps the others`;
    return { code: 'ListReplaced', message };
  });
}

/** Returns a note for each list that a change of a network has replaced. */
export function replacedNetworkLists({ spec: before }: Network, { name, spec: after }: Network): Note[] {
  const ranges = ({ ipv4, ipv6 }: Network['spec']) => [...(ipv4?.exclude ?? []), ...(ipv6?.exclude ?? [])];
  const rules = ({ rules = [] }: Network['spec']) => rules.map(ruleText);
  const lists = [
    ['name servers', '--add-dns keeps the others', lostText(before.dns ?? [], after.dns ?? [])],
    ['excluded addresses', '--add-exclude keeps the others', lostText(ranges(before), ranges(after))],
    ['rules', '`n3xctl network acl allow` adds one', lostText(rules(before), rules(after))],
  ];
  return lists.flatMap(([noun, wayOut, lost]) =>
    lost === undefined
      ? []
      : {
          code: 'ListReplaced',
          message: `network ${name} loses its ${noun} (${lost}), because a new list replaces them: ${wayOut}`,
        },
  );
}
