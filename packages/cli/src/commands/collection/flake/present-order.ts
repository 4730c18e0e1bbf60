/**
 * Preserves the order of an existing object's lists, wherever its options do not prescribe one. Nix sorts a set by its
 * names, but a guest's device names and MACs depend on the order of its volumes and interfaces.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { type InterfacePairs, pairInterfaces } from '@n3x/core/model/network/interface-pairs';
import { ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { VM_FLAGS } from '../../../sdk/requests/vm-flags.ts';
import { parseVolume } from '../../../sdk/requests/volume.ts';
import { type Entry, entriesOf } from './entries.ts';
import { entryKindOf, type FlakeOption, isRecord, type Values } from './option-types.ts';

function valueAt(whole: unknown, path: readonly string[]): unknown {
  return path.reduce((part, key) => Reflect.get(Object(part), key), whole);
}

const nameOf = (volume: unknown) => valueAt(volume, ['name']);

/**
 * Returns the position of each item in the stored list `present`. Undefined for a new item. `option` is the name of the
 * option that declares the list.
 */
function positionsOf(option: string, present: readonly unknown[], items: readonly unknown[]): InterfacePairs {
  if (option === 'net' || option === 'networks') return pairInterfaces(present.map(Object), items.map(Object));
  const taken = new Set<number>();
  return items.map((item) => {
    const isSame = (old: unknown) =>
      option === 'volumes' ? nameOf(old) === nameOf(item) : isDeepStrictEqual(old, item);
    const at = present.findIndex((old, position) => !taken.has(position) && isSame(old));
    taken.add(at);
    return at < 0 ? undefined : at;
  });
}

/** The indexes of the items in their new order. A new item takes the place of one that has gone, or else comes last. */
function arranged(positions: InterfacePairs, presentCount: number): number[] {
  const newItems = [...positions.keys()].filter((at) => positions[at] === undefined);
  const places = Array.from({ length: presentCount }, (_, place) =>
    positions.includes(place) ? positions.indexOf(place) : newItems.shift(),
  );
  return [...places.filter((at) => at !== undefined), ...newItems];
}

/**
 * Returns the `order` that the options give each item. It is undefined for the volume of the option `disk`, and for the
 * volumes that n3x adds itself.
 */
function ordersOf(option: string, entries: readonly Entry[], items: readonly unknown[]): (number | undefined)[] {
  if (option !== 'volumes') return entries.map(({ order }) => order);
  return items.map((item) => entries.find(({ text }) => parseVolume(text).name === nameOf(item))?.order);
}

/**
 * Reorders the lists of `object` in place. `values` are the options that declared it, and `before` is the object as the
 * cluster has it.
 */
export function keepPresentOrder(
  options: readonly FlakeOption[],
  values: Values,
  object: Declaration,
  before: Declaration | undefined,
): void {
  const specField = object.kind === 'vmset' ? 'template' : 'spec';
  for (const option of options) {
    const { name, flag } = option;
    const kind = entryKindOf(option);
    // The only option with entries that is no flag of a VM is a network's `allow`, whose list is `rules`.
    const path = [specField, ...(VM_FLAGS.find(({ long }) => long === flag?.long)?.path ?? ['rules'])];
    const items = valueAt(object, path);
    const present = valueAt(before, path);
    if (kind === undefined || !Array.isArray(items) || !Array.isArray(present)) continue;
    // Leave the list alone if `extra` sets it, or if the option is written as a list, which has its own order. Volumes
    // are always arranged.
    if (valueAt(values['extra'], path) !== undefined || (name !== 'volumes' && !isRecord(values[name]))) continue;
    const orders = ordersOf(name, entriesOf(option, kind, values[name] ?? []), items);
    const indexes = arranged(positionsOf(name, present, items), present.length);
    // Items with an `order` are sorted by it among their own positions. The others stay where they are.
    const byOrder = indexes
      .filter((at) => orders[at] !== undefined)
      .sort((a, b) => (orders[a] ?? 0) - (orders[b] ?? 0));
    const sorted = indexes.map((at) => items[orders[at] === undefined ? at : (byOrder.shift() ?? at)]);
    // The firmware tries the disks in order, so the cluster puts a newly added root volume first. Do the same here.
    const isImageBased = name === 'volumes' && valueAt(object, [specField, 'source', 'boot']) !== undefined;
    const isNewRoot = (one: unknown) =>
      Number(isImageBased && nameOf(one) === ROOT_VOLUME && !present.map(nameOf).includes(ROOT_VOLUME));
    items.splice(0, items.length, ...sorted.sort((a, b) => isNewRoot(b) - isNewRoot(a)));
  }
}
