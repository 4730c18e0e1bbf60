/**
 * Reads and writes `killed.json` in a VM's state directory, which records that the last stop had to kill the VM.
 * Earlier versions of n3xd ignore the file.
 */

import { parseJson } from '@n3x/core/base/json';
import { type Killed, killedSchema } from '@n3x/core/model/vm/killed';
import { isFull } from '../../../base/files.ts';
import { discard, unlessRefused } from '../../../base/guarded-files.ts';
import type { Layout } from '../../microvm/layout.ts';

const FILE = 'killed.json';

/** How the last stop killed the VM. Undefined if it did not. */
export async function readKilled(layout: Layout, name: string): Promise<Killed | undefined> {
  // A crash of the host may leave it empty.
  return killedSchema.safeParse(parseJson((await layout.readFile(name, FILE)) ?? '')).data;
}

/** Removes the record. Call this when the stop of a running process begins. */
export async function forgetKilled(layout: Layout, name: string): Promise<void> {
  await discard(layout.path(name, FILE));
}

/**
 * Records a kill. Call this before the signal, so that whoever sees the VM stopped also sees how. `asked` is whether
 * the guest was asked to shut down, and `limitMs` is how long it had for that. With a limit of 0 the kill was
 * requested, and is not recorded.
 */
export async function noteKilled(
  layout: Layout,
  name: string,
  { pid, asked, limitMs }: { readonly pid: number; readonly asked: boolean; readonly limitMs: number },
): Promise<void> {
  if (limitMs === 0) return;
  const killed: Killed = { cause: asked ? 'timeout' : 'unasked', seconds: Math.ceil(limitMs / 1000), pid };
  try {
    await unlessRefused(layout.writeFile(name, FILE, `${JSON.stringify(killed)}\n`));
  } catch (error) {
    // A full disk must not keep a VM from stopping. The journal still has the kill.
    if (!isFull(error)) throw error;
  }
}
