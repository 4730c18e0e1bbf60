/**
 * Removes the backup jobs and snapshots that remain when a project is deleted. A later project with the same name must
 * not inherit them.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { isActive } from '../../model/backup/backup-job.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { volumesOf } from '../snapshot/find.ts';
import { isNeeded } from '../snapshot/keeping.ts';
import type { Transaction } from '../state/transaction.ts';
import { no, type Verdict } from '../verdict.ts';

/**
 * Deletes the ended backup jobs and the unneeded snapshots of a project. If a job is active or a snapshot is still
 * needed, it returns a refusal and changes nothing.
 */
export function clearLeftovers(tx: Transaction, name: string): Verdict | undefined {
  const { state } = tx;
  const jobs = [...state.table('backup').all()].filter((one) => projectOf(one.name) === name);
  const job = jobs.find(isActive);
  if (job !== undefined) {
    const message = `project ${name} has the backup job ${job.name}: wait for it, or run \`n3xctl backup cancel ${job.name}\``;
    return no(ERROR_CODES.refused, message, { name, job: job.name });
  }
  const snapshots = [...state.table('snapshot').all()].filter(({ vm }) => projectOf(vm) === name);
  // A snapshot can still be needed if its volume now belongs to a VM of another project.
  const needed = snapshots.find((one) => one.purpose !== 'backup' && isNeeded(state, one));
  if (needed !== undefined) {
    const subject = volumesOf(state, needed)[0]?.volume.uid ?? needed.vm;
    const message = `project ${name} has the snapshot ${needed.name}: delete it first with \`n3xctl snapshot delete ${subject} ${needed.id}\``;
    return no(ERROR_CODES.refused, message, { name, snapshot: needed.id });
  }
  for (const object of [...jobs, ...snapshots]) tx.delete(object);
  return undefined;
}
