/** The interface for access to single files of a repository, whatever kind of storage holds them. */
import type { Access } from './credentials.ts';
import type { Target } from './restic-error.ts';
import type { ResticHost } from './restic-host.ts';

/** The operations that exist only for a repository in a file system. Names are paths relative to its root. */
export interface RepositoryDisk {
  /** Undefined when the file does not exist. */
  bytesOf(name: string): Promise<number | undefined>;
  /** Copies a file from this host into the repository. A failure may leave a partial file. */
  put(source: string, name: string): Promise<void>;
  freeBytes(): Promise<number>;
  /** The packs (data files) that restic has begun to write, and has not finished. */
  unfinished(): Promise<string[]>;
}

/** The files of one repository. Methods reject with `N3xError`, or with the signal's reason. */
export interface RepositoryFiles {
  /** Removes these files, and ignores those that do not exist. */
  remove(names: readonly string[]): Promise<void>;
  /** Probes whether the server is append-only, which means that it deletes nothing but locks. */
  isAppendOnly?(): Promise<boolean>;
  /** Absent for REST and S3. */
  readonly disk?: RepositoryDisk;
}

/** How to reach a repository. */
export interface RepositoryContext {
  readonly target: Target;
  readonly host: ResticHost;
  readonly access: Access;
  readonly signal: AbortSignal;
}
