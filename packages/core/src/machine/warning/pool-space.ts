/** Pools that are running out of space. */
import type { Host } from '../../model/host/host.ts';
import { roughSizeMib } from '../../model/quantity.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import type { ClusterState } from '../state/state.ts';
import { unusedText } from '../volume/unused-text.ts';

/** A pool that is short of space. `message` begins with `pool NAME`. */
export interface PoolSpaceProblem {
  readonly topic: string;
  readonly code: WarningCode;
  readonly message: string;
}

/**
 * Yields a problem for each pool of a host that is low on space or full. The two have separate topics, so that a
 * channel notifies again when a low pool becomes full.
 */
export function* poolSpaceProblems(state: ClusterState, { id, facts }: Host): Generator<PoolSpaceProblem> {
  for (const { name, isFull, low } of facts?.pools ?? []) {
    if (!isFull && low === undefined) continue;
    const percent = low && Math.floor(100 - (100 * low.freeMib) / Math.max(1, low.sizeMib));
    const usage = low && `is ${percent} % full, with ${roughSizeMib(low.freeMib)} free of ${roughSizeMib(low.sizeMib)}`;
    const what = [usage, isFull && 'has less free space than its reserve'].filter(Boolean).join(', and ');
    const message = `pool ${name} ${what}${unusedText(state.indexes.unused.in(id, name))}: delete snapshots, or move VMs away`;
    yield isFull
      ? { topic: `room/${name}`, code: 'PoolFull', message }
      : { topic: `low-room/${name}`, code: 'PoolLow', message };
  }
}
