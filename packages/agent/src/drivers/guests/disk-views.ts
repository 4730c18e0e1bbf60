/**
 * Views of a running guest's disks as they were at one moment. docs/internals/decisions/changed-blocks.md has the reasons.
 *
 * Before the guest overwrites a block, a `copy-before-write` filter saves the old data in a file without a name. A
 * `snapshot-access` node joins that file and the disk, and QEMU's NBD server exports it. A bitmap of the same name
 * records the writes since the view began. All of it lives in QEMU, so it outlasts n3xd, and ends with the guest.
 *
 * The image of a snapshot that must last is cloned while the guest writes. The blocks written meanwhile then come from a
 * view. In a QEMU without views, a patch job, which is a `blockdev-backup`, copies their new data instead.
 */

import { randomBytes } from 'node:crypto';
import type { Qmp } from '../qmp/qmp.ts';
import { unlessRefused } from '../qmp/request.ts';
import { addExport, endRecords, type NamedDisk, recordWrites, removeExports, waitForEnd } from './disk-bitmaps.ts';
import { insertFilters, removeFilters } from './disk-filters.ts';

/** The names of views begin with this, and so do those of their jobs, nodes, exports and bitmaps. */
const PREFIX = 'n3x-view-';

/** A name that no view has had. */
export function newViewName(): string {
  return `${PREFIX}${randomBytes(6).toString('hex')}`;
}

async function jobsOf(control: Qmp, prefix: string) {
  return (await control.execute('query-jobs')).filter(({ id }) => id.startsWith(prefix));
}

/** Lets QEMU open the empty file for the old data of a view, or the clone that it must patch. */
export async function addFile(control: Qmp, { name }: NamedDisk, filename: string): Promise<void> {
  // Prefer direct I/O. QEMU never flushes this file: whoever keeps it syncs it. Nobody syncs a view's old data, so the
  // page cache could lose it unnoticed.
  const add = (direct: boolean) => {
    const options = { driver: 'file', discard: 'unmap', cache: { direct, 'no-flush': true } };
    return control.execute('blockdev-add', { ...options, 'node-name': `${name}-file`, filename });
  };
  if ((await unlessRefused(add(true))) === undefined) await add(false);
}

/** Prepares the file of a view. In a raw file, the zeros of a hole that the guest overwrites or trims would take space. */
export async function formatFile(control: Qmp, { name, bytes }: NamedDisk): Promise<void> {
  const format = { driver: 'qcow2', file: `${name}-file` };
  await control.execute('blockdev-create', { 'job-id': name, options: { ...format, size: bytes } });
  await waitForEnd('a job', () => haveFinished(control, [{ name }]));
  await control.execute('job-dismiss', { id: name });
  const options = { discard: 'unmap', cache: { 'no-flush': true } };
  await control.execute('blockdev-add', { ...format, ...options, 'node-name': `${name}-old` });
}

/**
 * Starts a job for each disk that copies the blocks marked in its bitmap into its file. All jobs copy the data as it is
 * at this instant.
 */
export async function startPatches(control: Qmp, disks: readonly NamedDisk[]): Promise<void> {
  const actions = disks.map(({ name, node }) => {
    const job = { 'job-id': name, device: node, target: `${name}-file`, 'auto-dismiss': false };
    return { type: 'blockdev-backup', data: { ...job, sync: 'bitmap', bitmap: name, 'bitmap-mode': 'never' } };
  });
  await control.execute('transaction', { actions });
}

/** Whether the jobs with these names have finished. Rejects if one has failed, or was ended. */
export async function haveFinished(control: Qmp, jobs: readonly Pick<NamedDisk, 'name'>[]): Promise<boolean> {
  const all = await jobsOf(control, PREFIX);
  return jobs.every(({ name }) => {
    const job = all.find(({ id }) => id === name);
    if (job === undefined || job.error !== undefined) throw new Error(job?.error ?? 'its job was ended');
    return job.status === 'concluded';
  });
}

/** Starts views of the disks as they are at this instant, and their bitmaps. The guest needs no pause. */
export async function startViews(control: Qmp, views: readonly NamedDisk[]): Promise<void> {
  await recordWrites(control, views);
  const filters = views.map(({ name, node }) => {
    // If the old data cannot be saved, the view ends, and the guest's write succeeds.
    const options = { driver: 'copy-before-write', target: `${name}-old`, 'on-cbw-error': 'break-snapshot' };
    return { name, node, options };
  });
  const nodes = await insertFilters(control, filters);
  for (const [at, { name }] of views.entries()) {
    const access = { driver: 'snapshot-access', 'node-name': name, file: nodes[at], discard: 'unmap' };
    await control.execute('blockdev-add', access);
  }
}

/** Makes started views readable. They take no writes, but a trim gives up a part. */
export async function exportViews(control: Qmp, views: readonly NamedDisk[]): Promise<void> {
  for (const { name } of views) await addExport(control, name, { 'node-name': name, writable: true });
}

/**
 * Ends the view with this name, even if it is only partly set up, or all views of a guest. Do that before a disk is
 * resized or mirrored.
 */
export async function endViews(control: Qmp, prefix = PREFIX): Promise<void> {
  const nodes = await control.execute('query-named-block-nodes', { flat: true });
  const remove = async (driver: string): Promise<void> => {
    for (const { drv, 'node-name': name } of nodes) {
      if (drv === driver && name.startsWith(prefix)) await control.execute('blockdev-del', { 'node-name': name });
    }
  };
  await removeExports(control, prefix);
  await remove('snapshot-access');
  for (const { id } of await jobsOf(control, prefix)) await unlessRefused(control.execute('job-cancel', { id }));
  await waitForEnd('a job', async () => {
    const left = await jobsOf(control, prefix);
    // QEMU refuses while a job runs.
    for (const { id } of left) await unlessRefused(control.execute('job-dismiss', { id }));
    return left.length === 0;
  });
  await removeFilters(control, prefix);
  await remove('qcow2');
  await remove('file');
  await endRecords(control, prefix);
}
