/**
 * Lists and reads the files of a backup or snapshot through an appliance, the small VM of libguestfs that has its
 * disks. Links are followed inside the guest's tree.
 */
import { posix } from 'node:path';
import type { FileList, GuestFile } from '@n3x/core/api/backup-content-routes';
import { N3xError } from '@n3x/core/base/errors';
import { TIME_MAX } from './folder.ts';
import { bytesOf, CommandFailed, fieldsOf, type Guestfish, printable, textOf, unlessFailed } from './guestfish.ts';
import { isWithin, type Mounts } from './mounts.ts';

/** Maximum size in bytes of all names in a directory, and of a path. */
const NAMES_BYTES_MAX = 4 * 1_048_576;
const PATH_BYTES_MAX = 4096;
/** Number of file names per command. This many fit on one line, even if they are long. */
const BATCH_SIZE = 25;
/** The file types, by the upper four bits of a mode. libguestfs gives no mode for a file that it cannot read. */
const TYPES: Readonly<Record<number, GuestFile['type']>> = { 0: 'damaged', 4: 'directory', 8: 'file', 10: 'link' };

/** A path in the guest's tree, or in one file system. */
export interface GuestPath {
  readonly path: string;
  readonly filesystem?: string | undefined;
}

/** The refusal to read a special file. `path` is a byte string. */
export function noContentError(path: string): N3xError {
  return new N3xError('N3X_REFUSED', `${printable(path)} is a device, a pipe or a socket, so it has no content`);
}

function fileOf(name: string, status: string): GuestFile {
  const fields = fieldsOf(status);
  const statField = (field: string): number => Math.max(0, Number(fields.get(`st_${field}`)) || 0);
  return {
    name: textOf(name.slice(0, PATH_BYTES_MAX)),
    type: TYPES[statField('mode') >> 12] ?? 'special',
    bytes: statField('size'),
    mode: statField('mode') & 0o7777,
    uid: statField('uid'),
    gid: statField('gid'),
    modifiedAtMs: Math.min(TIME_MAX, statField('mtime_sec')) * 1000,
  };
}

/** The files of one backup or snapshot. It takes one request at a time, and rejects with `N3xError`. */
export class GuestFiles {
  readonly #fish: Guestfish;
  readonly #mounts: Mounts;
  readonly #sourceName: string;
  readonly #excludedNote: string | undefined;

  /** `what` names the backup or the snapshot in messages. `lack` is a note on the volumes that it excludes. */
  constructor(fish: Guestfish, mounts: Mounts, what: string, lack?: string) {
    this.#fish = fish;
    this.#mounts = mounts;
    this.#sourceName = what;
    this.#excludedNote = lack;
  }

  /**
   * Describes the file at a path and, for a directory, one page of its entries. With a limit of 0, no directory is
   * read.
   */
  async list(place: GuestPath, offset: number, limit: number, signal: AbortSignal): Promise<FileList> {
    try {
      const { path, file } = await this.#resolve(place);
      const listsEntries = file.type === 'directory' && limit > 0;
      const all = listsEntries ? await this.#fish.ask(['ls0', path, '-'], NAMES_BYTES_MAX) : '';
      const names = all.split('\0').slice(0, -1).sort();
      const page = names.slice(offset, offset + limit);
      const files: GuestFile[] = [];
      for (let at = 0; at < page.length; at += BATCH_SIZE) {
        signal.throwIfAborted();
        files.push(...(await this.#describe(path, page.slice(at, at + BATCH_SIZE))));
      }
      const notes = this.#mounts.notesOn(path, file.type === 'directory');
      // Add the note to every directory, because only the guest knows where it mounts an excluded disk.
      if (this.#excludedNote !== undefined && file.type === 'directory') notes.push(this.#excludedNote);
      return { file, files, total: names.length, filesystems: this.#mounts.summary, notes };
    } catch (error) {
      throw this.#userError(error, place);
    }
  }

  /** The content of a file, or a directory as a tar archive. */
  async *read(place: GuestPath): AsyncGenerator<Buffer> {
    try {
      const { path, file } = await this.#resolve(place);
      // Prefix the path with `/.`, because libguestfs takes every path that begins like `/dev/sd` for a device.
      if (file.type === 'file') yield* this.#fish.stream(['download', `/.${path}`, '-']);
      else if (file.type === 'directory') yield* this.#archive(path);
      else throw noContentError(path);
    } catch (error) {
      throw this.#userError(error, place);
    }
  }

  async *#archive(path: string): AsyncGenerator<Buffer> {
    // libguestfs gives this path to a shell, which would drop the line break and read another directory.
    if (path.includes('\n'))
      throw new N3xError('N3X_REFUSED', `the path ${printable(path)} has a line break: get a directory above it`);
    try {
      yield* this.#fish.stream(['tar-out', path, '-', 'numericowner:true']);
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error;
      const message = `a file below ${printable(path)} in ${this.#sourceName} is damaged or encrypted: get smaller parts, or use the destination - for an archive of the rest`;
      throw new N3xError('N3X_CORRUPT', message);
    }
  }

  async #resolve(place: GuestPath): Promise<{ path: string; file: GuestFile }> {
    await this.#mounts.show(place.filesystem, this.#sourceName);
    this.#refuseGap(posix.resolve(bytesOf(place.path)));
    const path = await this.#fish.ask(['realpath', bytesOf(place.path)]).catch(async (error: unknown) => {
      if (error instanceof CommandFailed && error.isMissing)
        await this.#refuseDeadLink(posix.resolve(bytesOf(place.path)));
      throw error;
    });
    this.#refuseGap(path);
    return { path, file: fileOf(path, await this.#fish.ask(['lstatns', path])) };
  }

  /** Throws a specific error if a dangling symlink is the reason why a path does not resolve. */
  async #refuseDeadLink(path: string): Promise<void> {
    for (let link = path; link !== '/'; link = posix.dirname(link)) {
      const real = await unlessFailed(this.#fish.ask(['realpath', link]));
      if (real !== undefined) return this.#refuseGap(real);
      const target = await unlessFailed(this.#fish.ask(['readlink', link]));
      if (target === undefined) continue;
      this.#refuseGap(posix.resolve(link, '..', target));
      const message = `${printable(link)} is a link to ${printable(target)}, which leads to no file in ${this.#sourceName}: if the guest can read it, restore the VM with --as`;
      throw new N3xError('N3X_NOT_FOUND', message);
    }
  }

  /** Throws if the path lies in a gap: a mount point whose files cannot be read. */
  #refuseGap(path: string): void {
    const gap = this.#mounts.gaps.find(({ place }) => isWithin(path, place));
    if (gap !== undefined)
      throw new N3xError('N3X_REFUSED', `cannot read ${printable(gap.place)} in ${this.#sourceName}: ${gap.why}`);
  }

  async #describe(directory: string, names: readonly string[]): Promise<GuestFile[]> {
    // Ask for most names in one command. A name with a quote or a backslash may not fit guestfish's list syntax, so it
    // is asked for separately.
    const plain = names.filter((name) => !/['\\]/.test(name));
    const list = plain.map((name) => `'${name}'`).join(' ');
    const statuses = (await unlessFailed(this.#fish.ask(['lstatnslist', directory, list])))?.split('}') ?? [];
    const files: GuestFile[] = [];
    for (const name of names) {
      const ask = async (command: string) =>
        (await unlessFailed(this.#fish.ask([command, posix.join(directory, name)], PATH_BYTES_MAX))) ?? '';
      const file = fileOf(name, statuses[plain.indexOf(name)] ?? (await ask('lstatns')));
      files.push(file.type === 'link' ? { ...file, target: textOf(await ask('readlink')) } : file);
    }
    return files;
  }

  #userError(error: unknown, place: GuestPath): unknown {
    if (!(error instanceof CommandFailed)) return error;
    const path = printable(bytesOf(place.path));
    if (!error.isMissing) {
      const message = `cannot read ${path} in ${this.#sourceName} (${error.message}): its file system is damaged or encrypted there. Use an earlier backup, or restore the VM with --as`;
      return new N3xError('N3X_CORRUPT', message);
    }
    const { hasRoot, gaps } = this.#mounts;
    const hints = hasRoot
      ? ['list the directory above it', ...this.#mounts.notesOn(bytesOf(place.path), true)]
      : ['it has no root that n3x can read, so list / for its volumes', ...gaps.slice(0, 3).map(({ why }) => why)];
    return new N3xError('N3X_NOT_FOUND', `${this.#sourceName} has no ${path}: ${hints.join('; ')}`);
  }
}
