/** Invariants of backups. */
import { isActive } from '../../model/backup/backup-job.ts';
import { targetsOf } from '../../model/backup/backup-schedule.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { findProject } from '../project/find.ts';
import type { ClusterState } from '../state/state.ts';
import { BACKUPS_MAX, isReader, RESTORES_MAX } from './turns.ts';

/**
 * Adds violations to `found`. Schedules and active jobs must have their target, and no host may run too many jobs.
 * During a prune, only jobs that read one backup may use the target.
 */
export function checkBackups(state: ClusterState, found: string[]): void {
  const targets = state.table('backuptarget');
  for (const { name, settings } of state.table('backupschedule').all()) {
    if (targetsOf(settings).some((one) => targets.get(one) === undefined))
      found.push(`backup schedule ${name} has no target`);
    if (findProject(state, projectOf(name)) === undefined) found.push(`backup schedule ${name} has no project`);
  }
  for (const { name, settings, keys } of targets.all()) {
    if (settings.keyFile === undefined && !keys?.own.includes('key')) found.push(`backup target ${name} has no key`);
  }
  const jobs = [...state.table('backup').all()].filter((job) => isActive(job) && job.target !== undefined);
  const running = jobs.filter((job) => job.state === 'running');
  for (const { name, target = '', source = target } of jobs)
    if (!(targets.get(target) && targets.get(source))) found.push(`job ${name} has no target`);
  for (const job of running) {
    const others = running.filter(({ name, target }) => name !== job.name && target === job.target);
    const competingJobs = others.filter(({ hostId, type }) => hostId === job.hostId && type === job.type);
    if (competingJobs.length >= Math.max(BACKUPS_MAX, job.type === 'restore' ? RESTORES_MAX : 0))
      found.push(`${job.host} runs ${job.name} and ${competingJobs.length} more`);
    const intruder = job.type === 'prune' ? others.find((other) => !isReader(other)) : undefined;
    if (intruder !== undefined) found.push(`${intruder.name} runs during ${job.name}`);
  }
}
