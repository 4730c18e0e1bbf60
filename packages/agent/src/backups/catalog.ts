/** The backups in a repository. Their tags say all that a list needs, so no cluster has to remember them. */
import type { BackupView } from '@n3x/core/api/vm-backup-routes';
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Manifest } from '@n3x/core/model/backup-job';
import type { Cluster } from '@n3x/core/model/cluster';
import { DEFAULT_PROJECT, projectOf, vmNameSchema } from '@n3x/core/model/vm-name';
import { z } from 'zod';
import type { Restic } from './restic.ts';

/** The tags of a backup, and of a step on the way to one. */
export const [WHOLE_TAG, STEP_TAG] = ['n3x', 'n3x-step'];

const snapshotsSchema = z
  .array(
    z.object({
      id: z.string(),
      time: z.string(),
      hostname: z.string().optional(),
      tags: z.array(z.string()).nullish(),
    }),
  )
  .nullable();

/** A snapshot of restic that n3x has made. */
export interface Stored extends BackupView {
  readonly clusterId: string;
  readonly vmUid: string;
  readonly isWhole: boolean;
}

/** The tags that describe a backup. */
export function tagsOf({ name, uid, cluster, consistency, volumes }: Manifest, schedule: string | undefined): string[] {
  const size = volumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
  const facts = { vm: name, uid, cluster, consistency, size, ...(schedule === undefined ? {} : { schedule }) };
  return Object.entries(facts).map(([key, value]) => `n3x-${key}=${value}`);
}

/** Whether this cluster, or its predecessor before a recovery, has made a backup. */
export function isOwn({ id, recoveries = [] }: Cluster, { clusterId }: Stored): boolean {
  return clusterId === id || recoveries.some(({ fromClusterId }) => fromClusterId === clusterId);
}

/** Whether a backup is younger than its project. An earlier project with the same name had other members. */
export function isOfLivingProject(state: ClusterState, { vm, atMs }: Stored): boolean {
  const project = projectOf(vm);
  if (project === DEFAULT_PROJECT) return true;
  // restic has whole seconds.
  return atMs + 1000 > (state.table('project').get(project)?.createdAtMs ?? Number.POSITIVE_INFINITY);
}

/** Everything that n3x has stored in a repository, newest first. */
export async function listStored(restic: Restic): Promise<Stored[]> {
  const args = ['snapshots', '--no-lock', '--json', '--tag', WHOLE_TAG, '--tag', STEP_TAG];
  const { stdout } = await restic.run(args, { isImpatient: true });
  const parsed = snapshotsSchema.safeParse(parseJson(stdout));
  if (!parsed.success)
    throw new N3xError('N3X_DRIVER', `restic's list of target ${restic.target.name} is not readable`);
  const all = (parsed.data ?? []).flatMap(({ id, time, hostname = '', tags }): Stored[] => {
    const fact = (key: string) => tags?.find((tag) => tag.startsWith(`n3x-${key}=`))?.split('=')[1];
    const [vm, vmUid, clusterId] = [vmNameSchema.safeParse(fact('vm')).data, fact('uid'), fact('cluster')];
    if (vm === undefined || vmUid === undefined || clusterId === undefined) return [];
    return [
      {
        ...{ id, target: restic.target.name, vm, vmUid, clusterId, cluster: hostname, atMs: Date.parse(time) },
        ...{ schedule: fact('schedule') ?? null, consistency: fact('consistency') ?? '' },
        ...{ sizeMib: Number(fact('size')) || 0, isWhole: tags?.includes(WHOLE_TAG) === true },
      },
    ];
  });
  return all.sort((a, b) => b.atMs - a.atMs);
}
