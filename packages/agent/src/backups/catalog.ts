/** The backups in a repository. Their tags say all that a list needs, so no cluster has to remember them. */
import { N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup-job';
import type { Listing, Stored } from '@n3x/core/model/stored-backup';
import { vmNameSchema } from '@n3x/core/model/vm-name';
import type { BackupFacts } from '@n3x/core/ports/backups';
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

/** The tags that describe a backup. */
export function tagsOf({ name, uid, cluster, consistency, volumes }: Manifest, facts: BackupFacts): string[] {
  const size = volumes.reduce((sum, { sizeMib }) => sum + sizeMib, 0);
  const { schedule, order, scheduleIndex } = facts;
  const tags = { vm: name, uid, cluster, consistency, size, schedule, order, 'schedule-index': scheduleIndex };
  return Object.entries(tags).flatMap(([key, value]) => ((value ?? null) === null ? [] : `n3x-${key}=${value}`));
}

/** Everything that n3x has stored in a repository. */
export async function listStored(restic: Restic): Promise<Listing> {
  const args = ['snapshots', '--no-lock', '--json', '--tag', WHOLE_TAG, '--tag', STEP_TAG];
  const { stdout } = await restic.run(args, { isImpatient: true });
  const parsed = snapshotsSchema.safeParse(parseJson(stdout));
  if (!parsed.success)
    throw new N3xError('N3X_DRIVER', `restic's list of target ${restic.target.name} is not readable`);
  const stored = (parsed.data ?? []).flatMap(({ id, time, hostname = '', tags }): Stored[] => {
    const fact = (key: string) => tags?.find((tag) => tag.startsWith(`n3x-${key}=`))?.split('=')[1];
    const [vm, vmUid, clusterId] = [vmNameSchema.safeParse(fact('vm')).data, fact('uid'), fact('cluster')];
    if (vm === undefined || vmUid === undefined || clusterId === undefined) return [];
    return [
      {
        ...{ id, target: restic.target.name, vm, vmUid, clusterId, cluster: hostname, atMs: Date.parse(time) },
        ...{ schedule: fact('schedule') ?? null, consistency: fact('consistency') ?? '' },
        ...{ order: Number(fact('order')) || undefined, scheduleIndex: Number(fact('schedule-index')) || undefined },
        ...{ sizeMib: Number(fact('size')) || 0, isWhole: tags?.includes(WHOLE_TAG) === true },
      },
    ];
  });
  return { stored };
}
