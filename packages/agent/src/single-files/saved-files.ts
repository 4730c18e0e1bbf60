/**
 * The guest's tree in a backup or a snapshot. A path in a folder is read directly, and its links are followed within that
 * tree. The appliance starts only for a path that may lie on an image.
 */
import { posix } from 'node:path';
import type { FileList, GuestFile } from '@n3x/core/api/backup-content-routes';
import { N3xError } from '@n3x/core/base/errors';
import { DriverFailure } from '../base/failure.ts';
import type { SavedDisks } from './disks.ts';
import type { FolderFiles } from './folder.ts';
import { type GuestFiles, type GuestPath, noContentError } from './guest-files.ts';
import { bytesOf, printable } from './guestfish.ts';
import { folderSummary, isWithin, UNSAVED } from './mounts.ts';

/** Maximum number of links on one path, as in Linux. */
const LINKS_MAX = 40;
/** Maximum number of names in a path, and of bytes in a name and in a path. */
const DEPTH_MAX = 256;
const NAME_BYTES_MAX = 255;
const PATH_BYTES_MAX = 4096;
/** A directory that is on no volume, and leads to a mount point. */
const PASSAGE = { type: 'directory', bytes: 0, mode: 0o755, uid: 0, gid: 0, modifiedAtMs: 0 } as const;

/** A mount point, with the files of its folder. */
interface Mounted {
  readonly place: string;
  readonly source: FolderFiles | 'image' | 'unsaved';
}

/** A file whose name is its resolved path. `below` has the mount points under it. */
interface Found {
  readonly file: GuestFile;
  readonly below: readonly Mounted[];
  /** Absent for a {@link PASSAGE}. */
  readonly inside?: { readonly files: FolderFiles; readonly names: readonly string[] };
}

const shown = (path: string): string => printable(bytesOf(path));
const namesOf = (path: string, top: string): string[] => path.slice(top.length).split('/').filter(Boolean);

/** All files of one backup or snapshot. It takes one request at a time, and rejects with `N3xError`. */
export class SavedFiles {
  readonly #saved: SavedDisks;
  readonly #what: string;
  readonly #images: () => Promise<GuestFiles>;
  /** The innermost first. */
  readonly #mounts: readonly Mounted[];

  /** `what` names the source in messages. `images` starts the appliance, unless it runs. */
  constructor(saved: SavedDisks, what: string, images: () => Promise<GuestFiles>) {
    this.#saved = saved;
    this.#what = what;
    this.#images = images;
    const at = (place: string, source: Mounted['source']): Mounted => ({ place: posix.resolve('/', place), source });
    this.#mounts = [
      ...saved.folders.map(({ name, mountPoint = name, files }) => at(mountPoint, files)),
      // An image without a known mount point may hold any path.
      ...saved.disks.map(({ mountPoint = '/' }) => at(mountPoint, 'image')),
      ...saved.unsaved.map((place) => at(place, 'unsaved')),
    ].sort((a, b) => b.place.length - a.place.length);
  }

  /** See {@link GuestFiles.list}. */
  async list(place: GuestPath, offset: number, limit: number, signal: AbortSignal): Promise<FileList> {
    try {
      const found = await this.#resolve(place, signal);
      if ('path' in found) return await (await this.#images()).list(found, offset, limit, signal);
      const { file, below, inside } = found;
      const list = { file, files: [], total: 0, filesystems: folderSummary(this.#saved.folders), notes: [] };
      if (file.type !== 'directory') return list;
      const notes = below.flatMap(({ place, source }) => {
        if (source === 'unsaved') return `${shown(place)} is left out: ${UNSAVED}`;
        return inside === undefined ? [] : `${shown(place)} is left out: it is another volume, so ask for that path`;
      });
      if (limit === 0) return { ...list, notes };
      if (inside !== undefined) return { ...list, notes, ...(await inside.files.page(inside.names, offset, limit)) };
      const names = [...new Set(below.flatMap(({ place }) => namesOf(place, file.name)[0] ?? []))].sort();
      const files = names.slice(offset, offset + limit).map((name) => ({ ...PASSAGE, name }));
      return { ...list, notes, files, total: names.length };
    } catch (error) {
      throw this.#userError(error, place);
    }
  }

  /** The content of a file, or a directory as a tar archive. */
  async *read(place: GuestPath, signal: AbortSignal): AsyncGenerator<Buffer> {
    try {
      const found = await this.#resolve(place, signal);
      if ('path' in found) return yield* (await this.#images()).read(found);
      const { file, below, inside } = found;
      if (inside === undefined) {
        const message = `${shown(file.name)} is on no volume of ${this.#what}: get ${this.#placesText(below)}`;
        throw new N3xError('N3X_REFUSED', message);
      }
      if (file.type === 'file') yield* inside.files.content(inside.names);
      else if (file.type === 'directory') yield* inside.files.archive(inside.names);
      else throw noContentError(bytesOf(file.name));
    } catch (error) {
      throw this.#userError(error, place);
    }
  }

  /** The mount points that a request sees. Undefined if only the appliance can answer. */
  #viewOf({ filesystem }: GuestPath): readonly Mounted[] | undefined {
    const { folders, disks } = this.#saved;
    if (folders.length === 0) return undefined;
    if (filesystem === undefined) return this.#mounts;
    const folder = folders.find(({ name }) => name === filesystem);
    if (folder !== undefined) return [{ place: '/', source: folder.files }];
    if (disks.length > 0) return undefined;
    const names = folders.map(({ name }) => name).join(', ');
    throw new N3xError('N3X_NOT_FOUND', `${this.#what} has no such file system: choose from ${names}`);
  }

  /** Follows the links of a path. Returns its file, or the path at which the appliance must go on. */
  async #resolve(place: GuestPath, signal: AbortSignal): Promise<Found | GuestPath> {
    const mounts = this.#viewOf(place);
    if (mounts === undefined) return place;
    const asked = posix.resolve(place.path);
    let path = asked;
    const missing = (hint: string) => {
      const through = path === asked ? '' : `, which links lead to ${shown(path)}`;
      return new N3xError('N3X_NOT_FOUND', `${this.#what} has no ${shown(asked)}${through}: ${hint}`);
    };
    for (let links = 0; links <= LINKS_MAX; links++) {
      signal.throwIfAborted();
      const mount = mounts.find((one) => isWithin(path, one.place));
      const below = mounts.filter((one) => one.place !== path && isWithin(one.place, path));
      if (mount?.source === 'image') return links === 0 ? place : { path };
      if (mount?.source === 'unsaved')
        throw new N3xError('N3X_REFUSED', `cannot read ${shown(mount.place)} in ${this.#what}: ${UNSAVED}`);
      if (mount === undefined && below.length > 0) return { file: { ...PASSAGE, name: path }, below };
      if (mount === undefined) throw missing(`its files are in ${this.#placesText(mounts)}`);
      const names = namesOf(path, mount.place);
      if (isTooLong(path, names)) throw missing('the path is too long');
      const along = await mount.source.along(names);
      const rest = names.slice(along.length - 1);
      const file = along.at(-1);
      if (file?.target !== undefined) {
        path = posix.resolve(mount.place, ...names.slice(0, along.length - 2), file.target, ...rest);
        continue;
      }
      if (file === undefined || rest.length > 0) throw missing('list the directory above it');
      return { file: { ...file, name: path }, below, inside: { files: mount.source, names } };
    }
    throw missing('its links form a loop');
  }

  #placesText(mounts: readonly Mounted[]): string {
    const places = mounts.flatMap(({ place, source }) => (source === 'unsaved' ? [] : shown(place)));
    return places.sort().join(' or ') || 'another path';
  }

  #userError(error: unknown, { path }: GuestPath): unknown {
    if (!(error instanceof DriverFailure)) return error;
    return new N3xError('N3X_DRIVER', `cannot read ${shown(path)} in ${this.#what}: ${shown(error.message)}`);
  }
}

function isTooLong(path: string, names: readonly string[]): boolean {
  const hasLongName = names.some((name) => Buffer.byteLength(name) > NAME_BYTES_MAX);
  return hasLongName || names.length > DEPTH_MAX || Buffer.byteLength(path) >= PATH_BYTES_MAX;
}
