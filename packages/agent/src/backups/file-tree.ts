/** Describes the virtual tree of files that one run of `restic backup` sees. The files do not exist on disk. */
import { N3xError } from '@n3x/core/base/errors';

/** One file. restic takes it from the parent snapshot if that has it with the same size and time. */
export interface TreeFile {
  readonly name: string;
  /** Size of the file. The content may turn out to be shorter, and restic stores what it has read. */
  readonly bytes: number;
  readonly timeMs: number;
  /**
   * Absent if the parent snapshot has the file. Files are read one at a time, in the order of their paths. The result may
   * be a part of `buffer`, which has `bytes` or more.
   */
  readonly read?: (buffer: Buffer) => Promise<Buffer>;
}

export interface TreeFolder {
  readonly name: string;
  /** Sorted by name, and the same at each call. */
  entries(): readonly (TreeFile | TreeFolder)[];
}

/**
 * The files of one snapshot. `lastFile` is the one that restic reads last. It always has `read`, and holds the index of
 * the other files.
 */
export interface FileTree {
  readonly root: TreeFolder;
  /** The number of files with `read`, which restic must read. */
  readonly newFiles: number;
  /** The number of files without `read`, which restic must take from the parent snapshot. */
  readonly knownFiles: number;
  readonly lastFile: TreeFile;
}

/** Thrown when restic did not reuse exactly the expected files from the parent snapshot. */
export class ParentLost extends N3xError {
  constructor(target: string) {
    super('N3X_CORRUPT', `backup target ${target} is losing data: run \`n3xctl backup verify --target ${target}\``);
  }
}

/** A folder with these entries. */
export function folderWith(name: string, entries: readonly (TreeFile | TreeFolder)[]): TreeFolder {
  return { name, entries: () => entries };
}

/** A file that restic always reads, because it has the present time. */
export function newFile(name: string, bytes: number, content: () => Buffer | Promise<Buffer>): TreeFile {
  return { name, bytes, timeMs: Date.now(), read: async () => content() };
}
