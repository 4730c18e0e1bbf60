/**
 * Lists the backups in a restic repository. Their tags hold everything that a listing needs, so no cluster has to
 * remember them. A large backup takes several runs of restic, and each run before the last leaves a partial snapshot,
 * called a step.
 */

import { basename } from 'node:path';
import type { BackupHeader } from '@n3x/core/api/backup-file';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import { withMergedBackups } from '@n3x/core/machine/backup/merged';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import type { Listing, SavedState, StoredBackup } from '@n3x/core/model/backup/stored-backup';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import { vmNameSchema } from '@n3x/core/model/vm/vm-name';
import type { BackupFacts } from '@n3x/core/ports/backups';
import { z } from 'zod';
import type { Restic } from './restic.ts';
import { ResticError } from './restic-error.ts';

/** The tags of a complete backup, and of a step. */
export const COMPLETE_TAG = 'n3x';
export const STEP_TAG = 'n3x-step';
/**
 * The tag of the backup of a template (an image that was made from a VM). It has the same files as the backup of a VM
 * with one volume.
 */
export const TEMPLATE_TAG = 'n3x-template';
/** The tag of a cluster's state. */
export const STATE_TAG = 'n3x-state';

/** Maximum number of additional runs of restic for one listing. */
const REREADS_MAX = 4;
/** Maximum number of snapshot ids in one run. */
const IDS_MAX = 10_000;

const snapshotsSchema = z
  .array(
    z.object({
      id: z.string(),
      time: z.string(),
      hostname: z.string().optional(),
      original: z.string().optional(),
      tags: z.array(z.string()).nullish(),
      paths: z.array(z.string()).nullish(),
    }),
  )
  .nullable();

/** The tags that describe a backup. Its `order` is the log index of its job. */
export function tagsOf({ name, uid, cluster, consistency, volumes }: Manifest, facts: BackupFacts): string[] {
  const size = volumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
  const { schedule, order, scheduleIndex } = facts;
  const tags = { vm: name, uid, cluster, consistency, size, schedule, order, 'schedule-index': scheduleIndex };
  return Object.entries(tags).flatMap(([key, value]) => ((value ?? null) === null ? [] : `n3x-${key}=${value}`));
}

/** The additional tags of a step. All steps of one backup have the same time, so a number orders them. */
export function stepTags(number: number): string[] {
  return [STEP_TAG, `n3x-number=${number}`];
}

/** The tags that describe a backup of the cluster's state. */
export function stateTags(
  { clusterId, index, madeOn }: BackupHeader,
  cluster: Pick<Cluster, 'recoveries' | 'merges'> = {},
): string[] {
  const formerly = [
    ...(cluster.merges ?? []).flatMap(({ clusters, atMs }) => clusters.slice(-1).map(({ id }) => ({ id, atMs }))),
    ...(cluster.recoveries ?? []).map(({ fromClusterId: id, atMs }) => ({ id, atMs })),
  ].map(({ id, atMs }) => `n3x-formerly=${id}@${Math.round(atMs)}`);
  return [STATE_TAG, `n3x-cluster=${clusterId}`, `n3x-order=${index}`, `n3x-host=${madeOn}`, ...formerly];
}

function statesIn(snapshots: SnapshotsRead['snapshots']): SavedState[] {
  return snapshots.flatMap(({ id, time, hostname = '', tags }) => {
    if (!tags?.includes(STATE_TAG)) return [];
    const tagValues = (key: string) =>
      tags.flatMap((tag) => (tag.startsWith(`n3x-${key}=`) && tag.split('=')[1]) || []);
    const [clusterId] = tagValues('cluster');
    const [host = ''] = tagValues('host');
    const index = Number(tagValues('order')[0]);
    const atMs = Date.parse(time);
    // Each value is `ID@TIME`: an earlier id of the cluster (32 hex digits), and the time of the recovery that ended
    // it.
    const formerly = tagValues('formerly').map((one) => ({ clusterId: one.slice(0, 32), atMs: Number(one.slice(33)) }));
    if (clusterId === undefined || Number.isNaN(index + atMs)) return [];
    return { id, cluster: hostname, clusterId, host, index, atMs, formerly };
  });
}

type Listed = SnapshotsRead['snapshots'][number];

/** The tag that connects a backup with the snapshots of its folders (folder-parts.ts). */
function linkOf({ tags }: Listed, tag: 'part' | 'parts'): { key: string; number: number } | undefined {
  const [key, number] =
    tags
      ?.find((one) => one.startsWith(`n3x-${tag}=`))
      ?.split(/[=/]/)
      .slice(1) ?? [];
  return key === undefined ? undefined : { key, number: Number(number) };
}

/** The snapshots with the folders of these backups, each with the position of its volume and its path. */
export async function partsOf(restic: Restic, backups: readonly string[]) {
  const { snapshots } = await readAll(restic);
  const owners = new Map(
    snapshots.flatMap((one) => (backups.includes(one.id) ? [[linkOf(one, 'parts')?.key, one.id] as const] : [])),
  );
  return snapshots.flatMap((one) => {
    const link = linkOf(one, 'part');
    const backup = link && owners.get(link.key);
    return link === undefined || backup === undefined
      ? []
      : { id: one.id, backup, position: link.number, path: `/${basename(one.paths?.[0] ?? '')}` };
  });
}

/** Hides the parts of backups. A part without its backup counts as a step, and so does a backup that lacks a part. */
function withoutParts(snapshots: readonly Listed[], isComplete: boolean): Listed[] {
  const keys = new Set(snapshots.map((one) => linkOf(one, 'parts')?.key));
  const positions = Map.groupBy(
    snapshots.flatMap((one) => linkOf(one, 'part') ?? []),
    ({ key }) => key,
  );
  const asStep = (one: Listed) => ({
    ...one,
    tags: [STEP_TAG, ...(one.tags ?? []).filter((tag) => tag !== COMPLETE_TAG)],
  });
  return snapshots.flatMap((one) => {
    const part = linkOf(one, 'part');
    const parts = linkOf(one, 'parts');
    if (part !== undefined) return keys.has(part.key) || !isComplete ? [] : asStep(one);
    const isLacking =
      parts !== undefined && new Set(positions.get(parts.key)?.map(({ number }) => number)).size < parts.number;
    return isLacking && isComplete ? asStep(one) : one;
  });
}

/** What one run of restic has read. */
interface SnapshotsRead {
  readonly snapshots: NonNullable<z.infer<typeof snapshotsSchema>>;
  /** Whether restic wrote nothing to stderr. */
  readonly isClean: boolean;
  /** The first digits of the id of a snapshot that the server did not send. If set, the run was aborted. */
  readonly refused?: string | undefined;
}

/** Runs `restic snapshots`, with extra arguments that may select some snapshots. */
async function readSnapshots(restic: Restic, args: readonly string[]): Promise<SnapshotsRead> {
  try {
    const { stdout, stderr } = await restic.run(['snapshots', '--no-lock', '--json', ...args], { isImpatient: true });
    const parsed = snapshotsSchema.safeParse(parseJson(stdout));
    if (parsed.success) return { snapshots: parsed.data ?? [], isClean: stderr === '' };
  } catch (error) {
    const request = error instanceof ResticError && error.problem === 'other' ? error.gaveUpOn : undefined;
    if (request?.type !== 'snapshot') throw error;
    return { snapshots: [], isClean: false, refused: request.id };
  }
  throw new N3xError('N3X_DRIVER', `restic's list of target ${restic.target.name} is not readable`);
}

/** The newest step of a VM, unless a backup has followed it. Rejects when the repository cannot be listed. */
export async function lastStep(
  restic: Restic,
  { uid, cluster }: Manifest,
): Promise<{ readonly id: string; readonly number: number } | undefined> {
  const { snapshots } = await readSnapshots(restic, ['--tag', `n3x-uid=${uid},n3x-cluster=${cluster}`]);
  const ofVm = snapshots
    .filter((one) => linkOf(one, 'part') === undefined)
    .map(({ id, time, tags }) => {
      const numberTag = (key: string) => Number(tags?.find((tag) => tag.startsWith(`n3x-${key}=`))?.split('=')[1]) || 1;
      const isStep = tags?.includes(STEP_TAG) === true;
      return { id, isStep, order: numberTag('order'), atMs: Date.parse(time), number: numberTag('number') };
    });
  // Sort by job, then by time. Within one backup, the steps come first, in their own order.
  const last = ofVm
    .sort((a, b) => a.order - b.order || a.atMs - b.atMs || Number(b.isStep) - Number(a.isStep) || a.number - b.number)
    .at(-1);
  return last?.isStep === true ? last : undefined;
}

function unreadableText({ target }: Restic, unread: readonly string[]): string {
  const [id = ''] = unread;
  const what = unread.length === 1 ? 'a snapshot' : `${unread.length} snapshots`;
  const file = `snapshots/${id}${unread.length === 1 ? '' : ' (the first)'}`;
  return `restic cannot read ${what} in backup target ${target.name}: repair or delete the file ${file} in its repository`;
}

/**
 * Returns all readable snapshots, and the ids of the unreadable ones. restic skips what it cannot read, and still exits
 * with 0. Its warnings may also be harmless, so after any warning the result is compared with the repository's list of
 * snapshot files.
 */
async function readAll(
  restic: Restic,
): Promise<Pick<SnapshotsRead, 'snapshots'> & { readonly unread: readonly string[] }> {
  const reads = [await readSnapshots(restic, [])];
  const snapshots = () => reads.flatMap((read) => read.snapshots);
  const unreadOf = (ids: readonly string[]): string[] => {
    const known = new Set(snapshots().map(({ id }) => id));
    return ids.filter((id) => !known.has(id));
  };
  const ids = reads[0]?.isClean === true ? [] : await restic.list('snapshots');
  // Read the missing ids again. They may be new, damaged only in the cache, or left out by an aborted run.
  while (reads.length <= REREADS_MAX) {
    const wanted = unreadOf(ids).filter((id) => !reads.some(({ refused }) => refused && id.startsWith(refused)));
    if (wanted.length === 0) break;
    const read = await readSnapshots(restic, ['--no-cache', ...wanted.slice(0, IDS_MAX)]);
    reads.push(read);
    if (read.refused === undefined && wanted.length <= IDS_MAX) break;
  }
  return { snapshots: snapshots(), unread: unreadOf(ids) };
}

/** The snapshots with one of these tags. */
function storedIn(restic: Restic, snapshots: SnapshotsRead['snapshots'], ...wanted: string[]): StoredBackup[] {
  return snapshots.flatMap(({ id, time, hostname = '', tags, original }): StoredBackup[] => {
    if (!tags?.some((tag) => wanted.includes(tag))) return [];
    const tagValue = (key: string) => tags.find((tag) => tag.startsWith(`n3x-${key}=`))?.split('=')[1];
    const vm = vmNameSchema.safeParse(tagValue('vm')).data;
    const vmUid = tagValue('uid');
    const clusterId = tagValue('cluster');
    if (vm === undefined || vmUid === undefined || clusterId === undefined) return [];
    return [
      {
        id,
        target: restic.target.name,
        ...(original !== undefined && { original }),
        vm,
        vmUid,
        clusterId,
        cluster: hostname,
        atMs: Date.parse(time),
        schedule: tagValue('schedule') ?? null,
        consistency: tagValue('consistency') ?? '',
        order: Number(tagValue('order')) || undefined,
        scheduleIndex: Number(tagValue('schedule-index')) || undefined,
        sizeMib: Number(tagValue('size')) || 0,
        isWhole: tags.includes(COMPLETE_TAG) || tags.includes(TEMPLATE_TAG),
      },
    ];
  });
}

/** The templates in a repository. Rejects when it cannot be listed. */
export async function listTemplates(restic: Restic): Promise<StoredBackup[]> {
  return storedIn(restic, (await readSnapshots(restic, ['--tag', TEMPLATE_TAG])).snapshots, TEMPLATE_TAG);
}

/** Like {@link listStored}, as a cluster sees it: the backups of the clusters that have merged into it are its own. */
export async function listFor({ cluster }: ClusterState, restic: Restic): Promise<Listing> {
  return withMergedBackups(cluster, await listStored(restic));
}

/** Everything that n3x has stored in a repository. Rejects when the repository cannot be listed at all. */
export async function listStored(restic: Restic): Promise<Listing> {
  const { snapshots, unread } = await readAll(restic);
  const states = statesIn(snapshots);
  const templates = storedIn(restic, snapshots, TEMPLATE_TAG);
  return {
    stored: storedIn(restic, withoutParts(snapshots, unread.length === 0), COMPLETE_TAG, STEP_TAG),
    ...(states.length > 0 && { states }),
    ...(templates.length > 0 && { templates }),
    ...(unread.length > 0 && { gap: unreadableText(restic, unread) }),
  };
}
