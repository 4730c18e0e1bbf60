/** `--add-NAME` and `--remove-NAME` of `vm update`. They change single items of the list that `--NAME` replaces. */
import { assert } from '@n3x/core/base/assert';
import { sshKeyIdentity } from '@n3x/core/model/user/ssh-key';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { VM_LISTS, type VmList } from '@n3x/core/model/vm/vm-lists';
import { UsageError } from '../errors/usage-error.ts';
import { printable } from '../texts/printable.ts';
import type { Fields, VmFlag } from './flag-kinds.ts';
import type { PathBase } from './flake-reference.ts';
import { namesMac } from './network.ts';
import { interfaceText } from './vm-flag-texts.ts';
import { textsOf, VM_FLAGS } from './vm-flags.ts';

/** A list in a VM's spec. `row` is the entry of the flag table for the flag that replaces the whole list. */
export type EditableList = VmList & { readonly row: VmFlag };

export const EDITABLE_LISTS: readonly EditableList[] = VM_LISTS.map((list) => {
  const row = VM_FLAGS.find(({ long }) => long === `--${list.flag}`);
  assert(row !== undefined, 'each list has a flag');
  return { ...list, row };
});

/** The order of these lists has no meaning, so a spec has them sorted. */
const SORTED_LISTS = ['secret', 'after'];

/** Returns the arguments of `--add-NAME` or `--remove-NAME` for one list. */
function editTexts(flags: object, verb: 'add' | 'remove', { row: { name } }: EditableList): string[] {
  return textsOf(flags, `${verb}${name.charAt(0).toUpperCase()}${name.slice(1)}`);
}

/** Returns the names of the given `--add-NAME` and `--remove-NAME` flags that describe the guest. */
export function listEditFlags(flags: object): string[] {
  return EDITABLE_LISTS.filter(({ row }) => row.inline).flatMap((list) =>
    (['add', 'remove'] as const).flatMap((verb) =>
      editTexts(flags, verb, list).length > 0 ? `--${verb}-${list.flag}` : [],
    ),
  );
}

function valueAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce((part, key) => Reflect.get(Object(part), key), value);
}

/** Returns a copy of `value` with `replacement` at the path. If that is undefined, the field is removed. */
function withValue(value: unknown, [field = '', ...rest]: readonly string[], replacement: unknown): unknown {
  const { [field]: old, ...others } = Object(value);
  const part = rest.length === 0 ? replacement : withValue(old, rest, replacement);
  return part === undefined ? others : { ...others, [field]: part };
}

/** Returns the items of a list. Labels are a record, and their items are its entries. */
function itemsOf(list: unknown): unknown[] {
  return Array.isArray(list) ? list : Object.entries(list ?? {});
}

/** Parses one argument with the parser of the list's own flag, and returns the resulting items. */
function parsedItems({ row }: EditableList, text: string, base: PathBase): unknown[] {
  const fields: Fields = { spec: {}, source: {}, boot: {}, placement: {}, health: {}, restart: {} };
  row.write?.(fields, [text], base);
  return itemsOf(valueAt({ ...fields.spec, source: fields.source, placement: fields.placement }, row.path));
}

/**
 * Whether an item has every field that the parsed argument names. For example, `80` matches the port `8080:80`, and
 * `home` matches a NIC on that network with any MAC.
 */
function matches({ flag }: EditableList, item: unknown, pattern: unknown): boolean {
  if (flag === 'ssh-key') return sshKeyIdentity(String(item)) === sshKeyIdentity(String(pattern));
  if (typeof pattern !== 'object') return item === pattern;
  const wantedFields = { ...(flag === 'forward' && { protocol: 'tcp' }), ...pattern };
  return Object.entries(wantedFields).every(([field, value]) => Reflect.get(Object(item), field) === value);
}

/**
 * Returns the indexes of the items that one argument of `--remove-NAME` selects. Throws `UsageError` if there are none.
 */
function positionsOf(list: EditableList, spec: VmSpec, vm: string, text: string, base: PathBase): number[] {
  const names = list.names(spec);
  const items = itemsOf(valueAt(spec, list.row.path));
  // Select by the item's short name first. Otherwise parse the argument and compare its fields.
  let found = names.flatMap((name, at) => (name === text ? at : []));
  try {
    const pattern = found.length > 0 ? [] : parsedItems(list, text, base);
    if (pattern.length > 0)
      found = items.flatMap((item, at) => (pattern.some((one) => matches(list, item, one)) ? at : []));
  } catch (error) {
    // An argument that does not parse counts as an unknown name. The error below lists the valid names.
    if (!(error instanceof UsageError)) throw error;
  }
  if (list.flag === 'net' && found.length > 1) {
    const hint = 'name the NICs that stay with --net, each with ,mac= from `n3xctl vm show`';
    throw new UsageError(printable(`--remove-net: ${vm} has ${found.length} NICs on "${text}": ${hint}`));
  }
  if (found.length > 0) return found;
  const existingText = names.length === 0 ? `it has no ${list.noun}` : `its ${list.noun} are ${names.join(', ')}`;
  throw new UsageError(printable(`--remove-${list.flag}: ${vm} has no "${text}": ${existingText}`));
}

/**
 * Adds an item, unless a matching one exists. Labels, shares and modules are unique by name, so a new one replaces an
 * old one with its name.
 */
function withItem(list: EditableList, items: readonly unknown[], added: unknown): unknown[] {
  if (items.some((item) => matches(list, item, added))) return [...items];
  const nameOf = (item: unknown): unknown => (Array.isArray(item) ? item[0] : valueAt(item, ['name']));
  const at = nameOf(added) === undefined ? -1 : items.findIndex((item) => nameOf(item) === nameOf(added));
  return at < 0 ? [...items, added] : items.with(at, added);
}

/** Parses one argument of `--add-NAME` into items. Throws `UsageError`. */
function itemsToAdd(list: EditableList, text: string, base: PathBase): unknown[] {
  if (text === 'none')
    throw new UsageError(`--add-${list.flag}: "none" adds nothing: --remove-${list.flag} takes an item away`);
  return parsedItems(list, text, base);
}

/**
 * Gives an added NIC the MAC of the removed NIC that it replaces, unless `text` names a MAC. A guest identifies its
 * NICs by their order and their MACs.
 */
function inheritMac(removed: unknown, card: unknown, text: string): unknown {
  return namesMac(text) ? card : withValue(card, ['mac'], valueAt(removed, ['mac']));
}

/** Returns another given flag that writes the same list, if there is one. */
function conflictingFlag({ flag, row }: EditableList, flags: object): string | undefined {
  if (textsOf(flags, row.name).length > 0) return row.long;
  if (flag === 'require' && textsOf(flags, 'zone').length > 0) return '--zone';
  if (flag === 'ssh-key' && Reflect.get(flags, 'ssh') === false) return '--no-ssh';
  if (flag === 'forward' && textsOf(flags, 'net').includes('none')) return '--net none';
  return row.inline && textsOf(flags, 'flake').length > 0 ? '--flake' : undefined;
}

/**
 * Makes sure that forwarded ports have a NIC to go to. A VM without NICs gets a user-mode NIC. If the VM has only
 * unsuitable NICs, this throws `UsageError` instead of adding one unasked.
 */
function withNicForPorts(spec: unknown, before: VmSpec, vm: string, flags: object): unknown {
  const flag = textsOf(flags, 'addForward').length > 0 ? '--add-forward' : '--forward';
  const forwardsPorts = flag === '--add-forward' || textsOf(flags, 'forward').some((text) => text !== 'none');
  if (!forwardsPorts || before.source.kind !== 'inline' || textsOf(flags, 'flake').length > 0) return spec;
  const path = ['source', 'interfaces'];
  const cards = itemsOf(valueAt(spec, path));
  if (cards.length === 0) return withValue(spec, path, [{ type: 'user' }]);
  // Ports can go to a user-mode NIC, or to a tap NIC that is on a network and not routed.
  const takesPorts = (card: unknown) =>
    valueAt(card, ['type']) === 'user' ||
    (valueAt(card, ['type']) === 'tap' && valueAt(card, ['network']) !== undefined && !valueAt(card, ['routed']));
  // If this command also changes the NICs, the schema refuses unsuitable ones later.
  if (cards.some(takesPorts) || ['net', 'addNet', 'removeNet'].some((name) => textsOf(flags, name).length > 0))
    return spec;
  const suggestedNic = before.source.hypervisor === 'qemu' ? 'user' : 'NETWORK';
  const all = [...before.source.interfaces.map(interfaceText), suggestedNic].join(' --net ');
  throw new UsageError(
    printable(
      `${flag}: no network card of ${vm} takes forwarded ports: use the guest's own address, or add a card for them, as with --net ${all}`,
    ),
  );
}

/**
 * Applies the `--add-NAME` and `--remove-NAME` flags to `changed`, which was derived from the spec `before`. The result
 * is not validated yet. Throws `UsageError` that names the flag.
 */
export function withListEdits(changed: unknown, before: VmSpec, vm: string, flags: object, base: PathBase): unknown {
  let spec = changed;
  for (const list of EDITABLE_LISTS) {
    const { flag, row } = list;
    const added = editTexts(flags, 'add', list);
    const removed = editTexts(flags, 'remove', list);
    if (added.length + removed.length === 0) continue;
    const conflict = conflictingFlag(list, flags);
    if (conflict !== undefined)
      throw new UsageError(
        `--${added.length > 0 ? 'add' : 'remove'}-${flag} cannot go with ${conflict}: leave one out`,
      );
    const removedIndexes = removed.flatMap((text) => positionsOf(list, before, vm, text, base));
    const old = valueAt(before, row.path);
    const unplacedTexts = [...added];
    const kept = itemsOf(old).flatMap((item, at) => {
      if (!removedIndexes.includes(at)) return [item];
      // An added NIC takes the position of a removed one.
      const text = flag === 'net' ? unplacedTexts.shift() : undefined;
      return text === undefined ? [] : itemsToAdd(list, text, base).map((card) => inheritMac(item, card, text));
    });
    const items = unplacedTexts
      .flatMap((text) => itemsToAdd(list, text, base))
      .reduce<unknown[]>((all, item) => withItem(list, all, item), kept);
    const isRecord = old !== undefined && !Array.isArray(old);
    const next = isRecord
      ? Object.fromEntries(items.filter(Array.isArray))
      : SORTED_LISTS.includes(flag)
        ? items.toSorted()
        : items;
    spec = withValue(spec, row.path, items.length === 0 ? undefined : next);
  }
  return withNicForPorts(spec, before, vm, flags);
}
