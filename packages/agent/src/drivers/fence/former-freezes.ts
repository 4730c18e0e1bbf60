/** Finds the freezes that no thaw has ended. The watchdog's link next to a VM is all of them that outlasts a reboot. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FormerFreeze } from '@n3x/core/model/host/witness';
import { lstat, readdir } from '../../base/disk.ts';
import { unlessMissing } from '../../base/files.ts';
import { FROZEN_LINK } from './fence-directory.ts';

/** The disk may hang, and the history is not worth a longer delay of n3xd's start, in ms. */
const SEARCH_MS = 2_000;

async function search(stateDir: string): Promise<FormerFreeze[]> {
  const freezes: FormerFreeze[] = [];
  for (const name of (await unlessMissing(readdir(stateDir))) ?? []) {
    const link = await unlessMissing(lstat(join(stateDir, name, FROZEN_LINK)), 'ENOTDIR');
    // The VMs' user may make such a link too, and the clock may have been wrong.
    if (link?.isSymbolicLink() && link.uid === process.getuid?.() && link.mtimeMs > 0 && link.mtimeMs < Date.now())
      freezes.push({ name, fromMs: Math.round(link.mtimeMs) });
  }
  return freezes;
}

/** Rejects with the system's error, or if the disk does not answer in time. */
export async function formerFreezes(stateDir: string): Promise<FormerFreeze[]> {
  const freezes = await Promise.race([search(stateDir), sleep(SEARCH_MS, undefined, { ref: false })]);
  if (freezes === undefined) throw new Error(`${stateDir} did not answer within ${SEARCH_MS / 1000} s`);
  return freezes;
}
