/** Writes the notes that `cluster restore` shows about backups, schedules and backup targets. */
import { newestFirst } from '@n3x/core/machine/backup/stored';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type BackupTarget, TARGET_FILES, type TargetSettings } from '@n3x/core/model/backup/backup-target';
import { idsOf, type Listing, type SavedState } from '@n3x/core/model/backup/stored-backup';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { noteOn } from '@n3x/core/recovery/total-loss';

/** Returns notes on the restored VMs whose backups are newer than the state, or missing from the repository. */
export function backupNotes(state: ClusterState, { stored }: Listing, saved: SavedState): string[] {
  const complete = stored.filter(({ isWhole }) => isWhole);
  const uids = new Set(complete.map(({ vmUid }) => vmUid));
  const ids = new Set(complete.flatMap(idsOf));
  // The VMs that expect volumes from a backup, but have no complete one, neither their own nor the one that they were
  // restored from.
  const unsaved = [...state.vms()]
    .filter(({ volumes }) => volumes?.some(({ origin }) => origin?.type === 'outside'))
    .filter(({ uid, restoredFrom = '' }) => !uids.has(uid) && !ids.has(restoredFrom));
  const newer = complete.filter(({ clusterId, order = 0 }) => clusterId === saved.clusterId && order > saved.index);
  return [
    ...noteOn(
      [...new Set(newer.map(({ vm }) => vm))],
      (names) => `the backups of ${names} are newer than the state, which lacks any later change of their settings`,
    ),
    ...noteOn(
      unsaved.map(({ name }) => name),
      (names) => `this repository has no backup of ${names}`,
    ),
  ];
}

/**
 * Returns a note on backups made by a later cluster that descends from the saved one. That cluster may have been a
 * drill, so its backups are only listed, not restored.
 */
export function successorNotes(state: ClusterState, { stored, states = [] }: Listing, saved: SavedState): string[] {
  const later = states.filter(({ formerly }) => formerly.some(({ clusterId }) => clusterId === saved.clusterId));
  const ids = new Set(later.map(({ clusterId }) => clusterId));
  const backups = newestFirst(state, stored).filter(({ isWhole, clusterId }) => isWhole && ids.has(clusterId));
  const newestPerVm = [...Map.groupBy(backups, ({ vmUid }) => vmUid).values()].flatMap(([one]) => one ?? []);
  return noteOn(
    newestPerVm.map(({ id, vm }) => `${shortId(id)} of ${vm}`),
    (list) =>
      `the cluster got a new id after this state was saved, and its later backups are not restored: ${list}. \`n3xctl backup restore ID\` takes one, with --in-place if its VM exists`,
  );
}

/**
 * Returns a note for each schedule that backs up to a target other than `source`, because that target may have been
 * lost with the cluster.
 */
export function scheduleNotes(state: ClusterState, source: string): string[] {
  return [...state.table('backupschedule').all()]
    .filter(({ settings }) => settings.target !== source)
    .map(({ name, settings: { target, copyTo } }) => {
      const set = `n3xctl backup schedule set ${name} --target ${source}${copyTo === source ? ' --no-copy-to' : ''}`;
      return `schedule ${name} backs up to ${target}. If that is lost too, run \`${set}\` and \`n3xctl backup target delete ${target}\``;
    });
}

/** Returns a note on the settings of a target that the restore has changed. */
export function filesNotes(name: string, before: TargetSettings | undefined, now: TargetSettings): string[] {
  const known = Object.values(before ?? {});
  return noteOn(
    Object.values(now).flatMap((value) => (value === undefined || known.includes(value) ? [] : value)),
    (values) =>
      `backup target ${name} now uses ${values}, also on hosts that join. \`n3xctl backup target set\` names other files`,
  );
}

/**
 * Returns a note on the files of a target that an admin must still provide on hosts that join. `lost` names the secrets
 * that are not restored.
 */
export function standInNotes(
  state: ClusterState,
  { name, settings }: Pick<BackupTarget, 'name' | 'settings'>,
  given: TargetSettings,
  lost: readonly string[],
): string[] {
  const delivered = [...state.table('secret').all()].filter((one) => one.hosts === 'all' && !lost.includes(one.name));
  // Take the files that the target's settings name and that differ from the given ones. Leave out those that n3x
  // delivers to every host as secrets.
  const lacking = TARGET_FILES.flatMap((field) => (settings[field] !== given[field] && settings[field]) || []).filter(
    (path) => !delivered.some((one) => path.endsWith(`/secrets/${one.name}`)),
  );
  return noteOn(
    lacking,
    (list) =>
      `only this host uses the files that you gave. The others need ${list} for backup target ${name}, unless \`n3xctl backup target set\` names other files`,
  );
}
