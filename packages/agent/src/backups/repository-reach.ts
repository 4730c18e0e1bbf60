/** What n3x can do with single files of a repository, whatever stores them. */
import type { Access } from './credentials.ts';
import type { Target } from './restic-error.ts';
import type { ResticHost } from './restic-host.ts';

/** What only a repository in a file system has. Names are paths from its root. */
export interface RepositoryDisk {
  /** Undefined when the file does not exist. */
  bytesOf(name: string): Promise<number | undefined>;
  /** Copies a file of this host. After a failure, a part of it may be there. */
  put(source: string, name: string): Promise<void>;
  freeBytes(): Promise<number>;
  /** The packs that restic has begun to write, and has not finished. */
  unfinished(): Promise<string[]>;
}

/** The files of one repository. Methods reject with `N3xError`, or with the signal's reason. */
export interface RepositoryFiles {
  /** Removes these files, as far as they exist. */
  remove(names: readonly string[]): Promise<void>;
  /** Whether the server says beforehand that it deletes nothing but locks. */
  isAppendOnly?(): Promise<boolean>;
  readonly disk?: RepositoryDisk;
}

/** How to reach a repository. */
export interface Reach {
  readonly target: Target;
  readonly host: ResticHost;
  readonly access: Access;
  readonly signal: AbortSignal;
}
