/** Formats the state of a live migration. n3xctl and the web UI use this, so it loads no schemas. */

import { roughSizeMib } from '../quantity.ts';
import type { Move } from './move.ts';

/** Describes what a move is doing now. Undefined for an offline migration that needs no explanation. */
export function liveText({ live, step, whyCold }: Pick<Move, 'live' | 'step' | 'whyCold'>): string | undefined {
  if (live === undefined) return whyCold === undefined ? undefined : `offline, because ${whyCold}`;
  if (live.progress === undefined) return step === 'prepare' ? 'live, its new host gets ready' : 'live, begins to copy';
  const { part, doneMib, totalMib } = live.progress;
  // The total is 0 at first, while QEMU looks for the data in a disk.
  const amounts = totalMib === 0 ? '' : `: ${roughSizeMib(doneMib)} of ${roughSizeMib(totalMib)}`;
  return `live, copies its ${part}${amounts}${live.mibPerSecond ? `, at most ${roughSizeMib(live.mibPerSecond)}/s` : ''}`;
}
