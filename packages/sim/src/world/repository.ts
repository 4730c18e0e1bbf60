/** A restic repository that all hosts reach. It has counters in place of data. */
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import type { SavedState, StoredBackup } from '@n3x/core/model/backup/stored-backup';

/** A restic snapshot: one backup of a VM. */
export interface RepositoryBackup extends StoredBackup {
  /** The job that stored it. Empty for the backups of another cluster. */
  readonly job: string;
  /** The n3x snapshot that the job has read. Undefined for a VM without volumes. */
  readonly snapshot?: string | undefined;
  readonly volumes: Manifest['volumes'];
  /** The content of each volume. */
  readonly contents: readonly number[];
}

/** A saved state of a cluster: a cluster backup. */
export interface RepositoryState extends SavedState {
  readonly vmUids: ReadonlySet<string>;
}

/**
 * The fault that a repository currently has, if any. `full`: writes fail halfway. `refusing`: every request fails.
 * `silent`: no request is answered. `patchy`: a listing leaves out a snapshot, about which restic only warns.
 */
export type Condition = 'fine' | 'full' | 'refusing' | 'silent' | 'patchy';

export class Repository {
  readonly name: string;
  readonly snapshots = new Map<string, RepositoryBackup>();
  readonly states = new Map<string, RepositoryState>();
  /** The jobs that have left data to which no snapshot refers. */
  readonly unused = new Set<string>();
  /** The current locks. The lock of a killed process stays for a while. */
  readonly locks = new Set<{ readonly isExclusive: boolean }>();
  condition: Condition = 'fine';
  /** How often a prune has moved data. A reader that began before then misses files. */
  repacks = 0;

  constructor(name: string) {
    this.name = name;
  }

  /** Whether restic would get a lock now. */
  mayLock(isExclusive: boolean): boolean {
    return [...this.locks].every((other) => !isExclusive && !other.isExclusive);
  }
}
