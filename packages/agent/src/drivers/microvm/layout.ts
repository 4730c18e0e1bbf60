/**
 * The state directory of the host's microVMs, exactly as microvm.nix lays it out (its doc/src/conventions.md and
 * nixos-modules/host), so that its `microvm` command and its units keep working beside n3x:
 *
 *     <state>/<name>/flake      reference of the flake, one line
 *     <state>/<name>/current -> the runner in the store, for the next start
 *     <state>/<name>/booted  -> the runner that was started; only while it runs
 *     <state>/<name>/old     -> the runner before `current`
 *     <gcroots>/<name>, booted-<name>, old-<name> -> the three links
 *     <state>/<name>/source  -> source of the flake that `current` was built from, rooted by <gcroots>/.source-<name>
 *
 * n3x adds `n3x.json`, `build.log`, `console.log` and `console.in`. Links point straight into the store (microvm.nix reads one level)
 * and are replaced by rename, so that there is always one.
 *
 * Unlike there, root owns the directories and these entries (docs/internals/decisions/guarded-directories.md).
 */

import type { Stats } from 'node:fs';
import { join, relative } from 'node:path';
import { assert } from '@n3x/core/base/assert';
import { isOwnVm, ownMarks } from '@n3x/core/host/marks';
import { parseAttribute } from '@n3x/core/model/vm/flake-attribute';
import type { Mark } from '@n3x/core/ports/mark';
import { replaceFile } from '../../base/atomic-file.ts';
import { bootMs } from '../../base/boot-clock.ts';
import { bootedAtMs } from '../../base/boot-wall.ts';
import { closeToOthers } from '../../base/close-file.ts';
import { lchown, lstat, mkdir, openTree, readdir, readlink, rename, rm, stat } from '../../base/disk.ts';
import { DriverFailure, FileRefused } from '../../base/failure.ts';
import { exists, isFull, unlessMissing } from '../../base/files.ts';
import {
  discard,
  isGuarded,
  isPlanted,
  makeOwnDirectory,
  makeReadOnlyFor,
  readTrusted,
  replaceLink,
  trustedEntry,
  unlessRefused,
} from '../../base/guarded-files.ts';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import { HOST_MARK_FILE, type MemberView, readMark, writeMark } from '../../base/mark.ts';
import type { Owner } from '../../base/owner.ts';
import { clearDirectory, hasOnly } from '../../base/set-aside.ts';
import { guardDirectory, takeDirectory } from './guard-directory.ts';
import {
  hasUnitSettings,
  isAutostarted,
  isDeclarative,
  MOVED_MARK,
  N3X_ONLY_FILE,
  n3xOnlyText,
  SYSTEM_UNITS,
  yieldsToN3x,
} from './host-units.ts';
import { MARKER_FILE, type Marker, readMarker, writeMarker } from './marker.ts';
import { isVmFile } from './own-files.ts';

/** The links of a VM into the store. */
export type LinkName = 'current' | 'booted' | 'old' | 'source' | `switched-${number}`;
/** All links except the `switched-N` ones of `switch-file.ts`, which a stop removes. */
export const LINKS: readonly LinkName[] = ['current', 'booted', 'old', 'source'];

/** The directories of a layout, and the user that VMs run as. */
export interface LayoutOptions {
  readonly stateDir: string;
  /** The directory of the roots that protect store paths from Nix's garbage collection. */
  readonly gcrootsDir: string;
  readonly owner: Owner | undefined;
  /** Directory of the units in the host's configuration. Default: the system's. */
  readonly systemUnits?: string | undefined;
  /**
   * Gives the cluster's state and this host's id. They distinguish this host's VMs from those that another cluster or
   * host left behind. Without it, every VM with a marker (`n3x.json`) counts as this host's.
   */
  readonly member?: MemberView;
  /** Wall time of the boot, the base of the times in markers. Default: computed from the current clock. */
  readonly bootedAtMs?: number;
  /** Called once for each directory that cannot be taken from the VMs' user, as on a read-only disk. */
  readonly onUnguarded?: (directory: string, error: unknown) => void;
}

/**
 * What n3x has written into a VM's directory. The marker (`n3x.json`) describes the VM. The mark (`n3x-host.json`)
 * names the cluster and the host that manage it.
 */
export interface VmRecords {
  readonly marker: Marker;
  readonly mark: Mark | undefined;
}

/** Who owns a VM name on this host: nobody (`free`), somebody else (`foreign`), or this host's n3xd (`managed`). */
export type Claim =
  /**
   * `hasDirectory`: a directory of that name exists, but without a runner or a marker. It may hold folders that the VM
   * will share with the host.
   */
  | { readonly kind: 'free'; readonly hasDirectory?: true }
  /** `left` has the records that n3x left there when it managed the VM for another cluster or host. */
  | { readonly kind: 'foreign'; readonly left?: VmRecords }
  | ({ readonly kind: 'managed' } & VmRecords);

/** Valid VM names. Temporary directories of n3x start with a dot, so they never match. */
const VM_NAME = /^[A-Za-z0-9_][A-Za-z0-9_.-]*$/;

/**
 * The state directory of a host.
 *
 * A directory is "guarded" when the VMs' user cannot replace root's entries in it. An entry that this user has created
 * in place of root's is "planted", and n3xd ignores it.
 */
export class Layout {
  readonly #options: LayoutOptions;
  readonly #markerQueue = new KeyedQueue();
  /**
   * Markers that a full disk kept from being written. They still count, and the next change writes them if there is
   * space.
   */
  readonly #unwrittenMarkers = new Map<string, Marker>();
  /** Writes a marker. Tests substitute a full disk. */
  readonly write = writeMarker;
  readonly #bootedAtMs: number;
  /** The directories that could not be guarded, so that each is reported only once. */
  readonly #unguarded = new Set<string>();

  constructor(options: LayoutOptions) {
    this.#options = options;
    this.#bootedAtMs = options.bootedAtMs ?? bootedAtMs();
  }

  /** The current time for markers. It looks like wall time, but no clock change moves it within one boot. */
  markerMs(): number {
    return Math.round(this.#bootedAtMs + bootMs());
  }

  /** Converts a time in a marker to the boot clock, in ms. Negative when it was before this boot. */
  sinceBoot(markerMs: number): number {
    return markerMs - this.#bootedAtMs;
  }

  /** The user that VMs run as. */
  get owner(): Owner | undefined {
    return this.#options.owner;
  }

  /** The directory that has those of all VMs. */
  get stateDir(): string {
    return this.#options.stateDir;
  }

  /** The directory of the units in the host's configuration. */
  get systemUnits(): string {
    return this.#options.systemUnits ?? SYSTEM_UNITS;
  }

  /** Changes when units are added or removed there, or the directory is replaced, as by `nixos-rebuild switch`. */
  async unitsVersion(): Promise<string> {
    const found = await unlessMissing(stat(this.systemUnits));
    return `${found?.ino}/${found?.ctimeMs}`;
  }

  /** State directory of a VM. */
  directory(name: string): string {
    assert(VM_NAME.test(name), `a microVM's name, not ${JSON.stringify(name)}`);
    return join(this.#options.stateDir, name);
  }

  /** Path of an entry in a VM's state directory. */
  path(name: string, entry: string): string {
    return join(this.directory(name), entry);
  }

  /** Names of all VMs on the host, managed by n3x or not. Empty when there is no state directory yet. */
  async names(): Promise<string[]> {
    const { stateDir, owner } = this.#options;
    // Take write access to the state directory from the VMs' user. This is needed each time, because the
    // systemd-tmpfiles rules of microvm.nix give it back at every boot and `nixos-rebuild switch`.
    await this.#tryGuard(stateDir, makeReadOnlyFor(stateDir, owner));
    const entries = (await unlessMissing(readdir(stateDir, { withFileTypes: true }))) ?? [];
    return entries
      .filter((entry) => entry.isDirectory() && VM_NAME.test(entry.name))
      .map((entry) => entry.name)
      .sort();
  }

  /**
   * Returns who owns the VM. A VM that the host's own configuration installs, or with a marker that n3x cannot read, is foreign.
   * As a side effect, it guards a directory that has a marker and is not guarded yet.
   */
  async claim(name: string): Promise<Claim> {
    if (!(await this.isDeclarative(name))) return await this.claimByFiles(name);
    if (!(await yieldsToN3x(this.systemUnits, name))) return { kind: 'foreign' };
    // The VM stays n3x's until its release, and may come home for that.
    const claim = await this.claimByFiles(name);
    return claim.kind === 'managed' || (await this.hasMovedMark(name)) ? claim : { kind: 'foreign' };
  }

  /** Whether the host's own configuration installs a VM of this name. */
  isDeclarative(name: string): Promise<boolean> {
    return isDeclarative(this.systemUnits, name);
  }

  /** Whether the host's own configuration starts a VM of this name. */
  isAutostarted(name: string): Promise<boolean> {
    return isAutostarted(this.systemUnits, name);
  }

  /**
   * Whether some generation of this host may have the VM in `microvm.vms`. `attribute` names the host and the guest in
   * their flake.
   */
  async hasDeclared(name: string, attribute: string | undefined): Promise<boolean> {
    const member = this.#options.member?.();
    const { configuration, guest } = parseAttribute(attribute ?? '');
    if (guest === name && configuration === member?.state.host(member.hostId)?.name) return true;
    return await hasUnitSettings(this.systemUnits, name);
  }

  /** Whether the directory has {@link MOVED_MARK}. */
  async hasMovedMark(name: string): Promise<boolean> {
    const current = await unlessMissing(lstat(this.path(name, 'current')));
    return current?.isDirectory() === true && (await exists(this.path(name, MOVED_MARK)));
  }

  /** Like `claim`, but ignores the host's configuration. */
  async claimByFiles(name: string): Promise<Claim> {
    const directory = this.directory(name);
    const found = await unlessMissing(lstat(directory));
    if (found === undefined) return { kind: 'free' };
    // A link that the VMs' user has made could lead anywhere.
    if (found.isSymbolicLink() && found.uid === this.owner?.uid) return { kind: 'foreign' };
    try {
      const isUnguardedNow = await this.#isUnguarded(directory, found);
      // The VMs' user could forge a marker for a foreign VM, so in an unguarded directory the marker must belong to
      // n3xd. VMs that are assigned to this host are exempt, because after a `chown -R` that user also owns genuine
      // markers.
      const marker = await this.#readMarker(name, isUnguardedNow && !this.#isAssigned(name));
      if (marker === undefined) {
        const isUnused = found.isDirectory() && !(await this.#hasVmFiles(name));
        return isUnused ? { kind: 'free', hasDirectory: true } : { kind: 'foreign' };
      }
      if (isUnguardedNow) await this.#tryGuard(directory, this.guard(name));
      const left = { marker, mark: await readMark(directory) };
      return this.#isOwn(name, left) ? { kind: 'managed', ...left } : { kind: 'foreign', left };
    } catch {
      // Touching such a VM could do harm, whoever wrote the marker.
      return { kind: 'foreign' };
    }
  }

  /** Whether a directory has a marker or a link to a runner, even a broken one. */
  async #hasVmFiles(name: string): Promise<boolean> {
    if (await this.hasMovedMark(name)) return false;
    for (const entry of ['current', 'booted', MARKER_FILE]) {
      if ((await unlessMissing(lstat(this.path(name, entry)))) !== undefined) return true;
    }
    // An empty directory that still has its GC root is a mount point, and the file system with its VM is missing.
    return (await exists(this.rootPath(name, 'current'))) && (await readdir(this.directory(name))).length === 0;
  }

  /** Whether the VMs' user can replace entries of a VM's directory. */
  async #isUnguarded(directory: string, entry: Stats): Promise<boolean> {
    return this.owner !== undefined && !isGuarded(entry.isSymbolicLink() ? await stat(directory) : entry);
  }

  #isAssigned(name: string): boolean {
    const member = this.#options.member?.();
    return member !== undefined && member.state.vm(name)?.assignment?.hostId === member.hostId;
  }

  /**
   * Awaits `guarding`, and reports a failure instead of throwing: VMs must still be observed and stopped. Builds and
   * starts try again, and fail.
   */
  async #tryGuard(directory: string, guarding: Promise<void>): Promise<void> {
    try {
      await guarding;
      this.#unguarded.delete(directory);
    } catch (error) {
      if (!this.#unguarded.has(directory)) this.#options.onUnguarded?.(directory, error);
      this.#unguarded.add(directory);
    }
  }

  /** Ensures that the VMs' user can replace neither the directory of a VM, nor root's entries in it. */
  async guard(name: string): Promise<void> {
    const { stateDir, owner } = this.#options;
    if (owner === undefined) return;
    await makeReadOnlyFor(stateDir, owner);
    const directory = this.directory(name);
    if (!isGuarded(await stat(directory))) await guardDirectory(directory, owner);
  }

  /**
   * Guards the directory of a foreign VM that n3x adopts. From now on root trusts its links and its flake, whoever has
   * made them.
   */
  async takeOver(name: string): Promise<void> {
    await this.guard(name);
    if (this.owner !== undefined) await guardDirectory(this.directory(name), this.owner);
  }

  /** Lets the units of microvm.nix replace `booted` again, which they do as the VMs' user. */
  async handBack(name: string): Promise<void> {
    await unlessMissing(this.own(this.path(name, 'booted')));
  }

  /** Whether this host created the directory `path` for a VM of this name, according to its mark. */
  async isOwn(name: string, path: string): Promise<boolean> {
    try {
      const marker = await readMarker(path);
      return marker === undefined || this.#isOwn(name, { marker, mark: await readMark(path) });
    } catch {
      return false;
    }
  }

  #isOwn(name: string, { marker: { uid }, mark }: VmRecords): boolean {
    const member = this.#options.member?.();
    if (member === undefined) return true;
    return isOwnVm(member.state, member.hostId, { name, uid, ...(mark === undefined ? {} : { mark }) });
  }

  /** Marks a VM's directory as managed by this host. */
  async sign(directory: string): Promise<void> {
    const member = this.#options.member?.();
    const own = member && ownMarks(member.state, member.hostId);
    if (own !== undefined) await writeMark(directory, own.mark);
  }

  /**
   * The marker of one of this host's VMs. Throws `NotManaged` for a foreign VM, `NameTaken` when another VM now has the
   * name.
   */
  async managed(name: string, uid: string): Promise<Marker> {
    const claim = await this.claim(name);
    if (claim.kind !== 'managed') {
      const what = claim.kind === 'free' ? 'is not on this host' : 'is on this host, but not managed by n3x';
      throw new DriverFailure('NotManaged', `the microVM ${name} ${what}`, false);
    }
    if (claim.marker.uid !== uid) {
      throw new DriverFailure('NameTaken', `an earlier microVM ${name} is still on this host`, true);
    }
    return claim.marker;
  }

  /**
   * Creates the directory of a new VM together with its marker, so that a crash never leaves a directory without one.
   */
  async create(name: string, marker: Marker): Promise<void> {
    const temporary = join(this.#options.stateDir, `.${name}.new`);
    await mkdir(this.#options.stateDir, { recursive: true });
    await makeReadOnlyFor(this.#options.stateDir, this.owner);
    await this.clear(name, temporary);
    await mkdir(temporary, { mode: 0o755 });
    await this.sign(temporary);
    await writeMarker(temporary, marker);
    if (this.owner !== undefined) await guardDirectory(temporary, this.owner);
    await rename(temporary, this.directory(name));
  }

  /**
   * Gives a new VM a directory that already exists, with its content. The marker is written last, because it makes the
   * VM managed.
   */
  async createInExistingDirectory(name: string, marker: Marker): Promise<void> {
    const directory = this.directory(name);
    await makeReadOnlyFor(this.#options.stateDir, this.owner);
    // Until now, the VMs' user could replace it with a link.
    if (!(await lstat(directory)).isDirectory()) throw new FileRefused(directory, 'is not a directory');
    if (this.owner !== undefined) await takeDirectory(directory, this.owner);
    if (await this.hasMovedMark(name)) {
      // The guest still runs on another host.
      await this.writeFile(name, N3X_ONLY_FILE, n3xOnlyText(name));
      await this.removeFolder(name, 'current');
    }
    await this.sign(directory);
    await writeMarker(directory, marker);
  }

  /** Makes sure that a microVM without a marker has a directory, and that it is no link of the VMs' user. */
  async makeDirectory(name: string): Promise<void> {
    const directory = this.directory(name);
    await makeReadOnlyFor(this.#options.stateDir, this.owner);
    await mkdir(directory, { recursive: true, mode: 0o755 });
    const found = await lstat(directory);
    if (found.isSymbolicLink() && found.uid === this.owner?.uid) throw new FileRefused(directory, 'is not a directory');
  }

  /** Changes the marker of a VM. Changes to one VM run one at a time. */
  updateMarker(name: string, change: (marker: Marker) => Marker): Promise<Marker> {
    return this.#changeMarker(name, change, false);
  }

  /**
   * Like `updateMarker`, but tolerates a full disk: the change is then kept in memory, and is lost when n3xd ends. It
   * is for the steps that end a VM, which frees disk space.
   */
  updateMarkerEvenIfFull(name: string, change: (marker: Marker) => Marker): Promise<Marker> {
    return this.#changeMarker(name, change, true);
  }

  async #readMarker(name: string, mustBeOwn = false): Promise<Marker | undefined> {
    return this.#unwrittenMarkers.get(name) ?? (await readMarker(this.directory(name), mustBeOwn));
  }

  #changeMarker(name: string, change: (marker: Marker) => Marker, toleratesFullDisk: boolean): Promise<Marker> {
    return this.#markerQueue.run(name, async () => {
      const directory = this.directory(name);
      const before = await this.#readMarker(name);
      if (before === undefined) throw new DriverFailure('NotManaged', `the microVM ${name} is not on this host`, false);
      const after = change(before);
      if (JSON.stringify(after) === JSON.stringify(before) && !this.#unwrittenMarkers.has(name)) return after;
      try {
        await this.write(directory, after);
        this.#unwrittenMarkers.delete(name);
      } catch (error) {
        if (!toleratesFullDisk || !isFull(error)) throw error;
        this.#unwrittenMarkers.set(name, after);
      }
      return after;
    });
  }

  /** Replaces one of the VM's files. The VM can read it, but not change it. */
  async writeFile(name: string, entry: string, text: string): Promise<void> {
    let directory = this.directory(name);
    await mkdir(directory, { recursive: true });
    for (const part of entry.split('/').slice(0, -1)) {
      directory = join(directory, part);
      await makeOwnDirectory(directory);
    }
    await replaceFile(this.path(name, entry), 0o644, (file) => file.writeFile(text));
  }

  /** Text of one of the VM's files. Undefined when it is missing, planted, or no regular file. */
  async readFile(name: string, entry: string): Promise<string | undefined> {
    return await unlessRefused(readTrusted(this.path(name, entry)));
  }

  /** Whether the VM has this entry. A planted one does not count. */
  async has(name: string, entry: string): Promise<boolean> {
    return (await trustedEntry(this.path(name, entry))) !== undefined;
  }

  /** Target of one of the VM's links, one level deep. Undefined when it is missing or planted. */
  async readLink(name: string, link: LinkName): Promise<string | undefined> {
    const path = this.path(name, link);
    const found = await unlessMissing(lstat(path));
    if (found === undefined) return undefined;
    // Ignore a planted link only if the VM has a marker. Once n3x has released a VM, the VMs' user makes `booted`
    // again. That is harmless, because n3xd runs no script of a foreign VM.
    if ((await isPlanted(path, found)) && (await this.has(name, MARKER_FILE))) return undefined;
    return await unlessMissing(readlink(path), 'EINVAL');
  }

  /** Points a link at a store path and roots it. The root comes first, so that the path is never without one. */
  async setLink(name: string, link: LinkName, storePath: string): Promise<void> {
    await mkdir(this.#options.gcrootsDir, { recursive: true });
    const path = this.path(name, link);
    // A shared folder may be called `source`. The link only serves the GC root, so the root then points straight to the
    // store.
    if (link === 'source' && (await unlessMissing(lstat(path)))?.isDirectory()) {
      return await replaceLink(this.rootPath(name, link), storePath);
    }
    await replaceLink(this.rootPath(name, link), path);
    await replaceLink(path, storePath);
  }

  /**
   * Makes `storePath` the runner for the next start. The previous one becomes `old`. If the running guest has switched
   * to another system without a restart, `active` is the runner of that system.
   */
  async install(name: string, storePath: string, active?: string): Promise<void> {
    const before = await this.readLink(name, 'current');
    if (before === storePath) {
      // A crash may have come between link and root. Repeating this sets both right.
      await this.setLink(name, 'current', storePath);
      return;
    }
    // After two builds without a start in between, the running runner is the one to roll back to.
    const running = active ?? (await this.readLink(name, 'booted'));
    const old = running === undefined || running === storePath ? before : running;
    if (old !== undefined) await this.setLink(name, 'old', old);
    await this.setLink(name, 'current', storePath);
  }

  /** Removes a link and its root. */
  async removeLink(name: string, link: LinkName): Promise<void> {
    await discard(this.path(name, link));
    await rm(this.rootPath(name, link), { force: true });
  }

  /**
   * Removes the files that n3x made for a VM, and the relative paths in `givenUp`, whose data may be deleted. Moves all
   * other files aside, and returns the path to which they were moved. The marker and the mark are removed last, so that
   * the removal is repeated after a crash.
   */
  async remove(name: string, givenUp: readonly string[] = []): Promise<string | undefined> {
    // Runs in the queue of marker changes, so that no marker is written into a half-removed directory.
    return await this.#markerQueue.run(name, async () => {
      // Remove `current` first, so that a VM that comes back after a crash gets all its files from a new build.
      if ((await unlessMissing(lstat(this.directory(name))))?.isDirectory()) await this.removeLink(name, 'current');
      for (const link of LINKS) await rm(this.rootPath(name, link), { force: true });
      const kept = await this.clear(name, this.directory(name), givenUp);
      this.#unwrittenMarkers.delete(name);
      return kept;
    });
  }

  /** Clears any directory of a VM as `remove` does, such as one that an interrupted n3xd has left. */
  clear(name: string, path: string, givenUp: readonly string[] = []): Promise<string | undefined> {
    return clearDirectory(path, {
      owner: name,
      keepIn: this.#options.stateDir,
      isOwn: isVmFile,
      records: [MARKER_FILE, HOST_MARK_FILE],
      discard: givenUp,
    });
  }

  /**
   * Removes a folder that n3x fills in a VM's directory. Rejects with `FileRefused` if it has other files, as a shared
   * folder of that name would.
   */
  async removeFolder(name: string, folder: string): Promise<void> {
    await using directory = await unlessMissing(openTree(this.directory(name)));
    await using entry = await directory?.child(folder);
    if (entry === undefined) return;
    const isOwn = await hasOnly(entry, (file) => isVmFile(relative(this.directory(name), file.path), file));
    if (isOwn) await entry.remove();
    // The VMs' user has planted it, so it is not worth keeping.
    else if (entry.kind !== 'mount' && !(await this.has(name, folder))) await discard(entry.path);
    else throw new FileRefused(entry.path, 'has files that n3x did not make', 'and give it another name');
  }

  /** Gives a file or link to the user that VMs run as. */
  async own(path: string): Promise<void> {
    const { owner } = this.#options;
    if (owner === undefined) return;
    await lchown(path, owner.uid, owner.gid);
  }

  /** Path of the root that protects a link from Nix's garbage collection. */
  rootPath(name: string, link: LinkName): string {
    // `current` has no prefix, and `booted` and `old` have that of microvm.nix. The roots that only n3x has begin with
    // a dot, as VM names never do.
    const prefix = link === 'current' ? '' : link === 'booted' || link === 'old' ? `${link}-` : `.${link}-`;
    return join(this.#options.gcrootsDir, `${prefix}${name}`);
  }
}

/** Images and console logs in the state directory of a VM. */
const VM_FILE = /^console\.log(?:\.1)?$|\.img$/;

/** Removes other users' access to all images and console logs in the state directory of a VM. */
export async function makeVmFilesPrivate(layout: Layout, name: string): Promise<void> {
  const directory = layout.directory(name);
  const uid = layout.owner?.uid ?? process.getuid?.();
  for (const file of await readdir(directory)) if (VM_FILE.test(file)) await closeToOthers(join(directory, file), uid);
}
