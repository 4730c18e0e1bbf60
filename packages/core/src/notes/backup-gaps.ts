/** Notes about gaps: data of a VM that its backups, exports and snapshots do not contain. */

import { firstFew } from '../base/first-few.ts';
import { hasLabels, hasOnlyUnsavedData } from '../machine/backup/due.ts';
import { inForce } from '../machine/in-force.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Manifest } from '../model/backup/backup-job.ts';
import type { BackupSchedule } from '../model/backup/backup-schedule.ts';
import { claimedDevices, sharesOf } from '../model/device/device-uses.ts';
import type { Note } from '../model/note.ts';
import type { VmSet } from '../model/set/vm-set.ts';
import { ROOT_VOLUME } from '../model/vm/boot-limits.ts';
import { bootOf, type Vm, type VmSpec, vmVolumes } from '../model/vm/vm.ts';
import { projectOf } from '../model/vm/vm-name.ts';
import { adoptablePlaces, dataPlacesText, unsavedText } from '../model/volume/data-place-text.ts';
import { isExcludedFromBackups } from '../model/volume/protection.ts';
import { isSharedFolder, placesOf, unsavedPlaces } from '../model/volume/vm-data.ts';
import { comesFrom } from '../model/volume/volume.ts';
import { specOf } from './vm-change.ts';

/** Maximum number of things of one kind that a note names. */
const NAMED_MAX = 4;

/**
 * Returns one phrase such as "the devices a, b" from a singular noun and names. The list is empty if there are no
 * names.
 */
function phraseFor(noun: string, names: readonly string[]): string[] {
  return names.length === 0 ? [] : [`${noun}${names.length > 1 ? 's' : ''} ${firstFew(names, NAMED_MAX)}`];
}

/**
 * Describes where a guest with this spec can keep data outside its volumes. `disks` counts the disks and shares that
 * its own Nix code declares.
 */
function outsideVolumes(spec: VmSpec, disks = 0): string[] {
  const shares = sharesOf(spec).map(({ name, mountPoint }) => `${name} (${mountPoint})`);
  const declarer = spec.source.kind === 'flake' ? 'its flake declares' : 'its modules declare';
  return [
    ...phraseFor('the files in the shared folder', shares),
    ...phraseFor('any data on the device', claimedDevices(spec)),
    ...(disks === 0 ? [] : [`${disks === 1 ? 'a disk or share' : `${disks} disks or shares`} that ${declarer}`]),
  ];
}

/** Describes where an existing VM keeps data outside its volumes, with the paths of its disks and shares. */
function unsavedData(vm: Vm): string[] {
  const places = unsavedPlaces(vm);
  return [...outsideVolumes(vm.spec), ...(places.length === 0 ? [] : [dataPlacesText(places)])];
}

/**
 * Describes the volumes that were detached from this VM. Volumes that are replaced, being deleted or still
 * being restored do not count.
 */
function detachedVolumes(state: ClusterState, { name }: Vm): string[] {
  const detached = [...state.table('volume').all()].filter(
    (one) => comesFrom(one, name) && (one.replaced ?? one.deleting ?? one.origin) === undefined,
  );
  return phraseFor(
    'the detached volume',
    detached.map((one) => `${one.name} (${one.uid})`),
  );
}

/**
 * Returns the notes for a `copy` ("backup" or "export") of the VM `name`: that it has no volumes, and which `gaps` the
 * copy has.
 */
function gapNotes(copy: string, name: string, volumes: readonly unknown[], gaps: readonly string[]): Note[] {
  const messages = [
    volumes.length === 0 && `${name} has no volumes, so its ${copy} has only its settings, and none of its files`,
    gaps.length > 0 && `the ${copy} of ${name} lacks ${gaps.join(', and ')}: n3x saves only attached volumes`,
  ];
  return messages.flatMap((message) => (message ? { code: 'BackupLacks' as const, message } : []));
}

/**
 * Returns notes on what a new backup or export of a VM lacks. Only the cluster has the values of secrets, and the
 * images in CD-ROM drives.
 */
export function savedGapNotes(state: ClusterState, vm: Vm, copy: 'backup' | 'export'): Note[] {
  const { name, spec } = vm;
  const cdroms = bootOf(spec.source)?.cdroms.flatMap((ref) => ref ?? []) ?? [];
  const gaps = gapNotes(copy, name, vmVolumes(vm), [
    ...unsavedData(vm),
    ...detachedVolumes(state, vm),
    ...phraseFor('the CD-ROM image', cdroms),
    ...(copy === 'export' && spec.secrets !== undefined ? ['the values of its secrets'] : []),
  ]);
  const excluded = copy === 'backup' ? vmVolumes(vm).filter(isExcludedFromBackups) : [];
  return [...gaps, ...excludedNotes(excluded, (volumes) => `the backup of ${name} excludes ${volumes}`)];
}

/** Returns a note whose message `text` builds from the phrase "the volumes a, b". Empty if there are no volumes. */
function excludedNotes(volumes: readonly { readonly name: string }[], text: (volumes: string) => string): Note[] {
  const names = volumes.map(({ name }) => name).join(', ');
  return names === ''
    ? []
    : [{ code: 'BackupLacks', message: text(`the volume${volumes.length > 1 ? 's' : ''} ${names}`) }];
}

/** Returns a note if a new or changed VM has volumes that have just been excluded from its backups. */
export function exclusionNotes(before: Vm | VmSet | undefined, after: Vm | VmSet | undefined): Note[] {
  if (after?.kind !== 'vm') return [];
  const alreadyExcluded = before?.kind === 'vm' ? vmVolumes(before).filter(isExcludedFromBackups) : [];
  const added = vmVolumes(after).filter(
    (one) => isExcludedFromBackups(one) && !alreadyExcluded.some(({ uid }) => uid === one.uid),
  );
  const losesSystem = bootOf(after.spec.source) !== undefined && added.some(({ name }) => name === ROOT_VOLUME);
  const boot = losesSystem ? ', and a restored VM has no system to boot' : '';
  return excludedNotes(
    added,
    (volumes) =>
      `new backups of ${after.name} exclude ${volumes}: after the loss of its disk or host, no backup brings that data back${boot}`,
  );
}

/** Returns a note if a restored or test VM has empty volumes, because the backup excluded them. */
export function emptyVolumeNotes({ excluded = [] }: Manifest): Note[] {
  return excludedNotes(excluded, (volumes) => `the backup excludes ${volumes}, so the restored VM has no data there`);
}

/**
 * Returns a note if a VM has data that snapshots lack. It is for taking a snapshot of a whole VM, and for restoring
 * one.
 */
export function snapshotGapNotes(vm: Vm): Note[] {
  const shared = placesOf(vm).filter((place) => isSharedFolder(vm, place));
  if (shared.length > 0)
    return [{ code: 'BackupLacks', message: `only backups have ${dataPlacesText(shared)}, which others use too` }];
  if (unsavedPlaces(vm).length === 0) return [];
  return [{ code: 'BackupLacks', message: `a snapshot has only volumes, and ${vm.name} ${unsavedText(vm)}` }];
}

/** Returns notes on what a backup or export lacks, for a restore, a test or an import. */
export function restoredGapNotes(
  { name, spec, volumes, excluded = [], otherDisks: disks }: Manifest,
  copy: 'backup' | 'export',
): Note[] {
  return gapNotes(copy, name, [...volumes, ...excluded], outsideVolumes(spec, disks));
}

/** Whether a schedule's project and labels match a VM, even if it cannot back that VM up yet, or ever. */
function matchesSchedule({ name, settings }: BackupSchedule, vm: Pick<Vm, 'name' | 'spec'>): boolean {
  return projectOf(name) === projectOf(vm.name) && hasLabels(vm, settings.select);
}

/** Whether the schedule skips VMs without volumes. It does so unless it selects VMs by labels. */
function skipsWithoutVolumes({ settings }: BackupSchedule): boolean {
  return Object.keys(settings.select).length === 0;
}

/**
 * Whether nothing is known of a VM's disks and shares before its first build. They may all become volumes then. If not,
 * the warning `BackupPartial` says so.
 */
function awaitsFirstBuild(vm: Vm): boolean {
  const places = unsavedPlaces(vm);
  return vm.status.evaluated === undefined && places.length > 0 && places.every(({ type }) => type === 'unknown');
}

/** Returns notes on the data of a VM that a schedule does not save. */
export function scheduleGapNotes(state: ClusterState, schedule: BackupSchedule, vm: Vm): Note[] {
  const { name } = vm;
  if (vm.deleting || awaitsFirstBuild(vm) || !matchesSchedule(schedule, vm)) return [];
  // The first backup makes volumes of the guest's own places.
  const taken = inForce(state, 9) ? adoptablePlaces(vm) : [];
  if (taken.length > 0) {
    const rest = unsavedPlaces(vm).filter((place) => !taken.includes(place));
    return gapNotes('backup', name, taken, rest.length === 0 ? [] : [dataPlacesText(rest)]);
  }
  if (hasOnlyUnsavedData(vm)) {
    const message = `it makes no backups of ${name}, which ${unsavedText(vm)}`;
    return [{ code: 'BackupLacks', message }];
  }
  if (vmVolumes(vm).length > 0 || !skipsWithoutVolumes(schedule)) return savedGapNotes(state, vm, 'backup');
  const gaps = unsavedData(vm);
  const message = `it skips ${name}, which has no volumes, so no backup has ${gaps.join(', or ')}`;
  return gaps.length === 0 ? [] : [{ code: 'BackupLacks', message }];
}

/** Describes the data that a VM or set keeps outside its volumes. Empty if no backup schedule matches it. */
function scheduledGaps(state: ClusterState, guest: Vm | VmSet): string[] {
  const spec = specOf(guest);
  const schedules = [...state.table('backupschedule').all()];
  if (!schedules.some((one) => matchesSchedule(one, { name: guest.name, spec }))) return [];
  return guest.kind === 'vm' && !awaitsFirstBuild(guest) ? unsavedData(guest) : outsideVolumes(spec);
}

/**
 * Returns a note if a new or changed VM or set now has unsaved data under a schedule, because it has come under the
 * schedule or has gained such data.
 */
export function newGapNotes(state: ClusterState, before: Vm | VmSet | undefined, after: Vm | VmSet): Note[] {
  const known = before === undefined ? [] : scheduledGaps(state, before);
  const gaps = scheduledGaps(state, after).filter((gap) => !known.includes(gap));
  const message = `no scheduled backup of ${after.name} has ${gaps.join(', or ')}: n3x saves only attached volumes`;
  return gaps.length === 0 ? [] : [{ code: 'BackupLacks', message }];
}
