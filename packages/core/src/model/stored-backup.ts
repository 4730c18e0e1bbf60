/** What a repository says about the things that n3x has stored in it. */

/** A backup, or a step on the way to one. */
export interface Stored {
  readonly id: string;
  readonly target: string;
  readonly vm: string;
  readonly vmUid: string;
  /** The name of the cluster that made it. */
  readonly cluster: string;
  readonly clusterId: string;
  /** The moment of its data, by the wall clock of its host. */
  readonly atMs: number;
  /** The log index of its job. Absent before command format 6. */
  readonly order?: number | undefined;
  /** Null when a user asked for it. */
  readonly schedule: string | null;
  /** The `createdIndex` of that schedule, if it has one. */
  readonly scheduleIndex?: number | undefined;
  readonly consistency: string;
  readonly sizeMib: number;
  /** False for a step. */
  readonly isWhole: boolean;
}

/** The content of one repository. */
export interface Listing {
  /** In any order. */
  readonly stored: readonly Stored[];
  /** One line about what could not be read. With it, `stored` may lack any backup. */
  readonly gap?: string;
}
