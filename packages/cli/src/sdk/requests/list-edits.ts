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

/** A list with the flag that replaces it. */
export type EditableList = VmList & { readonly row: VmFlag };

export const EDITABLE_LISTS: readonly EditableList[] = VM_LISTS.map((list) => {
  const row = VM_FLAGS.find(({ long }) => long === `--${list.flag}`);
  assert(row !== undefined, 'each list has a flag');
  return { ...list, row };
});

/** The order of these lists has no meaning, so a spec has them sorted. */
const SORTED = ['secret', 'after'];

function editTexts(flags: object, verb: 'add' | 'remove', { row: { name } }: EditableList): string[] {
  return textsOf(flags, `${verb}${name.charAt(0).toUpperCase()}${name.slice(1)}`);
}

/** The given flags of this kind that describe the guest, as they are written. */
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

/** Without `next`, the field goes. */
function withValue(value: unknown, [field = '', ...rest]: readonly string[], next: unknown): unknown {
  const { [field]: old, ...others } = Object(value);
  const part = rest.length === 0 ? next : withValue(old, rest, next);
  return part === undefined ? others : { ...others, [field]: part };
}

/** Labels are a record, and their items are its entries. */
function itemsOf(list: unknown): unknown[] {
  return Array.isArray(list) ? list : Object.entries(list ?? {});
}

function parsedItems({ row }: EditableList, text: string, base: PathBase): unknown[] {
  const fields: Fields = { spec: {}, source: {}, boot: {}, placement: {}, health: {}, restart: {} };
  row.write?.(fields, [text], base);
  return itemsOf(valueAt({ ...fields.spec, source: fields.source, placement: fields.placement }, row.path));
}

/** Whether an item has everything that `asked` names. So `80` finds the port `8080:80`, and `home` its card with any MAC. */
function matches({ flag }: EditableList, item: unknown, asked: unknown): boolean {
  if (flag === 'ssh-key') return sshKeyIdentity(String(item)) === sshKeyIdentity(String(asked));
  if (typeof asked !== 'object') return item === asked;
  const named = { ...(flag === 'forward' && { protocol: 'tcp' }), ...asked };
  return Object.entries(named).every(([field, value]) => Reflect.get(Object(item), field) === value);
}

/** The positions of the items that a text of `--remove-NAME` means. Throws `UsageError` if there are none. */
function positionsOf(list: EditableList, spec: VmSpec, vm: string, text: string, base: PathBase): number[] {
  const names = list.names(spec);
  const items = itemsOf(valueAt(spec, list.row.path));
  let found = names.flatMap((name, at) => (name === text ? at : []));
  try {
    const asked = found.length > 0 ? [] : parsedItems(list, text, base);
    if (asked.length > 0)
      found = items.flatMap((item, at) => (asked.some((one) => matches(list, item, one)) ? at : []));
  } catch (error) {
    // The text is a wrong name then, and the refusal below lists the right ones.
    if (!(error instanceof UsageError)) throw error;
  }
  if (list.flag === 'net' && found.length > 1) {
    const wayOut = 'name the NICs that stay with --net, each with ,mac= from `n3xctl vm show`';
    throw new UsageError(printable(`--remove-net: ${vm} has ${found.length} NICs on "${text}": ${wayOut}`));
  }
  if (found.length > 0) return found;
  const has = names.length === 0 ? `it has no ${list.noun}` : `its ${list.noun} are ${names.join(', ')}`;
  throw new UsageError(printable(`--remove-${list.flag}: ${vm} has no "${text}": ${has}`));
}

/** A label, a share and a module have one value for each name, so the new one takes the place of the old one. */
function withItem(list: EditableList, items: readonly unknown[], added: unknown): unknown[] {
  if (items.some((item) => matches(list, item, added))) return [...items];
  const nameOf = (item: unknown): unknown => (Array.isArray(item) ? item[0] : valueAt(item, ['name']));
  const at = nameOf(added) === undefined ? -1 : items.findIndex((item) => nameOf(item) === nameOf(added));
  return at < 0 ? [...items, added] : items.with(at, added);
}

/** The items of a text of `--add-NAME`. Throws `UsageError`. */
function itemsToAdd(list: EditableList, text: string, base: PathBase): unknown[] {
  if (text === 'none')
    throw new UsageError(`--add-${list.flag}: "none" adds nothing: --remove-${list.flag} takes an item away`);
  return parsedItems(list, text, base);
}

/** A guest knows its cards by their order and their MACs. So an added card takes the place of a removed one, and its chosen MAC. */
function inPlaceOf(removed: unknown, card: unknown, text: string): unknown {
  return namesMac(text) ? card : withValue(card, ['mac'], valueAt(removed, ['mac']));
}

/** Another given flag that writes the same list. */
function rivalOf({ flag, row }: EditableList, flags: object): string | undefined {
  if (textsOf(flags, row.name).length > 0) return row.long;
  if (flag === 'require' && textsOf(flags, 'zone').length > 0) return '--zone';
  if (flag === 'ssh-key' && Reflect.get(flags, 'ssh') === false) return '--no-ssh';
  if (flag === 'forward' && textsOf(flags, 'net').includes('none')) return '--net none';
  return row.inline && textsOf(flags, 'flake').length > 0 ? '--flake' : undefined;
}

/** Ports need a card that n3x can forward them to. A VM that has cards gets no further one unasked. Throws `UsageError`. */
function withPortCard(spec: unknown, before: VmSpec, vm: string, flags: object): unknown {
  const flag = textsOf(flags, 'addForward').length > 0 ? '--add-forward' : '--forward';
  const isAsked = flag === '--add-forward' || textsOf(flags, 'forward').some((text) => text !== 'none');
  if (!isAsked || before.source.kind !== 'inline' || textsOf(flags, 'flake').length > 0) return spec;
  const path = ['source', 'interfaces'];
  const cards = itemsOf(valueAt(spec, path));
  if (cards.length === 0) return withValue(spec, path, [{ type: 'user' }]);
  const takesPorts = (card: unknown) =>
    valueAt(card, ['type']) === 'user' ||
    (valueAt(card, ['type']) === 'tap' && valueAt(card, ['network']) !== undefined && !valueAt(card, ['routed']));
  // The schema refuses cards that the same command names.
  if (cards.some(takesPorts) || ['net', 'addNet', 'removeNet'].some((name) => textsOf(flags, name).length > 0))
    return spec;
  const more = before.source.hypervisor === 'qemu' ? 'user' : 'NETWORK';
  const all = [...before.source.interfaces.map(interfaceText), more].join(' --net ');
  throw new UsageError(
    printable(
      `${flag}: no network card of ${vm} takes forwarded ports: use the guest's own address, or add a card for them, as with --net ${all}`,
    ),
  );
}

/**
 * `changed` with the items that the flags add and remove. `before` is the spec that it was made from. The result is still to
 * be checked. Throws `UsageError` that names the flag.
 */
export function withListEdits(changed: unknown, before: VmSpec, vm: string, flags: object, base: PathBase): unknown {
  let spec = changed;
  for (const list of EDITABLE_LISTS) {
    const { flag, row } = list;
    const added = editTexts(flags, 'add', list);
    const removed = editTexts(flags, 'remove', list);
    if (added.length + removed.length === 0) continue;
    const rival = rivalOf(list, flags);
    if (rival !== undefined)
      throw new UsageError(`--${added.length > 0 ? 'add' : 'remove'}-${flag} cannot go with ${rival}: leave one out`);
    const gone = removed.flatMap((text) => positionsOf(list, before, vm, text, base));
    const old = valueAt(before, row.path);
    const rest = [...added];
    const kept = itemsOf(old).flatMap((item, at) => {
      if (!gone.includes(at)) return [item];
      const text = flag === 'net' ? rest.shift() : undefined;
      return text === undefined ? [] : itemsToAdd(list, text, base).map((card) => inPlaceOf(item, card, text));
    });
    const items = rest
      .flatMap((text) => itemsToAdd(list, text, base))
      .reduce<unknown[]>((all, item) => withItem(list, all, item), kept);
    const isRecord = old !== undefined && !Array.isArray(old);
    const next = isRecord
      ? Object.fromEntries(items.filter(Array.isArray))
      : SORTED.includes(flag)
        ? items.toSorted()
        : items;
    spec = withValue(spec, row.path, items.length === 0 ? undefined : next);
  }
  return withPortCard(spec, before, vm, flags);
}
