/**
 * Watches the writable places of guests that are no volumes: whether a place is on a network file system, and whether a
 * share has files. It looks for files in the background, because a dead file server must not hold up the check of all VMs.
 */

import { type DataPlace, isInVmDirectory, isOnDisk } from '@n3x/core/model/volume/data-place';
import { withRole } from '@n3x/core/model/volume/place-role';
import type { DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import { isOnRemoteMount, listMounts, type Mount } from '../../base/mounts.ts';
import { DEEP_REST_MS, DOZE_MS, type Look } from '../../base/sleepers.ts';
import type { Layout } from '../microvm/layout.ts';
import { hostPath, isVacant } from '../microvm/place-state.ts';
import { AWAKE_MS } from './vm-watch.ts';

interface WatchedShare {
  /** Absent until the first look has ended. */
  hasFiles?: boolean;
  isLooking: boolean;
}

export class PlainPlaces {
  readonly #layout: Layout;
  readonly #onChange: (name: string) => void;
  readonly #onError: (error: unknown) => void;
  /** By the name of the VM, and by the path. */
  readonly #shares = new Map<string, Map<string, WatchedShare>>();
  /** Read at most once in a check. */
  #mounts: readonly Mount[] | undefined;

  constructor(layout: Layout, onChange: (name: string) => void, onError: (error: unknown) => void) {
    this.#layout = layout;
    this.#onChange = onChange;
    this.#onError = onError;
  }

  /** Returns the VM with what is known about its places, and begins the next look for files. */
  async describe(found: ObservedVm, vm: DriverVm | undefined): Promise<Look<ObservedVm>> {
    const { name, evaluated } = found;
    const shares = this.#shares.getOrInsertComputed(name, () => new Map());
    for (const path of shares.keys()) if (!evaluated?.places?.some((one) => one.path === path)) shares.delete(path);
    if (evaluated?.places === undefined) return { found, restMs: DEEP_REST_MS };
    let restMs = DEEP_REST_MS;
    const places: DataPlace[] = [];
    for (const place of evaluated.places) {
      const isWritten = isOnDisk(place) && place.readOnly !== true;
      const isOutside = isWritten && !isInVmDirectory(place);
      if (isOutside) places.push(await this.#outside(name, withRole(place, name), vm));
      else places.push(isWritten && this.#isFilledOnSharedStorage(place, vm) ? { ...place, isOccupied: true } : place);
      // The first file of a share, at any depth, may bind the VM to this host. A mount gives no sign either.
      const isVacant = shares.get(place.path)?.hasFiles === false && found.process !== undefined;
      if (isOutside || shares.has(place.path)) restMs = Math.min(restMs, isVacant ? AWAKE_MS : DOZE_MS);
    }
    return { found: { ...found, evaluated: { ...evaluated, places } }, restMs };
  }

  async #outside(name: string, place: DataPlace, vm: DriverVm | undefined): Promise<DataPlace> {
    this.#mounts ??= await listMounts();
    const isRemote = isOnRemoteMount(place.path, this.#mounts);
    const hasFiles = place.type === 'share' && this.#hasFiles(name, place.path, vm);
    return { ...place, ...(hasFiles && { isOccupied: true }), ...(isRemote && { isRemote }) };
  }

  /** A share in the VM's directory matters only if the user says that other hosts have it too. */
  #isFilledOnSharedStorage({ type, path }: DataPlace, vm: DriverVm | undefined): boolean {
    if (type !== 'share' || vm?.spec.sharedStorage === undefined) return false;
    return !vm.volumes?.some(({ declared }) => declared?.path === path) && this.#hasFiles(vm.name, path, vm);
  }

  /** What the last look has found. Until the first has ended, the cluster's knowledge stands. */
  #hasFiles(name: string, path: string, vm: DriverVm | undefined): boolean {
    const shares = this.#shares.getOrInsertComputed(name, () => new Map());
    const share = shares.getOrInsertComputed(path, () => ({ isLooking: false }));
    if (!share.isLooking) void this.#look(name, path, share);
    return share.hasFiles ?? vm?.filledPaths?.includes(path) === true;
  }

  async #look(name: string, path: string, share: WatchedShare): Promise<void> {
    const before = share.hasFiles;
    share.isLooking = true;
    try {
      share.hasFiles = !(await isVacant(await hostPath(this.#layout, name, path)));
    } catch (error) {
      // Reported once. A share that cannot be read may have files.
      if (before === undefined) this.#onError(error);
      share.hasFiles ??= true;
    }
    share.isLooking = false;
    if (share.hasFiles !== before) this.#onChange(name);
  }

  /** Call this after each check, with the VMs that exist. */
  endCheck(names: ReadonlySet<string>): void {
    this.#mounts = undefined;
    for (const name of this.#shares.keys()) if (!names.has(name)) this.#shares.delete(name);
  }
}
