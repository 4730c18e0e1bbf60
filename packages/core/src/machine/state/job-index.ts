/** Finds the unfinished backup jobs of a VM. Like all indexes, it is derived and never stored. */
import { type BackupJob, isActive } from '../../model/backup/backup-job.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { Counted } from './counted.ts';

export class JobIndex {
  /** By the uid of the VM that a job saves, creates or restores. */
  readonly #byUid = new Counted<string>();
  /** By the name of the VM whose data or backup a job reads. */
  readonly #byName = new Counted<string>();

  /** The names of the jobs, sorted, so that the answer is the same on all hosts. */
  of({ name, uid }: Vm): string[] {
    return [...new Set([...this.#byUid.of(uid), ...this.#byName.of(name)])].sort();
  }

  /** Adds a job to the index, or removes it if `by` is -1. */
  count(job: BackupJob | undefined, by: 1 | -1): void {
    if (job === undefined || !isActive(job)) return;
    const subject = job.saved ?? job.creates ?? job.replaces;
    if (subject !== undefined) this.#byUid.count(subject.uid, job.name, by);
    if (job.vm !== undefined) this.#byName.count(job.vm, job.name, by);
  }
}
