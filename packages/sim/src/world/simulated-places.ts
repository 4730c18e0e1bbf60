/**
 * Simulates the places of the guests on one host, with a counter in place of data. A place is a disk image or a share
 * that a guest's own configuration declares. Like a real runner, a simulated runner creates a missing image empty. The
 * real driver also refuses a start if an image has vanished from its host. The simulated driver does not, so that every
 * wrong decision shows.
 *
 * The data of a volume lies at its *site*, the guest's own path, from its adoption in place or its guest's start on.
 */

import { droppedVolumeProblem } from '@n3x/core/host/vm/data-places';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import { hasOwnCode } from '@n3x/core/model/volume/vm-data';
import type { AttachedVolume } from '@n3x/core/model/volume/volume';
import type { DriverVm } from '@n3x/core/ports/driver';
import { withBlock } from './guest-blocks.ts';
import { dataPathsIn, declaredIn } from './guest-places.ts';
import type { MicroVm } from './micro-vm.ts';
import type { PlaceEvent } from './observer.ts';

/** What the places need of their machine. */
export interface PlacesMachine {
  onEvent(event: PlaceEvent): void;
  /** The content of a volume, as a guest sees it. */
  contentOf(uid: string): number;
  /** A guest writes to a volume that it was not started with. */
  write(uid: string): void;
  /** Whether the data of a volume must leave its site once its guest no longer runs with it. */
  vacates(uid: string): boolean;
}

/** Whether the guest of this runner mounts a volume. */
export function isMountedBy(runner: string, { declared }: AttachedVolume): boolean {
  return declared === undefined || dataPathsIn(runner).includes(declared.path);
}

function volumeAt({ volumes }: Pick<MicroVm, 'volumes'>, path: string): string | undefined {
  return volumes?.find(({ declared }) => declared?.path === path)?.uid;
}

/** The path of the VM `name` at which the data of a volume lies. */
interface Site {
  readonly name: string;
  readonly path: string;
}

/** The places of guests that are plain files and not volumes. */
export class SimulatedPlaces {
  readonly #machine: PlacesMachine;
  /** Contents by the name of the VM, and by path. */
  readonly #files = new Map<string, Map<string, number>>();

  /** By the uid of the volume, the oldest first. */
  readonly #sites = new Map<string, Site>();

  constructor(machine: PlacesMachine) {
    this.#machine = machine;
  }

  #filesOf(name: string): Map<string, number> {
    const files = this.#files.get(name) ?? new Map<string, number>();
    this.#files.set(name, files);
    return files;
  }

  /**
   * Evaluates a runner. Returns the fields that this adds to a build, or a message that says why the runner must not
   * replace the `installed` build.
   */
  evaluate(vm: DriverVm, runner: string, installed?: MicroVm): Partial<MicroVm> | string {
    // Only a VM's own Nix code can declare places.
    if (!hasOwnCode(vm.spec) && installed?.evaluated?.disks === undefined) return droppedVolumeProblem(vm) ?? {};
    const { vcpu, memoryMib } = vm.spec;
    if (installed?.runner === runner) return { evaluated: { ...installed.evaluated, vcpu, memoryMib } };
    const declared = declaredIn(runner);
    const disks = declared.filter(({ readOnly }) => !readOnly).length;
    // A build that exists is not evaluated again, so it lists places only if it did before.
    const existingBuild = vm.restore ?? (vm.made?.runner === runner ? vm.made : undefined);
    const listed = existingBuild === undefined || existingBuild.evaluated?.places !== undefined ? declared : undefined;
    const files = this.#filesOf(vm.name);
    const places = listed?.map((one): DataPlace => (files.has(one.path) ? { ...one, isOccupied: true } : one));
    const problem = droppedVolumeProblem(vm, places) ?? this.#renameProblem(vm, installed?.evaluated?.places, places);
    return problem ?? { evaluated: withBlock({ vcpu, memoryMib, disks, ...(places && { places }) }, runner) };
  }

  /**
   * Returns a message if the new build gives a mount point a different path, which would leave the guest's existing
   * file unused.
   */
  #renameProblem(vm: DriverVm, before: readonly DataPlace[] = [], next: readonly DataPlace[] = []): string | undefined {
    if (vm.restore !== undefined || vm.spec.disposable === true) return undefined;
    const files = this.#filesOf(vm.name);
    const renamed = before
      .filter(({ path }) => files.has(path) && volumeAt(vm, path) === undefined)
      .find((old) => next.some(({ path, mountPoint }) => mountPoint === old.mountPoint && !files.has(path)));
    return renamed && `the build has another path for ${renamed.mountPoint}`;
  }

  /**
   * Opens the places of a starting guest. Files at the paths of its volumes are set aside, so the guest no longer sees
   * them. Returns whether it has a place to write to.
   */
  open(vm: MicroVm): boolean {
    const { name, volumes = [] } = vm;
    for (const uid of this.#volumesOf(name)) if (!volumes.some((one) => one.uid === uid)) this.leaveSite(uid);
    for (const { uid, declared } of volumes) {
      if (declared === undefined) continue;
      this.#filesOf(name).delete(declared.path);
      this.#sites.set(uid, { name, path: declared.path });
    }
    this.#emitEvent('found', vm);
    this.write(vm);
    return dataPathsIn(vm.bootedRunner).length > 0;
  }

  /** Simulates a write to each of the guest's plain files. Call it right after the write to its volumes. */
  write(vm: MicroVm): void {
    for (const path of dataPathsIn(vm.bootedRunner)) {
      const files = this.#filesOf(vm.name);
      if (volumeAt(vm, path) !== undefined) continue;
      files.set(path, (files.get(path) ?? 0) + 1);
      for (const uid of this.#volumesOf(vm.name, path)) this.#machine.write(uid);
    }
    this.#emitEvent('written', vm);
  }

  /** The volumes that have a site in a VM, or at one of its paths. */
  #volumesOf(name: string, path?: string): string[] {
    return [...this.#sites].flatMap(([uid, site]) =>
      site.name === name && site.path === (path ?? site.path) ? uid : [],
    );
  }

  /** Takes the data of a volume away from its site if it must go. Otherwise it stays there as a plain file. */
  leaveSite(uid: string): void {
    const site = this.#sites.get(uid);
    if (site === undefined) return;
    this.#sites.delete(uid);
    const files = this.#filesOf(site.name);
    if (this.#machine.vacates(uid)) {
      this.#machine.onEvent({ type: 'vacated', ...site, volume: uid });
      files.delete(site.path);
    } else if (!files.has(site.path)) files.set(site.path, this.#machine.contentOf(uid));
  }

  /** Hands a VM back to its user. Its next start has only its files, and no volumes. */
  handBack(vm: MicroVm): void {
    if (declaredIn(vm.runner).length === 0) return;
    vm.volumes = [];
    this.#emitEvent('found', vm);
  }

  #emitEvent(type: 'found' | 'written', vm: MicroVm): void {
    const { name, epoch, startedGeneration: generation } = vm;
    const places = dataPathsIn(vm.bootedRunner).map((path) => {
      const volume = volumeAt(vm, path);
      const content = volume === undefined ? (this.#filesOf(name).get(path) ?? 0) : this.#machine.contentOf(volume);
      const adopted = volume === undefined ? this.#volumesOf(name, path).at(-1) : undefined;
      return { path, volume: volume ?? adopted, isAdopted: adopted !== undefined, content, epoch, generation };
    });
    this.#machine.onEvent({ type, name, places });
  }

  /** Removes the directory of a VM. It deletes the paths in `discard`, and sets the others aside. */
  remove(name: string, discard: readonly string[] = []): void {
    for (const uid of this.#volumesOf(name)) this.leaveSite(uid);
    const files = this.#files.get(name);
    for (const path of files?.keys() ?? []) {
      if (discard.includes(path)) this.#machine.onEvent({ type: 'deleted', name, path });
      if (!path.startsWith('/')) files?.delete(path);
    }
  }

  /** Reads a file for its adoption as `volume`. Undefined if it is missing. */
  copyIn(name: string, path: string, volume: string): number | undefined {
    this.#machine.onEvent({ type: 'adopting', name, path, volume });
    return this.#filesOf(name).get(path);
  }

  /** Makes a file the data of `volume` where it lies, and returns its content. Undefined if it is missing. */
  adoptInPlace(name: string, path: string, volume: string): number | undefined {
    const content = this.#filesOf(name).get(path);
    if (content !== undefined) this.#sites.set(volume, { name, path });
    return content;
  }

  /** Puts the content of a volume at its path. */
  copyOut(name: string, path: string, volume: string): void {
    this.#machine.onEvent({ type: 'releasing', name, path, volume });
    this.#filesOf(name).set(path, this.#machine.contentOf(volume));
  }
}
