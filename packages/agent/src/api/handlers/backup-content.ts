/**
 * Handlers that list and download single files from backups and snapshots. This host reads a backup itself. A snapshot
 * is read by a host that holds it.
 */

import { snapshotNeed, vmVolumeNeed, volumeNeed } from '@n3x/core/access/data-needs';
import { type BackupFiles, backupFilesSchema } from '@n3x/core/api/backup-content-routes';
import { N3xError } from '@n3x/core/base/errors';
import { NONE } from '@n3x/core/base/none';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import type { Host } from '@n3x/core/model/host/host';
import { holds } from '@n3x/core/model/snapshot/snapshot';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { withDeadline } from '../../base/waiting.ts';
import { backupDisks, snapshotDisks } from '../../single-files/disks.ts';
import type { Source } from '../../single-files/reader.ts';
import { snapshotView } from '../../views/snapshot-view.ts';
import type { Call } from '../calls/call.ts';
import { forwardRequest } from '../calls/forward.ts';
import { findBackup, oneTarget } from './backup-lookup.ts';
import { forwardTo, refuseSecondHop } from './on-host.ts';
import { findSnapshot } from './snapshots.ts';
import { openTunnel } from './vm-streams.ts';

type FileCall = Call<'listBackupFiles'> | Call<'getBackupFile'>;

/** The backup or snapshot that a request names. */
interface FoundSource extends Source {
  readonly origin: Pick<BackupFiles, 'source' | 'vm' | 'atMs'>;
  /** The host with the snapshot, if it is not this one. That host must answer. */
  readonly holder?: Host | undefined;
}

/** A browser must never show a guest's file as a page of this host. */
const ATTACHMENT = new Map([
  ['content-type', 'application/octet-stream'],
  ['content-disposition', 'attachment'],
  ['x-content-type-options', 'nosniff'],
  ['cache-control', 'no-store'],
]);

function requireExport({ caller }: FileCall, vm: string): void {
  const subject = { name: vm, project: projectOf(vm) };
  caller.require({ ...subject, action: 'backup.download' });
  caller.require({ ...subject, action: 'vm.export', because: 'The files contain the data of the VM' });
}

async function backupSource(call: FileCall): Promise<FoundSource> {
  const { id, target: name, vm, atMs } = await findBackup(call, 'backup.restore', call.query);
  requireExport(call, vm);
  const target = oneTarget(call.stateNow(), name);
  const { backups } = call.backend;
  return {
    origin: { source: { backup: id, target: name }, vm, atMs },
    key: JSON.stringify([id, target.settings]),
    what: `backup ${shortId(id)} of ${vm}`,
    disks: (signal) => backupDisks(backups.restic(target, signal), id),
  };
}

async function snapshotSource(call: FileCall, ref: string): Promise<FoundSource> {
  const { backend, caller, query } = call;
  if (query.target !== undefined)
    throw new N3xError('N3X_INVALID', 'snapshots are not stored in a backup target: leave out --target');
  // With a snapshot, the parameter `backup` names the VM.
  const vm = query.backup.replace(/^default\./, '');
  requireExport(call, vm);
  const state = await call.stateFor('linearizable');
  const snapshot = findSnapshot(state, caller, ref, { vm });
  const action = 'volume.restore';
  caller.require(snapshotNeed(state, action, snapshot.id));
  for (const { uid, name } of snapshot.parts)
    caller.require(volumeOf(state, uid) ? volumeNeed(state, action, uid) : vmVolumeNeed(action, vm, name));
  const what = `snapshot ${snapshot.name} of ${vm}`;
  const isHere = holds(snapshot, backend.local().hostId ?? NONE);
  const holder = isHere ? undefined : [...state.hosts()].find(({ id, reachable }) => reachable && holds(snapshot, id));
  if (!isHere && holder === undefined) {
    const message = `${what} is ${snapshotView(state, snapshot).state}: choose a ready one from \`n3xctl snapshot list ${vm}\``;
    throw new N3xError('N3X_REFUSED', message);
  }
  const spec = state.vm(vm)?.spec;
  return {
    origin: { source: { backup: vm, snapshot: snapshot.id }, vm, atMs: snapshot.atMs },
    holder,
    key: snapshot.id,
    what,
    disks: (signal) =>
      snapshotDisks(backend.files.images, snapshot, spec, spec && state.vm(snapshot.vm)?.volumes, signal),
  };
}

/** Finds the backup or the snapshot, checks the caller's rights, and writes the audit line. */
async function find(call: FileCall): Promise<FoundSource> {
  const { snapshot } = call.query;
  const found = await (snapshot === undefined ? backupSource(call) : snapshotSource(call, snapshot));
  await call.caller.record();
  return found;
}

/** `GET /v1/backups/files` */
export async function listBackupFiles(call: Call<'listBackupFiles'>): Promise<BackupFiles> {
  const { signal, query, timeoutMs } = call;
  const found = await find(call);
  if (found.holder !== undefined) return backupFilesSchema.parse(await forwardTo(call, found.holder));
  const listing = call.backend.files.list(found, query, signal);
  const list = await withDeadline(listing, timeoutMs, `reading ${found.what}`, () => undefined);
  call.caller.recheck();
  return { ...found.origin, ...list };
}

/** `GET /v1/backups/file` */
export async function getBackupFile(call: Call<'getBackupFile'>): Promise<void> {
  const { backend, request, reply, signal, timeoutMs } = call;
  const { holder, ...source } = await find(call);
  reply.raw.setHeaders(ATTACHMENT);
  if (holder === undefined) {
    await backend.files.send(source, call.query, reply.raw, signal);
    reply.raw.end();
    return;
  }
  refuseSecondHop(call, holder.name);
  const role = ', which has the snapshot';
  const tunnel = await openTunnel(
    backend,
    { type: 'there', hostId: holder.id, hostName: holder.name },
    timeoutMs,
    role,
  );
  await forwardRequest(tunnel, request, reply, timeoutMs, holder.name, role);
}
