/**
 * Mounts a guest's file systems in the appliance, the small VM of libguestfs that reads its disks. The current view is
 * either the guest's tree, with each file system where the guest mounts it, or a single file system at `/`. A `place`
 * is a mount point. Paths are byte strings, as in `guestfish.ts`.
 */
import { posix } from 'node:path';
import type { FileList } from '@n3x/core/api/backup-content-routes';
import { N3xError } from '@n3x/core/base/errors';
import type { SavedDisks } from './disks.ts';
import { type Filesystem, fstabMounts, type Mount } from './filesystems.ts';
import { bytesOf, type Guestfish, printable, textOf, unlessFailed, type Words } from './guestfish.ts';

/** Where distributions have their root on btrfs, if it is not the default subvolume. */
const ROOT_SUBVOLUMES = ['subvol=@', 'subvol=root', 'subvol=@rootfs'];
const TOP_SUBVOLUME = 'subvolid=5';
/** Mount options by type of file system. Other types get `ro`. */
const MOUNT_OPTIONS = new Map([
  ['xfs', 'ro,nouuid'],
  // NTFS has no Unix modes. Without these masks, every user could write to the restored copies.
  ['ntfs', 'ro,fmask=0177,dmask=0077'],
  ['vfat', 'ro,utf8'],
]);
const FSTAB_BYTES_MAX = 65_536;

/** Why a mount point has no files. */
export const UNSAVED = 'the VM has a volume or a shared folder there that was not saved with it';

/** Folders as file systems, for users. One without a known mount point appears under its name. */
export function folderSummary(folders: SavedDisks['folders']): FileList['filesystems'] {
  return folders.map(({ name, mountPoint = name }) => ({
    name,
    type: 'folder',
    places: [posix.resolve('/', mountPoint)],
  }));
}

/** A mount point whose files cannot be read, with the reason. */
export interface Gap {
  readonly place: string;
  readonly why: string;
}

/** Whether a path is `top`, or lies below it. */
export const isWithin = (path: string, top: string): boolean => top === '/' || `${path}/`.startsWith(`${top}/`);

/** The volume that a file system is on. Undefined for a logical volume, which may span several. */
const volumeOf = ({ name }: Filesystem) => (name.includes('/') ? undefined : name.split(':')[0]);
const isEncrypted = ({ type }: Filesystem): boolean => type === 'crypto_LUKS' || type === 'BitLocker';

function whyUnreadable(source: Mount['source'], all: readonly Filesystem[]): string {
  if (typeof source === 'string') {
    const encrypted = all.find(isEncrypted);
    const hint = encrypted === undefined ? '' : `. ${whyUnreadable(encrypted, all)}`;
    return `the guest mounts ${printable(source)} there, which n3x cannot follow: choose a --filesystem${hint}`;
  }
  const name = printable(source.name);
  if (isEncrypted(source)) return `${name} is encrypted: restore the VM with --as, and unlock it there`;
  if (source.type === 'unknown') return `${name} has no file system that n3x knows: it is empty, encrypted or damaged`;
  return `the ${printable(source.type)} on ${name} is damaged, or this libguestfs cannot mount it: use an earlier backup, or restore the VM with --as`;
}

/** A mount that shows a whole file system, which for btrfs includes all subvolumes. */
function standaloneMount(source: Filesystem, place: string): Mount {
  return { place, source, subvolume: source.type === 'btrfs' ? TOP_SUBVOLUME : undefined };
}

/** The mounts of one appliance. */
export class Mounts {
  /** The gaps in the current view. */
  gaps: Gap[] = [];
  readonly #fish: Guestfish;
  readonly #filesystems: readonly Filesystem[];
  /** Mount points of shared folders and volumes that were not saved. */
  readonly #unsaved: readonly string[];
  /** The folders beside the disks, which the appliance does not have. */
  readonly #folders: FileList['filesystems'];
  /** Why the tree may differ from the guest's own. */
  readonly #warnings = new Set<string>();
  /** The guest's tree, with parents first. */
  #tree: readonly Mount[] | undefined;
  #view: Filesystem | 'tree' | undefined;
  #nothingMounted = true;

  constructor(fish: Guestfish, filesystems: readonly Filesystem[], { unsaved, folders }: SavedDisks) {
    this.#folders = folderSummary(folders);
    this.#unsaved = unsaved.map((place) => posix.resolve('/', bytesOf(place)));
    this.#fish = fish;
    this.#filesystems = filesystems;
  }

  /** The file systems, for users. */
  get summary(): FileList['filesystems'] {
    const onDisks = this.#filesystems.map((one) => ({
      name: textOf(one.name),
      type: printable(one.type),
      places: (this.#tree ?? []).filter(({ source }) => source === one).map(({ place }) => printable(place)),
    }));
    return [...onDisks, ...this.#folders];
  }

  /** Whether the present view has a file system at its top. */
  get hasRoot(): boolean {
    return typeof this.#view === 'object' || this.#tree?.[0]?.place === '/';
  }

  /** What a user must know about this path of the present view. */
  notesOn(path: string, isDirectory: boolean): string[] {
    if (this.#view !== 'tree') return [];
    const gaps = this.gaps.filter(({ place }) => isWithin(place, path));
    const notes = [...this.#warnings, ...gaps.map(({ place, why }) => `${printable(place)} is left out: ${why}`)];
    // Name the file systems that are mounted nowhere. Leave out `unknown` and `vfat`: most disks have such partitions
    // for booting, which nobody misses.
    const unmounted = this.summary.filter(
      ({ type, places }) => places.length === 0 && type !== 'unknown' && type !== 'vfat',
    );
    if (isDirectory && unmounted.length > 0)
      notes.push(
        `n3x does not know where the guest mounts ${unmounted.map(({ name }) => name).join(', ')}: use --filesystem for those files`,
      );
    return notes;
  }

  /**
   * Switches the view to the named file system, or else to the guest's tree. Rejects with `N3xError` if nothing in it
   * can be read.
   */
  async show(name: string | undefined, sourceName: string): Promise<void> {
    const view = name === undefined ? 'tree' : this.#filesystems.find((one) => textOf(one.name) === name);
    if (view === undefined) {
      const names = this.summary.map((one) => printable(bytesOf(one.name))).join(', ');
      throw new N3xError('N3X_NOT_FOUND', `${sourceName} has no such file system: choose from ${names}`);
    }
    if (view !== this.#view) {
      this.#view = undefined;
      await this.#fish.ask(['umount-all']);
      if (view === 'tree') this.#tree ??= await this.#findTree();
      await this.#mountAll(view === 'tree' ? (this.#tree ?? []) : [standaloneMount(view, '/')]);
      if (view === 'tree') this.gaps.push(...this.#unsavedGaps(), ...this.#folderGaps());
      this.#view = view;
    }
    if (this.#nothingMounted)
      throw new N3xError('N3X_REFUSED', `cannot read ${sourceName}: ${this.gaps[0]?.why ?? 'it has no file system'}`);
  }

  #unsavedGaps(): Gap[] {
    const why = `${UNSAVED}. --filesystem shows what lies beneath`;
    const places = this.#unsaved.filter((top) => !this.#tree?.some(({ place }) => isWithin(place, top)));
    return places.map((place) => ({ place, why }));
  }

  /** A folder with a disk mounted below it is no gap, because that would hide the disk. */
  #folderGaps(): Gap[] {
    const places = this.#folders.flatMap((one) => one.places.map(bytesOf));
    return places
      .filter((top) => !this.#tree?.some(({ place }) => isWithin(place, top)))
      .map((place) => ({ place, why: 'it is a folder, so ask for a path that begins with it' }));
  }

  async #mountAll(mounts: readonly Mount[]): Promise<void> {
    this.gaps = [];
    for (const mount of mounts) {
      const real = await unlessFailed(this.#fish.ask(['realpath', mount.place]));
      const place = real ?? mount.place;
      const hasMountPoint = real !== undefined || (await this.#makeMountPoint(place));
      if (await this.#mount({ ...mount, place })) continue;
      const lacksMountPoint = !hasMountPoint && this.hasRoot;
      const why = lacksMountPoint
        ? 'its mount point is missing: choose a --filesystem'
        : whyUnreadable(mount.source, this.#filesystems);
      this.gaps.push({ place, why });
    }
    this.#nothingMounted = this.gaps.length === mounts.length;
  }

  /** Makes a directory with its parents. That works only outside of the guest's file systems. */
  async #makeMountPoint(place: string): Promise<boolean> {
    if (place === '/') return true;
    await this.#makeMountPoint(posix.dirname(place));
    return (await unlessFailed(this.#fish.ask(['mkmountpoint', place]))) !== undefined;
  }

  async #mount({ place, source, subvolume }: Mount): Promise<boolean> {
    if (typeof source === 'string' || source.type === 'unknown' || isEncrypted(source)) return false;
    const options = [MOUNT_OPTIONS.get(source.type) ?? 'ro', subvolume ?? []].flat().join();
    return (await unlessFailed(this.#fish.ask(['mount-options', options, source.device, place]))) !== undefined;
  }

  /**
   * Reads the fstab of the mounted file system. Empty for a system without a readable one, and undefined if this is not
   * the root of a system.
   */
  async #readFstab(): Promise<string | undefined> {
    const isTrue = async (...words: Words) => (await unlessFailed(this.#fish.ask(words))) === 'true';
    if (await isTrue('is-dir', '/Windows/System32')) return '';
    if (!(await isTrue('is-dir', '/etc'))) return undefined;
    const fstab = (await isTrue('is-file', '/etc/fstab', 'followsymlinks:true'))
      ? await unlessFailed(this.#fish.ask(['pread', '/etc/fstab', `${FSTAB_BYTES_MAX}`, '0']))
      : undefined;
    if (fstab === undefined)
      this.#warnings.add(
        '/etc/fstab is missing or unreadable, so mounts may be missing: --filesystem shows each file system whole',
      );
    return fstab ?? '';
  }

  /** Finds the first file system that is the root of a system. Returns it with the mounts of its fstab. */
  async #findSystem(): Promise<Mount[]> {
    const unreadable: Filesystem[] = [];
    for (const source of this.#filesystems.filter(({ mountPoint = '/' }) => mountPoint === '/')) {
      for (const subvolume of [undefined, ...(source.type === 'btrfs' ? ROOT_SUBVOLUMES : [])]) {
        const root = { place: '/', source, subvolume };
        if (!(await this.#mount(root))) {
          if (subvolume === undefined) unreadable.push(source);
          continue;
        }
        const fstab = await this.#readFstab();
        await this.#fish.ask(['umount-all']);
        if (fstab === undefined) continue;
        this.#warnIfRootUncertain(source, unreadable);
        return [root, ...fstabMounts(fstab, this.#filesystems)];
      }
    }
    return [];
  }

  /**
   * Adds a note if an earlier, unreadable file system may be the true root. A boot loader's partition on the same
   * volume does not count.
   */
  #warnIfRootUncertain(root: Filesystem, unreadable: readonly Filesystem[]): void {
    const volume = volumeOf(root);
    const other = unreadable.findLast(
      (one) => one.type !== 'unknown' || (volume !== undefined && volumeOf(one) !== volume),
    );
    if (other !== undefined)
      this.#warnings.add(
        `/ is ${printable(root.name)}, which may not be the guest's root, since ${whyUnreadable(other, [])}`,
      );
  }

  /**
   * Builds the guest's tree from the fstab of its system, and from the mount points that n3x knows. Without a system,
   * each other file system appears under its own name, or at `/` if it is the only one.
   */
  async #findTree(): Promise<Mount[]> {
    const all = this.#filesystems;
    const mounts = new Map((await this.#findSystem()).map((mount) => [mount.place, mount]));
    const hasSystem = mounts.size > 0;
    for (const source of all) {
      const place = posix.resolve('/', source.mountPoint ?? (all.length === 1 ? '' : source.name));
      if (source.mountPoint !== undefined) mounts.set(place, { place, source });
      else if (!hasSystem && !mounts.has(place)) mounts.set(place, standaloneMount(source, place));
    }
    return [...mounts.values()].sort((a, b) => a.place.length - b.place.length);
  }
}
