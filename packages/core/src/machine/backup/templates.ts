/**
 * Tracks the backups of templates, which are images made from a VM. Such an image cannot be fetched again from a
 * source, so each backup job also stores the templates on its host that the target lacks.
 */
import type { BackupJob } from '../../model/backup/backup-job.ts';
import type { Listing, StoredBackup } from '../../model/backup/stored-backup.ts';
import { isLostIndex } from '../../model/cluster/cluster.ts';
import { copyOn, type Image, imageIndex } from '../../model/image/image.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { type BackupCommand, TEMPLATES_MAX } from './commands.ts';
import { activeJobs } from './queue.ts';
import { isOwn } from './stored.ts';

/** The id of an image, and that of its backup. */
export type SavedTemplate = NonNullable<BackupCommand<'backupEnd'>['templates']>[number];

function backupIn({ backups }: Image, target: string | undefined): string | undefined {
  return backups?.find((one) => one.target === target)?.id;
}

/**
 * Returns the templates that a job must store unless its target has them. With `includesKnown`, also returns those that
 * the cluster's state already records in that target. Only templates with a complete copy on the job's host count.
 */
export function templatesFor(state: ClusterState, job: BackupJob, includesKnown: boolean): Image[] {
  const { hostId, target, index } = job;
  const held = [...state.table('image').all()].filter(
    (one) => one.source.type === 'vm' && copyOn(one, hostId)?.isWhole,
  );
  if (held.length === 0) return [];
  // The hosts that hold a template begin their nightly backups at the same time, and one upload is enough.
  const earlier = activeJobs(state).filter(
    (one) => one.type === job.type && one.target === target && one.state === 'running' && one.index < index,
  );
  const lacking = held.filter(
    (image) => backupIn(image, target) === undefined && !earlier.some((one) => copyOn(image, one.hostId)?.isWhole),
  );
  const known = includesKnown ? held.filter((image) => backupIn(image, target) !== undefined) : [];
  return [...lacking, ...known].slice(0, TEMPLATES_MAX);
}

/**
 * Returns one backup for each image that this cluster has backed up. If there are several, every host chooses the same
 * backup.
 */
export function savedTemplates(state: ClusterState, templates: readonly StoredBackup[]): SavedTemplate[] {
  const own = templates.filter((one) => isOwn(state, one)).sort((a, b) => (a.id < b.id ? 1 : -1));
  // For the backup of a template, `vmUid` holds the id of the image.
  return [...new Map(own.map(({ vmUid, id }) => [vmUid, { image: vmUid, backup: id }])).values()];
}

function putBackup(tx: Transaction, image: Image, target: string, id: string | undefined): void {
  if (backupIn(image, target) === id) return;
  const { backups: before = [], ...rest } = image;
  const backups = [...(id === undefined ? [] : [{ target, id }]), ...before.filter((one) => one.target !== target)];
  tx.put<Image>(backups.length === 0 ? rest : { ...rest, backups });
}

/** Records that a target has these templates. */
export function noteTemplates(tx: Transaction, target: string, saved: readonly SavedTemplate[] = []): void {
  for (const image of saved.length === 0 ? [] : [...tx.state.table('image').all()]) {
    const id = saved.find((one) => one.image === image.id)?.backup;
    if (id !== undefined && image.content !== undefined) putBackup(tx, image, target, id);
  }
}

/** Forgets all backups of templates in a target that is being removed. */
export function forgetTemplates(tx: Transaction, target: string): void {
  for (const image of [...tx.state.table('image').all()]) putBackup(tx, image, target, undefined);
}

/** The ids of the backups whose image was deleted. An image that a recovery has lost was not deleted. */
export function expiredTemplates(state: ClusterState, target: string, { templates = [] }: Listing): string[] {
  if (state.table('backuptarget').get(target)?.unreadable !== undefined) return [];
  const existingIds = new Set([...state.table('image').all()].map(({ id }) => id));
  return templates
    .filter(
      (one) => isOwn(state, one) && !existingIds.has(one.vmUid) && !isLostIndex(state.cluster, imageIndex(one.vmUid)),
    )
    .map(({ id }) => id);
}
