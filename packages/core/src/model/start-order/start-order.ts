/**
 * The start order of VMs, as a graph of names. A VM starts after its predecessors, and stops before them. It is their
 * successor. This file loads no schemas, so that clients can use it.
 */

/** Maximum number of predecessors of one VM. */
export const AFTER_MAX = 16;
/** Default time in seconds for which a VM waits for its predecessors. */
export const AFTER_TIMEOUT_SECONDS = 300;

/** Reason of a VM that waits for its predecessors to get ready. */
export const WAITS_FOR_VM = 'WaitsForVm';

/** The full names of the predecessors in the spec of the VM or set `owner`. They are in its project. */
export function predecessorNames(
  owner: string,
  { after = [] }: { readonly after?: readonly string[] | undefined },
): string[] {
  const prefix = owner.slice(0, owner.indexOf('.') + 1);
  return after.map((name) => prefix + name);
}

/**
 * Returns the shortest chain of predecessors from one of `first` to a name for which `isEnd` holds, by a breadth-first
 * search. Undefined if there is none.
 */
export function chainTo(
  first: readonly string[],
  isEnd: (name: string) => boolean,
  predecessorsOf: (name: string) => readonly string[],
): string[] | undefined {
  // A map is iterated in the order of insertion, including the entries that are added meanwhile.
  const reachedFrom = new Map<string, string | undefined>(first.map((name) => [name, undefined]));
  for (const name of reachedFrom.keys()) {
    if (isEnd(name)) {
      const chain: string[] = [];
      for (let at: string | undefined = name; at !== undefined; at = reachedFrom.get(at)) chain.push(at);
      return chain.reverse();
    }
    for (const next of predecessorsOf(name)) if (!reachedFrom.has(next)) reachedFrom.set(next, name);
  }
  return undefined;
}

/** Says that `name` would have to wait for itself. `chain` leads from its predecessor back to it. */
export function cycleText(name: string, chain: readonly string[]): string {
  const [first = ''] = chain;
  if (chain.length === 1) return `${name} cannot start after itself: remove ${first} from its --after`;
  return `the start order would be a cycle, ${[name, ...chain].join(' after ')}: remove one of these --after`;
}

/** The items with their predecessors first, and otherwise in the given order. Items on a cycle are kept too. */
export function inStartOrder<Item>(items: readonly Item[], predecessorsOf: (item: Item) => readonly Item[]): Item[] {
  const sorted: Item[] = [];
  const unseen = new Set(items);
  for (const item of items) {
    // A depth-first search with `path` as its stack. An item is output once it has no unseen predecessor left.
    const path = unseen.delete(item) ? [item] : [];
    for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
      const next = predecessorsOf(last).find((one) => unseen.delete(one));
      if (next === undefined) sorted.push(...path.splice(-1));
      else path.push(next);
    }
  }
  return sorted;
}

/**
 * A predecessor that was not ready when a VM started. `late`: the time limit had passed. In the other cases, the VM did
 * not wait for it.
 */
export interface Skipped {
  readonly name: string;
  readonly why: 'late' | 'failing' | 'stopped' | 'missing';
}

const SKIP_REASON_TEXTS: Readonly<Record<Skipped['why'], string>> = {
  late: 'was not ready within --after-timeout',
  failing: 'was already failing',
  stopped: 'was stopped',
  missing: 'does not exist',
};

/** Names the predecessors without which a VM has started. */
export function skippedText(skipped: readonly Skipped[]): string {
  return `started without ${skipped.map(({ name, why }) => `${name}, which ${SKIP_REASON_TEXTS[why]}`).join(', and without ')}`;
}
