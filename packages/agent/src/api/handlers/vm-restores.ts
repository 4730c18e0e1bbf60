/**
 * Handlers that create a VM from a backup or a file, and the export that makes such a file. The manifest in each
 * describes the VM and its volumes. A backup test restores a temporary VM, to see whether it boots.
 */

import { randomUUID } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { vmVolumeNeed } from '@n3x/core/access/data-needs';
import { specNeeds } from '@n3x/core/access/needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { ARCHIVE_MEDIA_TYPE, MANIFEST_FILE } from '@n3x/core/api/vm-archive';
import { N3xError } from '@n3x/core/base/errors';
import type { BackupCommand } from '@n3x/core/machine/backup/commands';
import {
  planOvercommitNotes,
  planRestore,
  type RestoreChoices,
  type RestorePlan,
  restoredSpec,
  testProblem,
  testSpec,
} from '@n3x/core/machine/backup/draft';
import { identityNotes } from '@n3x/core/machine/backup/identity-notes';
import { inPlaceHost, inPlaceNotes } from '@n3x/core/machine/backup/in-place-plan';
import { activeJobs } from '@n3x/core/machine/backup/queue';
import { takenText } from '@n3x/core/machine/backup/read';
import { restoreCommand } from '@n3x/core/machine/backup/restore-command';
import { restoredMachine } from '@n3x/core/machine/backup/restored-vm';
import { accessMisfit, withPresentAccess } from '@n3x/core/machine/vm/rollback';
import { allVolumes, isActive, type Manifest } from '@n3x/core/model/backup/backup-job';
import type { StoredBackup } from '@n3x/core/model/backup/stored-backup';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { SET_LABEL } from '@n3x/core/model/set/vm-set';
import { formatRetention } from '@n3x/core/model/snapshot/retention';
import { PRIVILEGED } from '@n3x/core/model/user/role';
import { guestAttributeField } from '@n3x/core/model/vm/flake-attribute';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { projectOf, qualifiedName } from '@n3x/core/model/vm/vm-name';
import { holdsFiles } from '@n3x/core/model/volume/volume';
import { emptyVolumeNotes, restoredGapNotes } from '@n3x/core/notes/backup-gaps';
import { stoppedCopyNotes } from '@n3x/core/notes/collisions';
import { specNotes } from '@n3x/core/notes/spec';
import { copyNotes } from '@n3x/core/notes/successors';
import { keptAccessNotes } from '@n3x/core/notes/vm-change';
import { parseManifest } from '../../backups/archive.ts';
import type { Call, SlowCall } from '../calls/call.ts';
import { forwardRequest } from '../calls/forward.ts';
import { backupReference, findJob, missingDataNotes, startJob } from './backup-jobs.ts';
import { type FoundBackup, findBackup, oneTarget, withRepository } from './backup-lookup.ts';
import { adoptOwnData } from './declared-volumes.ts';
import { refuseSecondHop } from './on-host.ts';
import type { GuestUpgrade } from './upgrade.ts';
import { checkSpec } from './vm-request.ts';
import { openTunnel } from './vm-streams.ts';

type RestoreCall = Call<'restoreBackup'> | Call<'testBackup'> | Call<'importVm'>;

/** Maximum wait in ms for a host that is just starting. */
const SETTLE_MS = 20_000;
const POLL_MS = 250;

/**
 * Plans a restore. If the obstacle should end within seconds (`isBrief`), it waits and tries again. Throws
 * `N3X_REFUSED`, or `N3X_CONFLICT` if the name is taken.
 */
async function planFor(
  call: RestoreCall,
  wanted: VmSpec,
  choices: RestoreChoices,
  keepsName: boolean,
): Promise<RestorePlan> {
  const endMs = performance.now() + Math.min(SETTLE_MS, call.timeoutMs / 3);
  for (;;) {
    const state = call.stateNow();
    if (state.vm(choices.name) !== undefined) throw new N3xError('N3X_CONFLICT', takenText(choices.name, keepsName));
    const plan = planRestore(state, wanted, choices, Date.now());
    if (plan.ok) return plan;
    if (plan.isBrief !== true || performance.now() > endMs) throw new N3xError('N3X_REFUSED', plan.message);
    await sleep(POLL_MS);
  }
}

function formerSetNotes({ labels }: VmSpec): string[] {
  const set = labels[SET_LABEL];
  if (set === undefined) return [];
  return [
    `the VM was a member of the set ${set}, and comes back as a single VM: updates of the set no longer apply to it. To restore the data of a member, use --in-place`,
  ];
}

/**
 * Returns notes with the commands that restore each volume's settings for replicas, snapshots and backups. A restore
 * leaves those settings out, because replicas and scheduled snapshots take space and need their own rights.
 */
function volumeSettingNotes(vm: string, { protections = [], excluded }: Manifest): string[] {
  return protections.flatMap(({ volume, replicateSeconds, replicas, snapshotSeconds, retention, backup }) => {
    const settings = [
      replicateSeconds !== undefined && `replicate=${replicateSeconds === 0 ? 'off' : `${replicateSeconds}s`}`,
      replicas && `replicas=${replicas}`,
      snapshotSeconds && `snapshots=${snapshotSeconds}s`,
      retention && `keep=${formatRetention(retention)}`,
      backup === false && !excluded?.some(({ name }) => name === volume) && '--no-backup',
    ].filter(Boolean);
    const command = `n3xctl volume set ${vm}/${volume} ${settings.join(' ')}`;
    return settings.length === 0
      ? []
      : `volume ${volume} comes back without its settings. To put them back: \`${command}\``;
  });
}

/**
 * Returns true if the restored VM gets its protection against deletion back, false if there is nothing to restore, or
 * else a note on how to protect it. A copy gets no protection.
 */
function deletionProtection(call: RestoreCall, manifest: Manifest, name: string, after: string): boolean | string {
  const state = call.stateNow();
  if (manifest.protected !== true || after === 'test' || state.vm(manifest.name) !== undefined) return false;
  const isAllowed = call.caller.allows({ action: 'vm.protect', name, project: projectOf(name) });
  if (name === manifest.name && isAllowed) return true;
  return `${manifest.name} was protected against deletion. To protect it again, run \`n3xctl vm protect ${name}\``;
}

/**
 * Checks all that the new VM needs, and only then creates it with its job. `of` is the backup, and is absent for an
 * import. `after` says what follows the restore: the VM starts, stays stopped, or is tested.
 */
async function createRestoredVm(
  call: RestoreCall,
  manifest: Manifest,
  wanted: VmSpec,
  choices: RestoreChoices,
  { of, after, schedules }: Pick<BackupCommand<'backupRestore'>, 'after' | 'of' | 'schedules'>,
): Promise<RouteResult<'restoreBackup'>> {
  const { name } = choices;
  const state = await call.stateFor('linearizable');
  call.caller.require({ action: 'vm.create', name, project: projectOf(name) });
  // A retry gets the job of its first attempt.
  const earlier = state.request(call.options().requestId)?.result;
  const job = earlier?.ok === true ? state.table('backup').get(String(earlier.values?.['job'])) : undefined;
  if (job?.creates !== undefined) {
    return { job: findJob(call, state, job.name), notes: job.creates.leftOut?.map(({ message }) => message) ?? [] };
  }
  // A backup's spec was accepted before, so pass it as its own predecessor, which tolerates its problems. An imported
  // file may come from anywhere, and is checked in full.
  checkSpec(wanted, of && wanted);
  // The volumes that the guest's own NixOS configuration declares.
  const { declared } = manifest;
  if (of === undefined && declared?.some(({ fsType }) => holdsFiles(fsType))) {
    const because = 'The host would unpack files of any owner from this file';
    call.caller.require({ action: PRIVILEGED, project: projectOf(name), name, because });
  }
  if (after !== 'test' && declared?.some((one) => one.declared.path.startsWith('/'))) {
    const because = "Its data goes to a path outside the VM's directory";
    call.caller.require({ action: PRIVILEGED, project: projectOf(name), name, because });
  }
  const isMeasured = allVolumes(manifest).some(({ dataMib }) => dataMib !== undefined);
  const dataMib = isMeasured ? allVolumes(manifest).map((one) => one.dataMib ?? one.sizeMib) : undefined;
  const plan = await planFor(call, wanted, { ...choices, declared, dataMib }, of?.vm === name);
  if (plan.dataMib !== undefined) {
    const because = 'The data of its volumes fits, but their full size would overcommit a pool';
    call.caller.require({ action: PRIVILEGED, project: projectOf(name), name, because });
  }
  const { spec, host, leftOut } = plan;
  // The rights are those for creating the VM as it will be.
  for (const need of specNeeds(call.stateNow(), name, spec)) call.caller.require(need);
  const machine = restoredMachine(manifest, host);
  const protect = deletionProtection(call, manifest, name, after);
  const collisionNotes = after === 'test' ? [] : stoppedCopyNotes(call.stateNow(), manifest, name, plan);
  const command = {
    ...restoreCommand(manifest, plan, {
      name,
      uid: randomUUID(),
      after: collisionNotes.length > 0 ? 'stay' : after,
      of,
    }),
    ...(of && after !== 'test' && { savedAtMs: manifest.atMs }),
    ...(protect === true && { protect }),
    ...(schedules?.length && { schedules }),
  };
  const notes = [
    ...[...collisionNotes, ...leftOut].map(({ message }) => message),
    ...(machine?.notes ?? []),
    ...(after === 'test' ? [] : planOvercommitNotes(state, plan)),
    ...(after === 'test' ? [] : identityNotes(state, manifest.name, name, spec)),
    ...restoredGapNotes(manifest, of === undefined ? 'export' : 'backup').map(({ message }) => message),
    ...emptyVolumeNotes(manifest).map(({ message }) => message),
    ...(typeof protect === 'string' ? [protect] : []),
    ...formerSetNotes(wanted),
    ...(after === 'test' || !call.caller.sees('vm', manifest.name)
      ? []
      : copyNotes(state, manifest.name, name, spec, host.id).map(({ message }) => message)),
    ...(after === 'test' ? [] : volumeSettingNotes(name, manifest)),
    // n3x itself pins the VM of a test to its host, so a note that drains skip it would only confuse.
    ...specNotes(state, spec)
      .filter(({ code }) => after !== 'test' || code !== 'DrainsSkip')
      .map(({ message }) => message),
  ];
  return await startJob(call, command, notes);
}

/**
 * The spec that the VM of a manifest has today, or had at its newest backup. A file may come from another cluster, so
 * there only the same uid counts.
 */
async function latestSpec(call: RestoreCall, manifest: Manifest, backup?: FoundBackup): Promise<VmSpec> {
  const vm = call.caller.sees('vm', manifest.name) ? call.stateNow().vm(manifest.name) : undefined;
  if (vm !== undefined && (backup !== undefined || vm.uid === manifest.uid)) return vm.spec;
  // An import opens no repository.
  if (backup?.newer === undefined || call.slow === undefined) return manifest.spec;
  return (await manifestOf(call, backup.newer)).spec;
}

/** Runs `create` with a manifest that brings back no access which was taken from its VM since, and notes what differs. */
async function withLatestAccess(
  call: RestoreCall,
  manifest: Manifest,
  { name, backup }: { readonly name: string; readonly backup?: FoundBackup },
  create: (manifest: Manifest) => Promise<RouteResult<'restoreBackup'>>,
): Promise<RouteResult<'restoreBackup'>> {
  const spec = withPresentAccess(manifest.spec, await latestSpec(call, manifest, backup));
  const misfit = accessMisfit(manifest.spec, spec);
  if (misfit !== undefined)
    throw new N3xError('N3X_REFUSED', `VM ${manifest.name} cannot have its earlier settings again: ${misfit}`);
  const answer = await create({ ...manifest, spec });
  const kept = keptAccessNotes(name, manifest.spec, spec).map(({ message }) => message);
  return kept.length === 0 ? answer : { ...answer, notes: [...(answer.notes ?? []), ...kept] };
}

/** Adds the guest's full attribute to the manifest of an earlier version, if its VM still knows it. */
function withGuestAttribute(call: Pick<Call, 'stateNow'>, manifest: Manifest): Manifest {
  const vm = call.stateNow().vm(manifest.name);
  return vm === undefined ? manifest : { ...guestAttributeField({ ...vm, spec: manifest.spec }), ...manifest };
}

/** Reads a backup's manifest from its repository. */
async function manifestOf(call: SlowCall, { target, id, vm }: StoredBackup): Promise<Manifest> {
  const text = await withRepository(call, oneTarget(call.stateNow(), target), (restic) =>
    restic.file(id, MANIFEST_FILE),
  );
  // Use the VM's latest name. Under its name from before a rename, the VM would count as a copy, and lose its fixed
  // addresses and ports.
  return withGuestAttribute(call, { ...parseManifest(text, `backup ${shortId(id)}`), name: vm });
}

/** `GET /v1/backups/manifest` */
async function getBackupManifest(call: Call<'getBackupManifest'>): Promise<RouteResult<'getBackupManifest'>> {
  return await manifestOf(call, await findBackup(call, 'backup.restore', call.query));
}

async function restoreInPlace(
  call: Call<'restoreBackup'>,
  backup: StoredBackup,
  manifest: Manifest,
): Promise<RouteResult<'restoreBackup'>> {
  const { name, atMs, volumes } = manifest;
  const { start, host: asked } = call.body;
  for (const action of ['vm.stop', ...(start ? ['vm.start'] : [])])
    call.caller.require({ action, name, project: projectOf(name) });
  for (const volume of volumes) call.caller.require(vmVolumeNeed('volume.restore', name, volume.name));
  const present = (await call.stateFor('linearizable')).vm(name);
  // On a reinstalled host, the guest has plain images and folders where the backup has volumes.
  const isPlain = ({ name: saved }: { name: string }) => !present?.volumes?.some((one) => one.name === saved);
  if (call.dryRun === undefined && manifest.declared?.some(isPlain)) await adoptOwnData(call, name);
  const state = call.stateNow();
  const vm = state.vm(name);
  if (vm === undefined)
    throw new N3xError('N3X_NOT_FOUND', `VM ${name} does not exist: leave out --in-place to create it from the backup`);
  const host = asked === undefined ? inPlaceHost(state, vm, manifest) : state.hostByName(asked);
  if (host === undefined)
    throw new N3xError('N3X_NOT_FOUND', `host ${asked} does not exist: \`n3xctl host list\` shows the hosts for --to`);
  const command = {
    type: 'backupRestoreInPlace',
    name,
    on: host.id,
    of: backupReference(backup),
    atMs,
    volumes,
    start,
  } as const;
  const gaps = restoredGapNotes(manifest, 'backup').map(({ message }) => message);
  return await startJob(call, command, [...inPlaceNotes(state, vm, manifest, host), ...gaps]);
}

/** `POST /v1/backups/restore` */
async function restoreBackup(call: Call<'restoreBackup'>): Promise<RouteResult<'restoreBackup'>> {
  const { as, host, pool, start, strict, inPlace } = call.body;
  if (inPlace && (as !== undefined || pool !== undefined || strict))
    throw new N3xError(
      'N3X_INVALID',
      'with --in-place, a VM keeps its name and settings: leave out --as, --pool and --strict',
    );
  const backup = await findBackup(call, 'backup.restore', call.body);
  const manifest = await manifestOf(call, backup);
  if (inPlace) return await restoreInPlace(call, backup, manifest);
  const choices = { name: as ?? backup.vm, host, pool, strict };
  const rest = { of: backupReference(backup), after: start ? 'start' : 'stay', schedules: backup.schedules } as const;
  return await withLatestAccess(call, manifest, { ...choices, backup }, (saved) =>
    createRestoredVm(call, saved, restoredSpec(saved, choices), choices, rest),
  );
}

/** `POST /v1/backups/test` */
async function testBackup(call: Call<'testBackup'>): Promise<RouteResult<'testBackup'>> {
  const { host, pool } = call.body;
  const backup = await findBackup(call, 'backup.test', call.body);
  const manifest = await manifestOf(call, backup);
  const choices = { name: qualifiedName(projectOf(backup.vm), `backup-test-${randomUUID().slice(0, 6)}`), host, pool };
  const spec = testSpec(restoredSpec(manifest, choices));
  const problem = testProblem(call.stateNow(), spec);
  if (problem !== undefined) throw new N3xError('N3X_REFUSED', `VM ${backup.vm} cannot be tested yet: ${problem}`);
  return await createRestoredVm(
    call,
    manifest,
    spec,
    { ...choices, mustStart: true },
    { of: backupReference(backup), after: 'test' },
  );
}

/** `POST /v1/vms/:name/import` */
function importVm(call: Call<'importVm'>): Promise<RouteResult<'importVm'>> {
  const { host, pool, start, strict } = call.body;
  const manifest = withGuestAttribute(call, call.body.manifest);
  const choices = { ...call.params, host, pool, strict };
  return withLatestAccess(call, manifest, choices, (saved) =>
    createRestoredVm(call, saved, restoredSpec(saved, choices), choices, { after: start ? 'start' : 'stay' }),
  );
}

/** `GET /v1/vms/:name/import` */
export const IMPORT: GuestUpgrade = {
  operation: 'openVmImport',
  what: 'an import',
  halfOpen: true,
  open: async (backend, vm, _query, signal) => {
    const state = backend.state();
    const job = state && activeJobs(state).find(({ type, creates }) => type === 'import' && creates?.uid === vm.uid);
    if (!job) throw new N3xError('N3X_CONFLICT', `VM ${vm.name} is not waiting for an import file`);
    const input = backend.backups.clients.attach(job.name);
    signal.addEventListener('abort', () => input.writableEnded || input.destroy());
    return { input, output: new PassThrough() };
  },
};

/** `POST /v1/vms/:name/export` */
async function exportVm(call: Call<'exportVm'>): Promise<RouteResult<'exportVm'>> {
  const { quiesce } = call.body;
  await adoptOwnData(call, call.params.name);
  const gaps = missingDataNotes(call.stateNow(), call.params.name, 'export');
  return await startJob(
    call,
    { type: 'backupExport', ...call.params, ...(quiesce !== undefined && { quiesce }) },
    gaps,
  );
}

/** `GET /v1/backup-jobs/:name/file` */
export async function getVmExport(call: Call<'getVmExport'>): Promise<void> {
  const { backend, request, reply, timeoutMs } = call;
  const job = findJob(call, await call.stateFor('linearizable'), call.params.name);
  if (job.type !== 'export' || !isActive(job))
    throw new N3xError('N3X_CONFLICT', `job ${job.name} has no file to send`);
  await call.caller.record();
  if (job.hostId !== backend.local().hostId) {
    refuseSecondHop(call, job.host);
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
  reply.raw.writeHead(200, { 'content-type': ARCHIVE_MEDIA_TYPE, 'cache-control': 'no-store' });
  reply.raw.flushHeaders();
  await pipeline(file, reply.raw);
}

/** Handlers for restores, imports and exports, by operation id. */
export const VM_RESTORE_HANDLERS = { getBackupManifest, restoreBackup, testBackup, importVm, exportVm };
