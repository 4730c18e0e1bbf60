/** Requests that create a VM from a backup or a file, and the export that makes such a file. */
import { randomUUID } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { specNeeds } from '@n3x/core/access/needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { ARCHIVE_MEDIA_TYPE, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import { hostFor, missingFor, type RestoreChoices, restoredSpec, testSpec } from '@n3x/core/machine/backup/draft';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import { takenText } from '@n3x/core/machine/backup/read';
import { isActive, type Manifest } from '@n3x/core/model/backup-job';
import type { Stored } from '@n3x/core/model/stored-backup';
import type { VmSpec } from '@n3x/core/model/vm';
import { shortId } from '@n3x/core/model/vm-backups';
import { projectOf, qualifiedName } from '@n3x/core/model/vm-name';
import { parseManifest } from '../../backups/archive.ts';
import type { Call } from '../calls/call.ts';
import { forwardRequest } from '../calls/forward.ts';
import { findJob, startJob, storedAs } from './backup-jobs.ts';
import { findBackup, oneTarget, withRepository } from './backup-lookup.ts';
import { mayPass } from './on-host.ts';
import type { GuestUpgrade } from './upgrade.ts';
import { checkVmRequest, notesOn } from './vm-request.ts';
import { openTunnel } from './vm-streams.ts';

type RestoreCall = Call<'restoreBackup'> | Call<'testBackup'> | Call<'importVm'>;

/** Checks all that the new VM needs, and only then creates it with its job. */
async function create(
  call: RestoreCall,
  { volumes, stateVersion }: Manifest,
  spec: VmSpec,
  choices: RestoreChoices,
  rest: Pick<BackupCommand<'backupRestore'>, 'after' | 'of'>,
): Promise<RouteResult<'restoreBackup'>> {
  const { name } = choices;
  const state = await call.stateFor('linearizable');
  const needs = [{ action: 'vm.create', name, project: projectOf(name) }, ...specNeeds(state, name, spec)];
  for (const need of needs) call.caller.require(need);
  // A retry gets the job of its first attempt.
  const earlier = state.request(call.options().requestId)?.result;
  const job = earlier?.ok === true ? state.table('backup').get(String(earlier.values?.['job'])) : undefined;
  if (job?.creates !== undefined) return { job: findJob(state, job.name), notes: [] };
  if (state.vm(name) !== undefined) throw new N3xError('N3X_CONFLICT', takenText(name));
  checkVmRequest({ spec });
  const missing = missingFor(state, spec, choices);
  if (missing.length > 0) {
    const message = `VM ${name} needs what this cluster lacks, so nothing was copied: ${missing.join(', ')}`;
    throw new N3xError('N3X_REFUSED', message, { details: { missing } });
  }
  const host = hostFor(state, state.cluster, spec, choices);
  if (typeof host === 'string') throw new N3xError('N3X_REFUSED', host);
  const labels = volumes.map(({ name: own, madeAs }) => madeAs ?? own);
  const command = { type: 'backupRestore', name, uid: randomUUID(), spec, on: host.id, labels, ...rest } as const;
  const kept = stateVersion === undefined ? {} : { stateVersion };
  return await startJob(call, { ...command, ...kept }, notesOn(state, spec).notes);
}

async function manifestOf(call: RestoreCall, { target, id }: Stored): Promise<Manifest> {
  const text = await withRepository(call, oneTarget(call.stateNow(), target), (restic) =>
    restic.file(id, MANIFEST_FILE),
  );
  return parseManifest(text, `backup ${shortId(id)}`);
}

/** `POST /v1/backups/restore` */
async function restoreBackup(call: Call<'restoreBackup'>): Promise<RouteResult<'restoreBackup'>> {
  const { as, host, pool, start } = call.body;
  const backup = await findBackup(call, 'backup.restore', call.body);
  const manifest = await manifestOf(call, backup);
  const choices = { name: as ?? backup.vm, host, pool };
  const rest = { of: storedAs(backup), after: start ? 'start' : 'stay' } as const;
  return await create(call, manifest, restoredSpec(manifest, choices), choices, rest);
}

/** `POST /v1/backups/test` */
async function testBackup(call: Call<'testBackup'>): Promise<RouteResult<'testBackup'>> {
  const { host, pool } = call.body;
  const backup = await findBackup(call, 'backup.test', call.body);
  const manifest = await manifestOf(call, backup);
  const choices = { name: qualifiedName(projectOf(backup.vm), `backup-test-${randomUUID().slice(0, 6)}`), host, pool };
  const spec = testSpec(restoredSpec(manifest, choices));
  if (spec === undefined) {
    const message = `VM ${backup.vm} is made from a flake of yours, so n3x cannot take its network away: restore it with --as`;
    throw new N3xError('N3X_REFUSED', message);
  }
  return await create(call, manifest, spec, choices, { of: storedAs(backup), after: 'test' });
}

/** `POST /v1/vms/:name/import` */
function importVm(call: Call<'importVm'>): Promise<RouteResult<'importVm'>> {
  const { manifest, host, pool, start } = call.body;
  const choices = { ...call.params, host, pool };
  return create(call, manifest, restoredSpec(manifest, choices), choices, { after: start ? 'start' : 'stay' });
}

/** `GET /v1/vms/:name/import` */
export const IMPORT: GuestUpgrade = {
  operation: 'openVmImport',
  what: 'an import',
  halfOpen: true,
  open: async (backend, vm, _query, signal) => {
    const state = backend.state();
    const job = state && activeJobs(state).find(({ type, creates }) => type === 'import' && creates?.uid === vm.uid);
    if (!job) throw new N3xError('N3X_CONFLICT', `VM ${vm.name} waits for no file`);
    const input = backend.backups.clients.attach(job.name);
    signal.addEventListener('abort', () => input.writableEnded || input.destroy());
    return { input, output: new PassThrough() };
  },
};

/** `POST /v1/vms/:name/export` */
function exportVm(call: Call<'exportVm'>): Promise<RouteResult<'exportVm'>> {
  const { quiesce } = call.body;
  return startJob(call, { type: 'backupExport', ...call.params, ...(quiesce && { quiesce }) });
}

/** `GET /v1/backup-jobs/:name/file` */
export async function getVmExport(call: Call<'getVmExport'>): Promise<void> {
  const { backend, request, reply, timeoutMs } = call;
  const job = findJob(await call.stateFor('linearizable'), call.params.name);
  if (job.type !== 'export' || !isActive(job))
    throw new N3xError('N3X_CONFLICT', `job ${job.name} has no file to send`);
  await call.caller.record();
  if (job.hostId !== backend.local().hostId) {
    mayPass(call, job.host);
    const role = ', which has the volumes';
    const tunnel = await openTunnel(
      backend,
      { type: 'there', hostId: job.hostId, hostName: job.host },
      timeoutMs,
      role,
    );
    return await forwardRequest(tunnel, request, reply, timeoutMs, job.host, role);
  }
  const file = backend.backups.clients.attach(job.name);
  reply.hijack();
  reply.raw.writeHead(200, { 'content-type': ARCHIVE_MEDIA_TYPE, 'cache-control': 'no-store' });
  reply.raw.flushHeaders();
  await pipeline(file, reply.raw);
}

/** Handlers for restores, imports and exports, by operation id. */
export const VM_RESTORE_HANDLERS = { restoreBackup, testBackup, importVm, exportVm };
