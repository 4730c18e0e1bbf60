/**
 * The plan of a backup, as `window-plan.ts` makes it and `upload.ts` runs it. A backup stores volumes as files called
 * pieces. A plan splits it into one or more runs of restic.
 */
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import type { FileTree } from './file-tree.ts';
import type { Image } from './pieces.ts';
import type { Restic } from './restic.ts';

/** The VM that a backup stores. */
export interface Source {
  readonly restic: Restic;
  readonly manifest: Manifest;
  /** The id of the snapshot that has the images. */
  readonly snapshot?: string | undefined;
  /** An earlier backup (`id`), and the id of the volume snapshot that it was made from (`base`). */
  readonly parent?: { readonly id: string; readonly base: string } | undefined;
  /** Returns the images. With `sinceBase`, they may include their changes since the snapshot `parent.base`. */
  images(sinceBase: boolean): Promise<readonly Image[]>;
  /** Reports bytes that were read. Throws when the job has ended. */
  count(bytes: number): void;
}

/** Limits the size of one run. A run always takes at least one piece. */
export interface RunLimits {
  /** Maximum bytes that may be new to the repository. */
  readonly newBytes: number;
  /** If the files are staged on disk: maximum bytes of all pieces that are read. */
  readonly stagedBytes?: number | undefined;
}

/** One run of restic. It stores a step (a partial snapshot) or, with `isWhole`, the complete backup. */
export interface Run {
  readonly tree: FileTree;
  readonly isWhole: boolean;
}

/** The work of one backup. It keeps the images open. */
export interface Plan extends AsyncDisposable {
  /** The restic snapshot that the first run builds on. Each later run builds on the one before. */
  readonly parentId: string | undefined;
  /** The total number of bytes that the backup reads from the images. */
  readonly readBytes: number;
  /** The bytes that no run has taken yet, and that may be new to the repository. */
  readonly leftBytes: number;
  /** Plans the next run. Call this only after the previous run has succeeded. */
  next(limits: RunLimits): Promise<Run>;
}
