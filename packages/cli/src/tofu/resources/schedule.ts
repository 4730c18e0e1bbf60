/** The OpenTofu resource `n3x_backup_schedule`. */
import type { z } from 'zod';
import { collectionMethods, DECLARED, findInProject } from './declared.ts';
import { IN_PROJECT, type Resource } from './resource.ts';

const schema = DECLARED.schedule.omit({ kind: true }).extend(IN_PROJECT);
type Settings = z.infer<typeof schema>;

/** A backup schedule. Its backups outlive it. */
export const SCHEDULE: Resource<Settings> = {
  kind: 'backupschedule',
  schema,
  fixed: ['name', 'project', 'target'],
  ...collectionMethods<Settings>(({ id }, { project: _project, ...rest }) => ({
    ...rest,
    kind: 'backupschedule',
    name: id,
  })),
  find: (task) => findInProject(task, 'backupschedule'),
  expected: (settings) => settings,
  delete: ({ cluster, id }) => cluster.context.call('removeBackupSchedule', { params: { name: id } }),
};
