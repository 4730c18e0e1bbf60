/** What single files need of a volume that is a folder. It is read without the appliance. */
import type { GuestFile } from '@n3x/core/api/backup-content-routes';

/** The latest time of a file in a listing: the end of the year 9999, in seconds. */
export const TIME_MAX = 253_402_300_799;

/** One page of a directory, sorted by name. */
export interface Page {
  readonly files: GuestFile[];
  readonly total: number;
}

/** The files of a folder. `names` is a path from its top. No method follows a link. */
export interface FolderFiles {
  /** The top, and then each file on the path. It ends early at one that is missing, or after one that is no directory. */
  along(names: readonly string[]): Promise<GuestFile[]>;
  page(names: readonly string[], offset: number, limit: number): Promise<Page>;
  /** The content of a regular file. */
  content(names: readonly string[]): AsyncIterable<Buffer>;
  /** A directory as a tar archive of `.`. */
  archive(names: readonly string[]): AsyncIterable<Buffer>;
}

/** One folder of a backup or a snapshot. */
export interface Folder {
  readonly name: string;
  /** Where the guest mounts it. */
  readonly mountPoint: string | undefined;
  readonly files: FolderFiles;
}

/** Counts all entries, and keeps only those of one page. */
export async function pageOf(entries: AsyncIterable<GuestFile>, offset: number, limit: number): Promise<Page> {
  const files: GuestFile[] = [];
  let total = 0;
  for await (const file of entries) if (total++ >= offset && files.length < limit) files.push(file);
  return { files, total };
}

/** The paths from `top` to each of the names, with `top` itself. */
export function pathsAlong(top: string, names: readonly string[]): string[] {
  return [top, ...names.map((_, at) => [top, ...names.slice(0, at + 1)].join('/'))];
}
