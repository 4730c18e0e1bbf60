/**
 * Decides the next step of a running backup job: an action for the driver, a wait, or its end. The step follows from
 * the state, and from the results of the job's earlier actions.
 *
 * A template is an image that was made from a VM, which backups also store. An untidy target may hold unused data, and
 * needs a prune.
 */

import { assert } from '../../base/assert.ts';
import { countText } from '../../base/count-text.ts';
import { firstFew } from '../../base/first-few.ts';
import { type BackupCommand, VANISHED_MAX } from '../../machine/backup/commands.ts';
import { exchangeOf } from '../../machine/backup/in-place.ts';
import { vmNeedingSnapshot } from '../../machine/backup/lost-snapshot.ts';
import { getsCopies, getsOnlyCopies } from '../../machine/backup/maintenance-due.ts';
import { expiredStates, savesState } from '../../machine/backup/saved-states.ts';
import { expired, isOwn, madeBy, vanished } from '../../machine/backup/stored.ts';
import { expiredTemplates, templatesFor } from '../../machine/backup/templates.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { BackupJob, Manifest, Replaces } from '../../model/backup/backup-job.ts';
import type { BackupTarget } from '../../model/backup/backup-target.ts';
import type { StoredBackup } from '../../model/backup/stored-backup.ts';
import { shortId } from '../../model/backup/vm-backups.ts';
import { sizeText } from '../../model/quantity.ts';
import { canRead, hasViewed, isPending, type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { hasIgnoredStop, stopFirstText } from '../../model/vm/ignored-stop.ts';
import { bootOf, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { poolAbilities } from '../../model/volume/pool.ts';
import type { VmVolume } from '../../model/volume/volume.ts';
import type { BackupAction, BackupFacts, BackupResult } from '../../ports/backups.ts';
import { isReadyForJob, type ObservedMirrors } from '../mirrors/content-step.ts';
import { missingCopies, rewrittenCopies } from './copy-plan.ts';

/**
 * Time limits in ms: for taking a snapshot, which may be a full copy; for a report to reach the log; and for the build
 * and boot of a test.
 */
const SNAPSHOT_LIMIT_MS = 12 * 3_600_000;
const REPORT_LIMIT_MS = 10 * 60_000;
const TEST_LIMIT_MS = 120 * 60_000;
/** Maximum number of snapshots that one action copies. */
const COPIES_MAX = 500;

/** A job that this n3xd process has started, with its results so far. */
export interface StartedJob {
  readonly state: ClusterState;
  readonly job: BackupJob;
  /** The results of its actions so far, all of which succeeded. */
  readonly results: readonly BackupResult[];
  /** Bytes of volumes that its actions have read or written. */
  readonly bytes: number;
  /** Whether it has had an earlier attempt. */
  readonly isRepeated: boolean;
  /** Whether the log has started the VM of a test. */
  readonly hasBooted: boolean;
  readonly mirrors?: ObservedMirrors;
}

/** The end of a job. */
export type End = { readonly type: 'end' } & Omit<BackupCommand<'backupEnd'>, 'type' | 'hostId' | 'job' | 'bytes'>;

/** A wait. The job fails if it lasts for `limitMs`, and `what` then says what did not happen. */
export interface Wait {
  readonly type: 'wait';
  readonly what: string;
  readonly limitMs: number;
  /** A command to propose meanwhile, which ends the wait. */
  readonly offer?: BackupCommand;
}

const UNREPORTED: Wait = { type: 'wait', what: 'the host has not reported the new volumes', limitMs: REPORT_LIMIT_MS };

/** What a job does next. */
export type Step = BackupAction | Wait | End;

/** A job that has failed. */
export function failed(message: string): End {
  return { type: 'end', ok: false, message };
}

function succeeded(message: string): End {
  return { type: 'end', ok: true, message };
}

function targetOf({ state, job }: StartedJob, name = job.target): BackupTarget {
  const target = state.table('backuptarget').get(name);
  assert(target !== undefined, 'a target stays while a job uses it');
  return target;
}

/** The VM that a job has created, unless a user has deleted it. */
export function createdVm(state: ClusterState, { creates }: BackupJob): Vm | undefined {
  const vm = state.vm(creates?.name);
  return vm?.uid === creates?.uid && vm?.deleting === false ? vm : undefined;
}

function manifestOf({ state, job }: StartedJob, snapshot: Snapshot | undefined): Manifest {
  assert(job.saved !== undefined && state.cluster !== undefined, 'an active job that saves a VM has its spec');
  const volumes = (snapshot?.parts ?? []).map(({ name, sizeMib, fsType, madeAs, usedMib }) => ({
    name,
    sizeMib,
    fsType,
    madeAs,
    ...(usedMib !== undefined && { dataMib: usedMib }),
  }));
  const { atMs = job.createdAtMs, consistency = 'stopped' } = snapshot?.moment ?? {};
  return { format: 1, ...job.saved, cluster: state.cluster.id, atMs, consistency, volumes };
}

/** Returns the facts that are stored with a backup: its cluster, its order among the VM's backups, and its schedule. */
function factsOf({ state, job: { schedule, index, snapshot } }: StartedJob): BackupFacts {
  const scheduleCreatedIndex = state.table('backupschedule').get(schedule)?.createdIndex;
  // Order by the snapshot, because a job may have got its snapshot after later jobs did.
  return {
    cluster: state.cluster?.name ?? '',
    order: snapshot === undefined ? index : snapshotIndex(snapshot),
    schedule: schedule ?? null,
    scheduleIndex:
      scheduleCreatedIndex !== undefined && scheduleCreatedIndex < index ? scheduleCreatedIndex : undefined,
  };
}

function noteOf(snapshot: Snapshot | undefined): string {
  return snapshot?.moment?.note === undefined ? '' : `; ${snapshot.moment.note}`;
}

/**
 * Adds to a job's end what its last action did about templates. The message gives only their number, because their
 * names may belong to other projects.
 */
function withTemplates(end: End, { templates }: BackupResult = {}): End {
  if (templates === undefined) return end;
  const { saved, added, hasSteps, failure } = templates;
  const parts = [
    end.message,
    added > 0 && `also stored ${added === 1 ? 'a template' : `${added} templates`}`,
    failure !== undefined && `a template is not saved: ${failure}`,
  ];
  return {
    ...end,
    message: parts.filter(Boolean).join('; '),
    templates: [...saved],
    // `hasSteps`: the action may have left partial snapshots in the repository.
    ...(hasSteps && { isUntidy: true }),
  };
}

/** Returns the action that saves the VM, or the job's end once that action has succeeded. */
function backupStep(begun: StartedJob, snapshot: Snapshot | undefined): Step {
  const { state, job, results, bytes } = begun;
  const manifest = manifestOf(begun, snapshot);
  const made = results[0]?.made;
  if (made === undefined) {
    const good = state.vm(manifest.name)?.backups?.good.find(({ target }) => target === job.target);
    const parent = good && { id: good.id, base: state.table('snapshot').get(good.base), baseId: good.base };
    const save = { type: 'save', job: job.name, target: targetOf(begun), manifest, snapshot } as const;
    const withState = savesState(state, job);
    const templates = templatesFor(state, job, withState);
    return {
      ...save,
      facts: factsOf(begun),
      withState,
      ...(templates.length > 0 && { templates }),
      ...(job.full || parent === undefined ? {} : { parent }),
    };
  }
  const savedState = results[0]?.state;
  const stateFailureNote =
    savedState?.failure === undefined ? '' : `; the cluster's state is not saved: ${savedState.failure}`;
  const host = state.host(job.hostId);
  const attemptNote = begun.isRepeated ? ' in the last attempt' : '';
  const isViewed = snapshot !== undefined && hasViewed(snapshot, job.hostId);
  // Keep the snapshot as the base of the next backup if the host can tell what has changed since it. That holds for a
  // view (a temporary snapshot without a copy), and for pools that track changes.
  const isBase = isViewed || snapshot?.parts.every(({ pool }) => host && poolAbilities(host, pool)?.changes) === true;
  const end: End = {
    ...succeeded(
      `read ${sizeText(bytes)}, stored ${sizeText(made.addedBytes)} of new data${attemptNote}${noteOf(snapshot)}${stateFailureNote}`,
    ),
    ...(savedState && { state: savedState }),
    made: { id: made.id, atMs: manifest.atMs, isBase },
    ...(made.hasSteps || begun.isRepeated ? { isUntidy: true } : {}),
  };
  return withTemplates(end, results[0]);
}

function exportStep(begun: StartedJob, snapshot: Snapshot | undefined): Step {
  const manifest = manifestOf(begun, snapshot);
  if (begun.results.length === 0) return { type: 'export', job: begun.job.name, manifest, snapshot };
  const names = manifest.volumes.map(({ name }) => name);
  return succeeded(`${names.length === 0 ? 'its spec' : `its spec and ${names.join(', ')}`}${noteOf(snapshot)}`);
}

/**
 * Runs `step` once the job's snapshot is readable, and otherwise waits or fails. A VM without volumes has no snapshot.
 */
function withSnapshot(begun: StartedJob, step: (begun: StartedJob, snapshot: Snapshot | undefined) => Step): Step {
  if (begun.job.snapshot === undefined) return step(begun, undefined);
  const snapshot = begun.state.table('snapshot').get(begun.job.snapshot);
  // If the job can get a new snapshot, mark the failure as transient (`isPassing`), so that it is tried again.
  const retryHint = vmNeedingSnapshot(begun.state, begun.job) && ({ isPassing: true } as const);
  if (snapshot === undefined) return { ...failed('its snapshot was deleted'), ...retryHint };
  if (snapshot.failure !== undefined) return { ...failed(`its snapshot failed: ${snapshot.failure}`), ...retryHint };
  if (isPending(snapshot)) return { type: 'wait', what: 'the snapshot was not taken', limitMs: SNAPSHOT_LIMIT_MS };
  if (begun.results.length === 0 && !canRead(snapshot, begun.job.hostId))
    return { ...failed(`its snapshot is gone from ${begun.job.host}`), ...retryHint };
  return step(begun, snapshot);
}

/** Boots the VM of a restore test, and waits for the outcome. The VM is deleted when the job ends. */
function testStep({ job, hasBooted }: StartedJob, { status, generation, spec }: Vm): Step {
  // The probe `process` proves nothing about the boot. An earlier version of n3xd may have planned such a test.
  if (spec.readiness.type === 'process')
    return failed('its boot was not checked, because it has only the probe process');
  const offer = { type: 'backupBoot', hostId: job.hostId, job: job.name } as const;
  if (!hasBooted) return { type: 'wait', what: 'its VM was not started', limitMs: REPORT_LIMIT_MS, offer };
  const phase = status.observedGeneration < generation ? 'pending' : status.phase;
  if (phase === 'running') return succeeded('its guest booted without a network, and was ready');
  if (phase !== 'failed' && phase !== 'unhealthy' && phase !== 'stopped')
    return { type: 'wait', what: 'its guest was not ready', limitMs: TEST_LIMIT_MS };
  const statusText = status.message || status.reason || phase;
  if (status.reason !== 'NotReadyInTime' || bootOf(spec.source) === undefined)
    return failed(`its guest did not get ready: ${statusText}`);
  const cause = 'it does not boot, or it has neither a serial login nor a guest agent';
  return failed(
    `its data is intact, but its boot was not checked. The guest showed no sign of life: ${cause} (${statusText})`,
  );
}

/** Returns a wait while the mirror of one of these volumes is not ready for the job to write; otherwise undefined. */
function mirrorWait({ state, mirrors }: StartedJob, volumes: readonly VmVolume[]): Step | undefined {
  const notReady = volumes.find((volume) => !isReadyForJob(state, volume, mirrors));
  return (
    notReady && {
      type: 'wait',
      what: `the mirror of ${notReady.name} was not ready on its hosts`,
      limitMs: REPORT_LIMIT_MS,
    }
  );
}

/**
 * Waits until the log has recorded the volumes that the job has written. Fails if one of their mirrors was replaced
 * meanwhile.
 */
function reportWait(volumes: readonly VmVolume[], last: BackupAction | undefined): Step {
  const written = last !== undefined && 'volumes' in last ? last.volumes : [];
  const lost = volumes.find(({ mirror }, at) => mirror?.name !== written[at]?.mirror?.name);
  return lost === undefined ? UNREPORTED : failed(`the new mirror of ${lost.name} was lost: try again`);
}

/** The volumes for which a job has data, in the order of its backup. The host creates the others. */
function withData<T extends VmVolume>({ empty }: BackupJob, volumes: readonly T[]): T[] {
  return volumes.filter(({ uid }) => !empty?.includes(uid));
}

/** If `step` ends the job, appends the names of the volumes that stay empty because the backup excluded them. */
function withEmptyVolumeNote({ empty }: BackupJob, vm: Vm, step: Step): Step {
  const names = vmVolumes(vm).flatMap(({ uid, name }) => (empty?.includes(uid) ? name : []));
  if (step.type !== 'end' || names.length === 0) return step;
  return { ...step, message: `${step.message}; excluded from the backup, and so empty: ${firstFew(names, 4)}` };
}

/** Returns the next step of a job that writes the volumes of a new VM: a restore, an import or a test. */
function fillStep(begun: StartedJob, last: BackupAction | undefined): Step {
  const { state, job, results, bytes } = begun;
  const vm = createdVm(state, job);
  if (vm === undefined) return failed(`VM ${job.creates?.name} was deleted`);
  const volumes = withData(job, vmVolumes(vm));
  if (results.length === 0) {
    const wait = mirrorWait(begun, volumes);
    if (wait !== undefined) return wait;
    if (job.backup === undefined) return { type: 'import', job: job.name, volumes };
    return {
      type: 'restore',
      job: job.name,
      target: targetOf(begun),
      backup: job.backup,
      volumes,
      ...(job.type === 'test' && { isTest: true }),
    };
  }
  // A volume keeps the origin `outside` until the log has recorded its data.
  if (volumes.some(({ origin }) => origin?.type === 'outside')) return reportWait(volumes, last);
  return withEmptyVolumeNote(
    job,
    vm,
    job.type === 'test' ? testStep(begun, vm) : succeeded(`wrote ${sizeText(bytes)}`),
  );
}

/** Returns the next step of a restore into an existing VM. The log ends the job when it swaps the volumes. */
function inPlaceStep(begun: StartedJob, replaces: Replaces, last: BackupAction | undefined): Step {
  const { state, job, results, bytes } = begun;
  const exchange = exchangeOf(state, job, replaces);
  if (typeof exchange === 'string') return failed(exchange);
  const { vm, next } = exchange;
  // The host must know where a folder lies, and whether it is shared.
  const volumes = withData(job, exchange.volumes).map((one) => {
    const declared = vmVolumes(vm).find(({ name }) => name === one.name)?.declared;
    return declared === undefined ? one : { ...one, declared };
  });
  if (next === 'fill') {
    if (results.length > 0) return reportWait(volumes, last);
    const backup = job.backup ?? '';
    return mirrorWait(begun, volumes) ?? { type: 'restore', job: job.name, target: targetOf(begun), backup, volumes };
  }
  if (next === 'stopping' && hasIgnoredStop(vm))
    return failed(`VM ${vm.name} has not shut down, and keeps its data. ${stopFirstText(vm)}`);
  const limitMs = REPORT_LIMIT_MS + Math.ceil(vm.spec.stopTimeoutSeconds / 60) * 60_000;
  const offer = { type: 'backupExchange', hostId: job.hostId, job: job.name, bytes } as const;
  return { type: 'wait', what: `VM ${vm.name} has not stopped`, limitMs, ...(next !== 'stopping' && { offer }) };
}

/** Returns the next step of a check. One attempt reads one slice, and `slices` in its end says that more are left. */
function verifyStep(begun: StartedJob): Step {
  const { name, backup, slices: after = 'none', progress } = begun.job;
  if (begun.results.length === 0)
    return {
      type: 'verify',
      job: name,
      target: targetOf(begun),
      backup,
      after,
      from: progress?.cursor,
    };
  const slices = begun.results[0]?.slices;
  if (slices !== undefined && slices.done < slices.total) return { ...succeeded(''), slices };
  if (backup === undefined) return succeeded('the repository is intact, and all its data was read');
  return succeeded(`the repository is intact, and all ${sizeText(begun.bytes)} of the backup match their checksums`);
}

function deleteStep(begun: StartedJob): Step {
  const { job, results } = begun;
  const target = targetOf(begun);
  const listing = results[0]?.listing;
  if (listing === undefined) return { type: 'list', job: job.name, target };
  if (results.length > 1) return succeeded('deleted');
  const ids = listing.stored.flatMap(({ id }) => (id === job.backup ? id : []));
  // `gap` says that a part of the repository could not be read, so the listing may be incomplete.
  if (ids.length === 0 && listing.gap !== undefined) return failed(`it may still be there: ${listing.gap}`);
  return { type: 'forget', job: job.name, target, ids };
}

/** Counts the complete backups, without the partial snapshots of unfinished ones. */
function countWhole(stored: readonly StoredBackup[]): number {
  return stored.filter(({ isWhole }) => isWhole).length;
}

/**
 * Returns the next step of a prune. No backup of this cluster runs on the target meanwhile. `forgotten` has the ids
 * that the job's last action deleted.
 */
function pruneStep(begun: StartedJob, forgotten: readonly string[]): Step {
  const { state, job, results, isRepeated } = begun;
  const target = targetOf(begun);
  const listing = results[0]?.listing;
  // Check a target that receives copies first. restic copies a backup even if its source has lost data, and such a copy
  // must not displace an intact one.
  const checks = target.unreadable === undefined && getsCopies(state, target.name);
  if (listing === undefined) return { type: 'list', job: job.name, target, checks };
  if (listing.gap !== undefined) return failed(listing.gap);
  if (results[1]?.isAppendOnly) return succeeded('its server is append-only, and keeps all copies');
  const ids = results.length > 1 ? [] : expired(state, listing.stored).map(({ id }) => id);
  const mayHaveUnused = results.length === 1 && (job.full || isRepeated);
  // Old cluster states alone are not worth a prune, and an append-only target would refuse it.
  if (ids.length > 0 || mayHaveUnused)
    return {
      type: 'forget',
      job: job.name,
      target,
      ids: [...ids, ...expiredStates(state, target.name, listing), ...expiredTemplates(state, target.name, listing)],
      mayStay: getsOnlyCopies(state, target.name),
    };
  const gone = new Set(forgotten);
  const count = countWhole(listing.stored.filter(({ id }) => gone.has(id)));
  const unreadableNote = target.unreadable === undefined ? '' : '; none expires until `n3xctl backup verify` passes';
  const missing = vanished(state, target.name, listing.stored).slice(0, VANISHED_MAX);
  return {
    ...succeeded(`deleted ${count} of ${countWhole(listing.stored)} backups${unreadableNote}`),
    ...(missing.length > 0 && { vanished: missing }),
  };
}

function rewrittenText(copies: readonly StoredBackup[], target: string): string {
  const ids = copies.map(({ id }) => shortId(id));
  const remedy = `run \`n3xctl backup delete ${ids[0]} --target ${target}\` for each, and n3x copies them again`;
  return `another program, such as restic repair, has changed these copies, so they may lack data: ${firstFew(ids, 12)}; ${remedy}`;
}

/**
 * Returns the next step of copying a schedule's backups to its second target. No prune of this cluster runs on either
 * target meanwhile. Each snapshot is tried once.
 */
function copyStep(begun: StartedJob): Step {
  const { state, job, results } = begun;
  const schedule = state.table('backupschedule').get(job.schedule);
  assert(schedule !== undefined, 'a copy ends with its schedule');
  const copy = { type: 'copy', job: job.name, target: targetOf(begun), source: targetOf(begun, job.source) } as const;
  // Keep the first listing of the source, so that this job ends. Later backups are left to the next job.
  const firstListing = results[0]?.sourceListing;
  const secondListing = results.findLast(({ listing }) => listing)?.listing;
  // A copy without ids only lists both targets.
  if (firstListing === undefined || secondListing === undefined) return { ...copy, ids: [] };
  const { urgent, older } = missingCopies(state, schedule, firstListing, secondListing);
  const tried = new Set(results.flatMap((one) => one.tried?.ids ?? []));
  const untried = [urgent, older].map((some) => some.filter((id) => !tried.has(id)));
  const ids = untried.find(({ length }) => length > 0)?.slice(0, COPIES_MAX);
  if (ids !== undefined) return { ...copy, ids, before: tried.size, after: untried.flat().length - ids.length };
  // Also save the current cluster state. The copied state may be from before the second target was added, and that
  // target's key would then open none of its secrets.
  const saved = results.at(-1)?.state;
  if (saved === undefined)
    return { type: 'saveState', job: job.name, target: copy.target, templates: templatesFor(state, job, true) };
  const skipped = urgent[0] ?? older[0];
  const cause = results.find((one) => one.tried?.failure)?.tried?.failure ?? secondListing.gap;
  // If a backup is still missing, report why. Otherwise fail only if the listing of the source was incomplete.
  const problem =
    skipped === undefined ? firstListing.gap : (cause ?? `restic has not copied backup ${shortId(skipped)}`);
  if (problem !== undefined) return { ...failed(problem), state: saved };
  const rewritten = rewrittenCopies(state, schedule, firstListing, secondListing);
  if (rewritten.length > 0) return { ...failed(rewrittenText(rewritten, copy.target.name)), state: saved };
  const count = madeBy(schedule, secondListing.stored).filter((one) => isOwn(state, one)).length;
  return withTemplates(
    { ...succeeded(`it has ${countText(count, 'backup')} of ${schedule.name}, and lacks none`), state: saved },
    results.at(-1),
  );
}

/** The next step of a job without an action in progress. `last` is its previous action. */
export function nextStep(begun: StartedJob, last: BackupAction | undefined): Step {
  const { job, isRepeated } = begun;
  // An export or import has no target. It cannot be repeated, because its client's connection is gone.
  if (job.target === undefined && isRepeated) return failed(`n3xd on ${job.host} was restarted: try again`);
  switch (job.type) {
    case 'backup':
      return withSnapshot(begun, backupStep);
    case 'export':
      return withSnapshot(begun, exportStep);
    case 'restore':
    case 'import':
    case 'test':
      return job.replaces === undefined ? fillStep(begun, last) : inPlaceStep(begun, job.replaces, last);
    case 'verify':
      return verifyStep(begun);
    case 'delete':
      return deleteStep(begun);
    case 'copy':
      return copyStep(begun);
    case 'prune':
      return pruneStep(begun, last?.type === 'forget' ? last.ids : []);
  }
}
