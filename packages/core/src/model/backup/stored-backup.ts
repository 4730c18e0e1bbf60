/** The contents of a restic repository as n3x lists them: backups, their steps, and copies of the cluster's state. */

/** A backup, or a step: a partial backup that a long job stores, so that its next attempt can build on it. */
export interface StoredBackup {
  readonly id: string;
  readonly target: string;
  /** Of a copy: the id of the backup in its first target. */
  readonly original?: string | undefined;
  readonly vm: string;
  readonly vmUid: string;
  /** The name of the cluster that made it. */
  readonly cluster: string;
  readonly clusterId: string;
  /** The moment of its data, by the wall clock of its host. */
  readonly atMs: number;
  /** The log index of its job. Absent in the backups of early releases. */
  readonly order?: number | undefined;
  /** Null when a user asked for it. */
  readonly schedule: string | null;
  /** The `createdIndex` of that schedule, if it has one. */
  readonly scheduleIndex?: number | undefined;
  /**
   * Set if a merge has brought it: the log index of that merge, and whether the backup had reached the `agingIndex` of
   * its schedule in the merged cluster.
   */
  readonly merge?: { readonly index: number; readonly isAging: boolean } | undefined;
  /** Whether its guest was `stopped`, `running`, or `quiesced` (had frozen its file systems). */
  readonly consistency: string;
  readonly sizeMib: number;
  /** Whether it is a complete backup. False for a step. */
  readonly isWhole: boolean;
}

/** The ids by which a cluster may know a backup. */
export function idsOf({ id, original }: Pick<StoredBackup, 'id' | 'original'>): string[] {
  return original === undefined ? [id] : [id, original];
}

/** A copy of a cluster's state. */
export interface SavedState extends Pick<StoredBackup, 'id' | 'cluster' | 'clusterId' | 'atMs'> {
  /** It has all changes up to this log index. */
  readonly index: number;
  /** The host that stored it. */
  readonly host: string;
  /** The cluster's earlier ids, each with the time of the recovery that ended it. */
  readonly formerly: readonly { readonly clusterId: string; readonly atMs: number }[];
}

/** The content of one repository. */
export interface Listing {
  /** In any order. */
  readonly stored: readonly StoredBackup[];
  /** In any order. Absent when there are none. */
  readonly states?: readonly SavedState[];
  /** The backups of images. Their `vm` and `vmUid` hold the image's name and id. Absent when there are none. */
  readonly templates?: readonly StoredBackup[];
  /** One line about what could not be read. If it is set, any backup may be missing from `stored`. */
  readonly gap?: string;
}
