/** Dirty bitmaps, which record the writes to a disk, and the NBD server through which n3xd reads them and views. */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { lstat } from '../../base/disk.ts';
import { unlessGone } from '../../base/files.ts';
import { processSocket } from '../qmp/process-arguments.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { unlessRefused } from '../qmp/request.ts';
import { hasFlaw } from '../qmp/versions.ts';
import { withControl } from './guest-pause.ts';
import { NbdClient } from './nbd-client.ts';
import type { RunningGuest } from './running-guests.ts';

/** The socket of QEMU's NBD server, in the directory of the VM. */
const SOCKET = 'views.sock';
/** Time in ms for jobs and exports to end. */
const END_TIMEOUT_MS = 30_000;
/** A bitmap has a bit for each 4 KiB, and larger units where it would take more than 4 MiB. */
export const BITMAP = { unitBytes: 4_096, bitsMax: 2 ** 25 } as const;

type Guest = Pick<RunningGuest, 'name' | 'pid'>;

/** A disk, and the name of a bitmap or a view of it. */
export interface NamedDisk {
  readonly name: string;
  /** The node of the disk, below all filters. */
  readonly node: string;
  readonly bytes: number;
}

export async function waitForEnd(what: string, isOver: () => Promise<boolean>): Promise<void> {
  for (const deadline = performance.now() + END_TIMEOUT_MS; !(await isOver()); await sleep(1)) {
    if (performance.now() > deadline) throw new Error(`${what} did not end in time`);
  }
}

async function exportsOf(control: Qmp, prefix: string): Promise<string[]> {
  return (await control.execute('query-block-exports')).map(({ id }) => id).filter((id) => id.startsWith(prefix));
}

/** Removes the exports whose names begin with `prefix`, and the NBD server with the last one. */
export async function removeExports(control: Qmp, prefix: string): Promise<void> {
  // QEMU refuses for an export that is already ending.
  for (const id of await exportsOf(control, prefix))
    await unlessRefused(control.execute('block-export-del', { id, mode: 'hard' }));
  await waitForEnd('an export', async () => (await exportsOf(control, prefix)).length === 0);
  if ((await exportsOf(control, 'n3x-')).length === 0) await unlessRefused(control.execute('nbd-server-stop'));
}

/** Exports a node under a name that begins with `n3x-`. */
export async function addExport(
  control: Qmp,
  name: string,
  options: { 'node-name': string; writable: boolean; bitmaps?: string[] },
): Promise<void> {
  if ((await exportsOf(control, 'n3x-')).length === 0) {
    // An n3xd that was killed may have left the server.
    await unlessRefused(control.execute('nbd-server-stop'));
    await control.execute('nbd-server-start', { addr: { type: 'unix', data: { path: SOCKET } } });
  }
  await control.execute('block-export-add', { type: 'nbd', id: name, name, ...options });
}

/**
 * Returns an id of a QEMU's current NBD server, from its socket file and without asking QEMU. After all exports have
 * ended, the id differs or is undefined.
 */
export async function nbdServerId(pid: number): Promise<string | undefined> {
  const found = await unlessGone(lstat(processSocket(pid, SOCKET).path));
  return found && `${found.ino}/${found.ctimeMs}`;
}

export function connectToExport({ pid }: Guest, name: string, bitmap?: string): Promise<NbdClient> {
  return NbdClient.open(processSocket(pid, SOCKET), name, bitmap);
}

/** Whether a QEMU can show views and bitmaps. */
export async function supportsViews(control: Qmp): Promise<boolean> {
  if (!(await hasFlaw(control, 'locksIoThreads'))) return true;
  // A storage daemon lacks the command, and n3x gives it no such thread.
  return ((await unlessRefused(control.execute('query-iothreads'))) ?? []).length === 0;
}

/** Waits for the requests in progress. Each transaction begins with that. */
export async function drain(control: Qmp): Promise<void> {
  await control.execute('transaction', { actions: [] });
}

/** Starts a bitmap with each name. */
export async function recordWrites(control: Qmp, disks: readonly NamedDisk[]): Promise<void> {
  const actions = disks.map(({ name, node, bytes }) => {
    const granularity = Math.max(BITMAP.unitBytes, 2 ** Math.ceil(Math.log2(bytes / BITMAP.bitsMax)));
    return { type: 'block-dirty-bitmap-add', data: { node, name, granularity } };
  });
  await control.execute('transaction', { actions });
}

/** The bitmaps that record the writes to a node. */
export async function bitmapsOf(control: Qmp, node: string) {
  const nodes = await control.execute('query-named-block-nodes', { flat: true });
  const all = nodes.find((one) => one['node-name'] === node)?.['dirty-bitmaps'] ?? [];
  return all.flatMap(({ name, recording, ...facts }) => (recording && name ? { name, ...facts } : []));
}

/**
 * Returns the ranges of a disk that the guest has written or discarded since its bitmap was started. Returns undefined
 * when QEMU has no such record. QEMU must {@link supportsViews support views}.
 */
export async function writtenSince(guest: Guest, { name: since, node, bytes }: NamedDisk) {
  // QEMU exports only a bitmap that no longer changes, so export a disabled copy of it. Its name begins like that of
  // the bitmap, so that what a crash leaves is removed with that.
  const name = `${since}.${randomBytes(3).toString('hex')}`;
  const state = await withControl(guest, async (control) => {
    // A write sets its bits at its end.
    await drain(control);
    const bitmap = (await bitmapsOf(control, node)).find((one) => one.name === since);
    if (bitmap === undefined || bitmap.count === 0) return bitmap && 'clean';
    const actions = [
      { type: 'block-dirty-bitmap-add', data: { node, name, granularity: bitmap.granularity, disabled: true } },
      { type: 'block-dirty-bitmap-merge', data: { node, target: name, bitmaps: [since] } },
    ];
    await control.execute('transaction', { actions });
    await addExport(control, name, { 'node-name': node, writable: false, bitmaps: [name] });
    return 'exported';
  });
  if (state !== 'exported') return state && [];
  try {
    await using client = await connectToExport(guest, name, name);
    return await client.dirtyRanges(bytes);
  } finally {
    await withControl(guest, (control) => endRecords(control, name));
  }
}

/** Removes the bitmaps whose names begin with `prefix`, and what {@link writtenSince} has left of their exports. */
export async function endRecords(control: Qmp, prefix: string): Promise<void> {
  await removeExports(control, prefix);
  for (const node of await control.execute('query-named-block-nodes', { flat: true })) {
    for (const { name } of node['dirty-bitmaps'] ?? []) {
      if (name?.startsWith(prefix))
        await control.execute('block-dirty-bitmap-remove', { node: node['node-name'], name });
    }
  }
}
