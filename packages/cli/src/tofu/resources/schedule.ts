/** The OpenTofu resource `n3x_backup_schedule`. */

import type { z } from 'zod';
import { ACCEPT } from './consent.ts';
import { collectionMethods, DECLARED, findInProject } from './declared.ts';
import { IN_PROJECT, type Resource } from './resource.ts';

const schema = DECLARED.schedule.omit({ kind: true }).extend({ ...IN_PROJECT, ...ACCEPT });
type Settings = z.infer<typeof schema>;

/** A backup schedule. Its backups outlive it. */
export const SCHEDULE: Resource<Settings> = {
  kind: 'backupschedule',
  schema,
  fixed: ['name', 'project', 'target'],
  ...collectionMethods<Settings>(({ id }, { project: _project, accept: _accept, ...rest }) => ({
    ...rest,
    kind: 'backupschedule',
    name: id,
  })),
  find: (task) => findInProject(task, 'backupschedule'),
  expected: (settings) => ({ ...settings, accept: undefined }),
  delete: ({ cluster, id }) => cluster.context.call('removeBackupSchedule', { params: { name: id } }),
};
