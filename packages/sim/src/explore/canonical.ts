/**
 * Serialises Raft's plain data to a canonical string: equal data gives equal strings. Nodes can be renamed while
 * serialising, which reveals mirror images: states that differ only by a permutation of the node ids.
 */
import type { NodeId } from '@n3x/core/raft/types';

/** Maps each node id to a new one. Zero (no node) and the ids that address a node's storage stay unchanged. */
export type Renaming = (id: NodeId) => NodeId;

export const NO_RENAMING: Renaming = (id) => id;

/** Fields that hold a node. */
const NODE_FIELDS = new Set(['id', 'from', 'to', 'vote', 'leader', 'leadTransferee', 'node']);
/** Fields that hold an ascending list of nodes. */
const NODE_LIST_FIELDS = new Set(['voters', 'votersOutgoing', 'learners', 'learnersNext']);

/** The text of `value`. Lists of members (objects with an `id`) are sorted by their new names. */
export function canonical(value: unknown, rename: Renaming): string {
  switch (typeof value) {
    case 'string':
      return JSON.stringify(value);
    case 'number':
    case 'boolean':
      return String(value);
    case 'undefined':
      return '';
    case 'object':
      break;
    default:
      throw new Error(`a ${typeof value} is not plain data`);
  }
  if (value === null) return '-';
  if (value instanceof Uint8Array) return `"${String.fromCharCode(...value)}"`;
  if (Array.isArray(value)) return serialiseList(value, rename);
  return serialiseRecord(value, rename);
}

function serialiseList(values: readonly unknown[], rename: Renaming): string {
  const ordered = values.every(isMember) ? values.toSorted((a, b) => rename(a.id) - rename(b.id)) : values;
  return `[${ordered.map((value) => canonical(value, rename)).join(',')}]`;
}

function isMember(value: unknown): value is { readonly id: NodeId } {
  return typeof value === 'object' && value !== null && 'id' in value && typeof value.id === 'number';
}

function serialiseRecord(value: object, rename: Renaming): string {
  let text = '{';
  // The order of optional fields depends on the code that made the object.
  for (const [name, field] of Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (field === undefined) continue;
    text += `${name}:`;
    if (NODE_FIELDS.has(name) && typeof field === 'number') text += String(rename(field));
    else if (NODE_LIST_FIELDS.has(name) && Array.isArray(field)) text += serialiseNodeIds(field, rename);
    else text += canonical(field, rename);
    text += ' ';
  }
  return `${text}}`;
}

function serialiseNodeIds(ids: readonly unknown[], rename: Renaming): string {
  const renamed = ids.map((id) => (typeof id === 'number' ? rename(id) : 0));
  return `(${renamed.sort((a, b) => a - b).join(' ')})`;
}

/** Every renaming of the nodes 1 to `count` that keeps `fixed`. The first one changes nothing. */
export function renamings(count: number, fixed: ReadonlySet<NodeId>): Renaming[] {
  const free = Array.from({ length: count }, (_, i) => i + 1).filter((id) => !fixed.has(id));
  return permutations(free).map((order) => {
    const names = new Map(free.map((id, at) => [id, order[at] ?? id]));
    return (id) => names.get(id) ?? id;
  });
}

function permutations(ids: readonly NodeId[]): NodeId[][] {
  if (ids.length <= 1) return [[...ids]];
  return ids.flatMap((first) => permutations(ids.filter((id) => id !== first)).map((rest) => [first, ...rest]));
}
