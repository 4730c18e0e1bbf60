/** How the readers of a snapshot reach a folder. */

/** A directory, or with `zfs` a path in that snapshot of a dataset. The path has no links. */
export interface FolderSource {
  readonly path: string;
  readonly zfs?: string | undefined;
}

/** A folder at one moment. */
export interface ReadableFolder {
  source(): Promise<FolderSource>;
  /** Returns the path of its index. `files` is the confined folder. */
  index(files: string, signal: AbortSignal): Promise<string>;
  /** Rejects unless all reads so far have returned the files of that moment. */
  confirm(): Promise<void>;
}
