/**
 * Views of a running guest's disks as they were at one moment, and the dirty bitmaps that record all writes since then.
 * docs/internals/decisions/changed-blocks.md has the reasons.
 *
 * A view is a `blockdev-backup` job that copies nothing by itself. Before the guest overwrites a block, the job's
 * filter saves the old data in a file without a name. A `snapshot-access` node joins that file and the disk, and QEMU's
 * NBD server exports it. All of it lives in QEMU, so it outlasts n3xd, and ends with the guest.
 *
 * The image of a snapshot that must last is cloned while the guest writes. The blocks written meanwhile then come from a
 * view. In a QEMU without views, a patch job, which is also a `blockdev-backup`, copies their new data instead.
 */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { lstat } from '../../base/disk.ts';
import { unlessGone } from '../../base/files.ts';
import { processSocket } from '../qmp/process-arguments.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { unlessRefused } from '../qmp/request.ts';
import { withControl } from './guest-pause.ts';
import { NbdClient } from './nbd-client.ts';
import type { RunningGuest } from './running-guests.ts';

/** The names of views begin with this, and so do those of their jobs, nodes, exports and bitmaps. */
const PREFIX = 'n3x-view-';
/** The socket of QEMU's NBD server, in the directory of the VM. */
const SOCKET = 'views.sock';
/** The first major version of QEMU without a lock for each I/O thread. It can serve views safely. */
const SAFE_VIEWS_MAJOR = 9;
/** Time in ms for jobs and exports to end. */
const END_TIMEOUT_MS = 30_000;
/** A bitmap has a bit for each 4 KiB, and larger units where it would take more than 4 MiB. */
const BITMAP = { unitBytes: 4_096, bitsMax: 2 ** 25 } as const;

type Guest = Omit<RunningGuest, 'note'>;

/** One view, and its bitmap. */
export interface DiskView {
  /** From {@link newViewName}. */
  readonly name: string;
  /** The node of the disk, below all filters. */
  readonly node: string;
  readonly bytes: number;
}

/** A name that no view has had. */
export function newViewName(): string {
  return `${PREFIX}${randomBytes(6).toString('hex')}`;
}

/** The bytes that one bit of a bitmap covers, for a disk of this size. */
function granularityOf(bytes: number): number {
  return Math.max(BITMAP.unitBytes, 2 ** Math.ceil(Math.log2(bytes / BITMAP.bitsMax)));
}

async function waitForEnd(what: string, isOver: () => Promise<boolean>): Promise<void> {
  for (const deadline = performance.now() + END_TIMEOUT_MS; !(await isOver()); await sleep(1)) {
    if (performance.now() > deadline) throw new Error(`${what} did not end in time`);
  }
}

async function exportsOf(control: Qmp, prefix: string): Promise<string[]> {
  return (await control.execute('query-block-exports')).map(({ id }) => id).filter((id) => id.startsWith(prefix));
}

async function jobsOf(control: Qmp, prefix: string): Promise<string[]> {
  return (await control.execute('query-block-jobs')).map(({ device }) => device).filter((id) => id.startsWith(prefix));
}

async function removeExports(control: Qmp, prefix: string): Promise<void> {
  // QEMU refuses for an export that is already ending.
  for (const id of await exportsOf(control, prefix))
    await unlessRefused(control.execute('block-export-del', { id, mode: 'hard' }));
  await waitForEnd('an export', async () => (await exportsOf(control, prefix)).length === 0);
}

/** Starts QEMU's NBD server, unless it has exports. */
async function startServer(control: Qmp): Promise<void> {
  if ((await exportsOf(control, '')).length > 0) return;
  // An n3xd that was killed may have left the server.
  await unlessRefused(control.execute('nbd-server-stop'));
  await control.execute('nbd-server-start', { addr: { type: 'unix', data: { path: SOCKET } } });
}

async function stopIdleServer(control: Qmp): Promise<void> {
  if ((await exportsOf(control, '')).length === 0) await unlessRefused(control.execute('nbd-server-stop'));
}

/** The node of the raw drive that `findDisk` has found. Undefined if the drive is of another kind, or shares its file. */
export async function rawNodeOf(control: Qmp, file: string): Promise<string | undefined> {
  const nodes = await control.execute('query-named-block-nodes', { flat: true });
  const [node, other] = nodes.filter((one) => one.drv === 'raw' && one.file === file && !one.ro);
  return other === undefined ? node?.['node-name'] : undefined;
}

/** Lets QEMU open the file for the old data of a view, or the clone that it must patch. It must be as large as the disk. */
export async function addFile(control: Qmp, { name }: DiskView, filename: string): Promise<void> {
  // Prefer direct I/O. QEMU never flushes this file: whoever keeps it syncs it. Nobody syncs a view's old data, so the
  // page cache could lose it unnoticed.
  const add = (direct: boolean) => {
    const options = { driver: 'file', discard: 'unmap', cache: { direct, 'no-flush': true } };
    return control.execute('blockdev-add', { ...options, 'node-name': `${name}-file`, filename });
  };
  if ((await unlessRefused(add(true))) === undefined) await add(false);
}

/**
 * Whether a QEMU supports views. With an I/O thread, an older QEMU aborts when it adds the node, or when a reader
 * disconnects.
 */
export async function supportsViews(control: Qmp): Promise<boolean> {
  const { qemu } = await control.execute('query-version');
  return qemu.major >= SAFE_VIEWS_MAJOR || (await control.execute('query-iothreads')).length === 0;
}

function bitmapAction({ name, node, bytes }: DiskView) {
  return { type: 'block-dirty-bitmap-add', data: { node, name, granularity: granularityOf(bytes) } };
}

/** Starts a bitmap with each name, for {@link startPatches} or {@link writtenSince}. */
export async function recordWrites(control: Qmp, disks: readonly DiskView[]): Promise<void> {
  await control.execute('transaction', { actions: disks.map(bitmapAction) });
}

/**
 * Starts a job for each disk that copies the blocks marked in its bitmap into its file. All jobs copy the data as it is
 * at this instant.
 */
export async function startPatches(control: Qmp, disks: readonly DiskView[]): Promise<void> {
  const actions = disks.map(({ name, node }) => {
    const job = { 'job-id': name, device: node, target: `${name}-file`, 'auto-dismiss': false };
    return { type: 'blockdev-backup', data: { ...job, sync: 'bitmap', bitmap: name, 'bitmap-mode': 'never' } };
  });
  await control.execute('transaction', { actions });
}

/** Whether the jobs of {@link startPatches} have finished. Rejects if one has failed, or was ended. */
export async function arePatched(control: Qmp, disks: readonly DiskView[]): Promise<boolean> {
  const all = await control.execute('query-block-jobs');
  return disks.every(({ name }) => {
    const job = all.find(({ device }) => device === name);
    if (job === undefined || job.error !== undefined) throw new Error(job?.error ?? 'its job was ended');
    return job.status === 'concluded';
  });
}

/** Starts views of the disks as they are at this instant, and their bitmaps. The guest needs no pause. */
export async function startViews(control: Qmp, views: readonly DiskView[]): Promise<void> {
  const { qemu } = await control.execute('query-version');
  // Without this option of QEMU 10.1, a write fails if its old data cannot be saved.
  const onErrorOption = qemu.major * 100 + qemu.minor >= 1001 && { 'on-cbw-error': 'break-snapshot' };
  const actions = views.flatMap((view) => {
    const { name, node } = view;
    const job = { 'job-id': name, device: node, target: `${name}-file`, 'filter-node-name': `${name}-filter` };
    return [{ type: 'blockdev-backup', data: { ...job, sync: 'none', ...onErrorOption } }, bitmapAction(view)];
  });
  await control.execute('transaction', { actions });
  for (const { name } of views) {
    const node = { driver: 'snapshot-access', 'node-name': name, file: `${name}-filter`, 'read-only': true };
    await control.execute('blockdev-add', node);
  }
}

/** Makes started views readable. */
export async function exportViews(control: Qmp, views: readonly DiskView[]): Promise<void> {
  await startServer(control);
  for (const { name } of views)
    await control.execute('block-export-add', { type: 'nbd', id: name, 'node-name': name, name, writable: false });
}

/**
 * Returns an id of a QEMU's current NBD server, from its socket file and without asking QEMU. After all views have
 * ended, the id differs or is undefined.
 */
export async function nbdServerId(pid: number): Promise<string | undefined> {
  const found = await unlessGone(lstat(processSocket(pid, SOCKET).path));
  return found && `${found.ino}/${found.ctimeMs}`;
}

export function connectToView({ pid }: Guest, { name }: DiskView): Promise<NbdClient> {
  return NbdClient.open(processSocket(pid, SOCKET), name);
}

/**
 * Returns the ranges of a disk that the guest has written or discarded since the bitmap `since` was started. Its view
 * may have ended. Returns undefined when QEMU has no such record. QEMU must {@link supportsViews support views}.
 */
export async function writtenSince(guest: Guest, view: DiskView, since: string) {
  const { node, bytes } = view;
  // QEMU exports only a bitmap that no longer changes, so export a disabled copy of it.
  const name = `${view.name}-${randomBytes(3).toString('hex')}`;
  const isKnown = await withControl(guest, async (control) => {
    const nodes = await control.execute('query-named-block-nodes', { flat: true });
    const bitmap = nodes.find((one) => one['node-name'] === node)?.['dirty-bitmaps']?.find((one) => one.name === since);
    if (bitmap?.recording !== true) return false;
    const actions = [
      { type: 'block-dirty-bitmap-add', data: { node, name, granularity: bitmap.granularity, disabled: true } },
      { type: 'block-dirty-bitmap-merge', data: { node, target: name, bitmaps: [since] } },
    ];
    // A transaction first waits for the writes in progress, which set their bits at their end.
    await control.execute('transaction', { actions });
    await startServer(control);
    const exported = { id: name, 'node-name': node, name, writable: false, bitmaps: [name] };
    await control.execute('block-export-add', { type: 'nbd', ...exported });
    return true;
  });
  if (!isKnown) return undefined;
  try {
    await using client = await NbdClient.open(processSocket(guest.pid, SOCKET), name, name);
    return await client.dirtyRanges(bytes);
  } finally {
    await withControl(guest, (control) => endRecords(control, name));
  }
}

/** Removes the bitmaps whose names begin with `prefix`, and what {@link writtenSince} has left of their exports. */
export async function endRecords(control: Qmp, prefix: string): Promise<void> {
  await removeExports(control, prefix);
  await removeBitmaps(control, prefix);
  await stopIdleServer(control);
}

/** Removes the bitmaps of the view with this name, which has ended. */
export async function removeBitmaps(control: Qmp, prefix: string): Promise<void> {
  for (const node of await control.execute('query-named-block-nodes', { flat: true })) {
    for (const { name } of node['dirty-bitmaps'] ?? []) {
      if (name?.startsWith(prefix))
        await control.execute('block-dirty-bitmap-remove', { node: node['node-name'], name });
    }
  }
}

/**
 * Ends the view with this name, even if it is only partly set up, or all views of a guest. Their bitmaps keep
 * recording. QEMU neither resizes nor mirrors a disk that has a view.
 */
export async function endViews(control: Qmp, prefix = PREFIX): Promise<void> {
  const nodes = await control.execute('query-named-block-nodes', { flat: true });
  const own = nodes.filter((node) => node['node-name'].startsWith(prefix));
  if (own.length === 0) return;
  const remove = async (driver: string): Promise<void> => {
    for (const { drv, 'node-name': name } of own) {
      if (drv === driver) await control.execute('blockdev-del', { 'node-name': name });
    }
  };
  await removeExports(control, prefix);
  await remove('snapshot-access');
  for (const id of await jobsOf(control, prefix)) await unlessRefused(control.execute('job-cancel', { id }));
  await waitForEnd('a job', async () => {
    const left = await jobsOf(control, prefix);
    // Only patch jobs need to be dismissed. QEMU refuses while a job runs.
    for (const id of left) await unlessRefused(control.execute('job-dismiss', { id }));
    return left.length === 0;
  });
  await remove('file');
  await stopIdleServer(control);
}

/** Whether a guest has the view with this name, or any. */
export async function hasViews(control: Qmp, prefix = PREFIX): Promise<boolean> {
  return (await jobsOf(control, prefix)).length > 0;
}
