/** What the writers of both formats have in common. */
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
  /** An earlier backup, and the id of the snapshot that it was made from. */
  readonly parent?: { readonly id: string; readonly base: string } | undefined;
  /** The images. With `sinceBase`, they may have their changes since that snapshot. */
  images(sinceBase: boolean): Promise<readonly Image[]>;
  /** Is told of bytes that were read, and throws when the job has ended. */
  count(bytes: number): void;
}

/** The size of one run. It takes at least one piece. */
export interface RunLimits {
  /** Maximum bytes that may be new to the repository. */
  readonly newBytes: number;
  /** For a tree that is staged: maximum bytes of all pieces that are read. */
  readonly stagedBytes?: number | undefined;
}

/** One snapshot on the way to a backup, or the backup itself. */
export interface Run {
  readonly tree: FileTree;
  readonly isWhole: boolean;
}

/** The work of one backup. It keeps the images open. */
export interface Plan extends AsyncDisposable {
  /** The restic snapshot that the first run builds on. Each later run builds on the one before. */
  readonly parentId: string | undefined;
  readonly readBytes: number;
  /** The bytes that no run has taken yet, and that may be new to the repository. */
  readonly leftBytes: number;
  /** Call this only after the previous run has gone well. */
  next(limits: RunLimits): Promise<Run>;
}
