/**
 * Checks that a guest keeps the data in its *places*: the disk images and shares that a VM's flake or modules declare.
 * A *transfer* converts places into volumes (`adopting`), or back (`releasing`).
 *
 * The checker tracks what guests write and find on the simulated disks, by path. From the log it takes only which data
 * users have given up. It never reads a VM's list of places.
 */
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { moveOf } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import type { VmVolume } from '@n3x/core/model/volume/volume';
import { dataPathsIn, mountPointOf } from '../world/guest-places.ts';
import {
  type ObservedHost,
  type PlaceContent,
  type PlaceEvent,
  type SnapshotEvent,
  Violation,
  type WorldObserver,
} from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const OWN_DATA = rule('S9 own-data', {
  summary: 'a guest finds its last writes in its own images and shares, unless its user has given them up',
  broken: 'A guest has lost data. Look at what the log knew of its places when it got that host, build or volume.',
  shows: ['clients', 'applies'],
});

export const NOT_DELETED = rule('S9 not-deleted', {
  summary: 'n3x deletes the images and shares in the directory of a VM only if the VM is disposable',
  broken: 'A host has deleted data that it had to set aside. Look at why it has removed the VM.',
  shows: ['clients', 'applies'],
});

export const TRANSFER_STOPPED = rule('S9 transfer-stopped', {
  summary: 'no guest runs while its data becomes a volume, or goes back to its directory',
  broken: 'The guest can write to the form of its data that is given up. Look at the last report of its host.',
  shows: ['clients', 'applies'],
});

export const SHARED_STAYS = rule('S9 shared-stays', {
  summary: 'a VM with a folder that others use too neither moves nor fails over to another host',
  broken: 'The guest would have other files than the other users of its folder. Look at the last entry.',
  shows: ['clients', 'applies'],
});

export const NOT_VACATED = rule('S9 not-vacated', {
  summary: 'data leaves its path only if n3x has taken it over, and nobody else uses it',
  broken: 'A host has taken away data that had to stay. Look at how the adoption of that volume has ended.',
  shows: ['clients', 'applies'],
});

/** The data that a guest must find when it starts. */
interface Guest {
  /** Its last writes, by path. */
  readonly data: Map<string, PlaceContent & { readonly host: string }>;
  /** The paths of its volumes as of the last entry, by uid. */
  paths: ReadonlyMap<string, string>;
  isDisposable: boolean;
  /** The generation of its last rollback, which may return to a build without a volume. */
  rolledBackAt: number;
  /** The index of the last transfer for which a host has touched its data. */
  transfer?: number | undefined;
}

/** Follows the data of all guests. A run must not use a name for two guests. */
export class OwnDataChecker implements WorldObserver {
  readonly counts = {
    startsWithFiles: 0,
    startsWithMovedPlaces: 0,
    startsAfterAdoption: 0,
    startsAfterRelease: 0,
    placesFromReplicas: 0,
    placesRenamed: 0,
    placesDiscarded: 0,
    failedTransfers: 0,
    adoptionsInPlace: 0,
    placesRefused: 0,
    placesVacated: 0,
    sharedFolders: 0,
  };
  readonly #state: () => ClusterState | undefined;
  readonly #runs: (hostId: number, name: string) => boolean;
  readonly #guests = new Map<string, Guest>();
  /** The volumes of each snapshot as it was taken, by its id. */
  readonly #snapshots = new Map<string, ReadonlyMap<string, number>>();

  /** The volumes of adoptions that have not succeeded, so far or for good. */
  readonly #notTakenOver = new Set<string>();

  /** `state` returns the committed state. `runs` says whether a host has a process of a VM, even a frozen one. */
  constructor(state: () => ClusterState | undefined, runs: (hostId: number, name: string) => boolean) {
    this.#state = state;
    this.#runs = runs;
  }

  #guestNamed(name: string): Guest {
    const fresh = { data: new Map(), paths: new Map(), isDisposable: false, rolledBackAt: 0 };
    const guest = this.#guests.get(name) ?? fresh;
    this.#guests.set(name, guest);
    return guest;
  }

  /** An entry was applied. */
  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const state = this.#state();
    for (const { object: vm, before: was } of changes) {
      if (vm?.kind !== 'vm' || state === undefined) continue;
      if (was?.kind === 'vm') this.#trackAdoption(was, vm, applied?.proposal.command);
      if (was?.kind === 'vm') checkSharedStays(was, vm);
      const guest = this.#guestNamed(vm.name);
      const before = guest.paths;
      guest.paths = new Map(vmVolumes(vm).map(({ uid, declared }) => [uid, declared?.path ?? '']));
      if (applied !== undefined) this.#trackCommand(vm, applied.proposal.command, before);
      this.#trackRenames(guest, before);
      trackSpec(guest, vm);
    }
  }

  #trackAdoption(was: Vm, vm: Vm, command: Command | undefined): void {
    if (vm.volumeTransfer?.type === 'adopt') for (const uid of vm.volumeTransfer.volumes) this.#notTakenOver.add(uid);
    if (sharedFolderOf(was) === undefined && sharedFolderOf(vm) !== undefined) this.counts.sharedFolders++;
    if (command?.type !== 'vmVolumesTransferred' || command.index !== was.volumeTransfer?.index) return;
    if (command.refused !== undefined) this.counts.placesRefused++;
    if (command.failure !== undefined) return;
    for (const uid of was.volumeTransfer.volumes) this.#notTakenOver.delete(uid);
    if (was.volumeTransfer.isInPlace === true) this.counts.adoptionsInPlace++;
  }

  /** Moves the expected data of each volume whose path has changed to its new path. */
  #trackRenames({ data, paths }: Guest, before: Guest['paths']): void {
    for (const [uid, path] of paths) {
      const former = before.get(uid) ?? path;
      if (former === path) continue;
      const last = data.get(former);
      data.delete(former);
      data.delete(path);
      if (last !== undefined) data.set(path, { ...last, path });
      this.counts.placesRenamed++;
    }
  }

  #trackCommand(vm: Vm, command: Command, before: Guest['paths']): void {
    const { data, paths } = this.#guestNamed(vm.name);
    // Detaching or attaching a volume replaces the data at its path on purpose. `volume-data.ts` checks the data of the
    // volume itself.
    if (command.type === 'volumeDetach') data.delete(before.get(command.uid) ?? '');
    if (command.type === 'volumeAttach') data.delete(paths.get(command.uid) ?? '');
    if (command.type === 'vmVolumesTransferred' && command.failure !== undefined) this.counts.failedTransfers++;
    if (command.type === 'vmUseReplica' && (command.acceptLoss === true || vm.spec.maxLossSeconds !== undefined))
      this.#acceptReplica(vm);
  }

  /**
   * Resets the expected data to the replica's, because the user has accepted the loss. Paths that the replica lacks
   * keep their expected data.
   */
  #acceptReplica(vm: Vm): void {
    const { data } = this.#guestNamed(vm.name);
    for (const { uid, declared, origin } of vmVolumes(vm)) {
      const last = data.get(declared?.path ?? '');
      const content = origin?.type === 'snapshot' ? this.#snapshots.get(origin.snapshot)?.get(origin.uid) : undefined;
      if (last === undefined || content === undefined) continue;
      data.set(last.path, { ...last, content, volume: uid, isAdopted: false, epoch: this.#state()?.index ?? 0 });
      this.counts.placesFromReplicas++;
    }
  }

  snapshot(_host: ObservedHost, event: SnapshotEvent): void {
    if (event.type === 'taken') this.#snapshots.set(event.id, event.contents);
  }

  place(host: ObservedHost, event: PlaceEvent): void {
    const { name } = event;
    const { data, paths, isDisposable } = this.#guestNamed(name);
    switch (event.type) {
      case 'found':
        this.#checkFound(host, name, event.places);
        return;
      case 'written':
        for (const one of event.places) {
          // The previous build runs on for a moment after its volume has got another path.
          const path = paths.get(one.volume ?? '') ?? one.path;
          // If clocks are too wrong for leases, a guest may write after its failover.
          if (one.epoch >= (data.get(path)?.epoch ?? 0)) data.set(path, { ...one, path, host: host.name });
        }
        return;
      case 'deleted':
        if (!isDisposable) throw new Violation(NOT_DELETED, `${host.name} deletes ${event.path} of VM ${name}`);
        this.counts.placesDiscarded++;
        return;
      case 'vacated':
        this.#checkVacated(host, event);
        return;
      default:
        this.#checkTransfer(host, event);
    }
  }

  /** A host that lags cannot know that a folder has become shared, so its own state decides that. */
  #checkVacated(host: ObservedHost, { name, path, volume }: Extract<PlaceEvent, { volume: string }>): void {
    const wrong = (why: string) => new Violation(NOT_VACATED, `${host.name} vacates ${path} of VM ${name}, ${why}`);
    if (this.#notTakenOver.has(volume)) throw wrong('which n3x has never taken over');
    if (host.loop && volumeOf(host.loop.state, volume)?.volume.declared?.isShared) throw wrong('which others use too');
    this.counts.placesVacated++;
  }

  /** Checks that the guest does not run while a host transfers its data. */
  #checkTransfer(host: ObservedHost, { type, name, path, volume }: Extract<PlaceEvent, { volume: string }>): void {
    const transfer = this.#state()?.vm(name)?.volumeTransfer;
    const isCurrent = transfer?.volumes.includes(volume) === true;
    // The log has abandoned this transfer, so no guest will get its copy.
    if (type === 'adopting' && !isCurrent) return;
    if (this.#runs(host.id, name))
      throw new Violation(TRANSFER_STOPPED, `${host.name} is ${type} ${path} of VM ${name}, whose guest runs`);
    if (isCurrent) this.#guestNamed(name).transfer = transfer.index;
  }

  /** Checks that a starting guest finds its last writes. */
  #checkFound(host: ObservedHost, name: string, places: readonly PlaceContent[]): void {
    const guest = this.#guestNamed(name);
    if (guest.transfer !== undefined && guest.transfer === this.#state()?.vm(name)?.volumeTransfer?.index)
      throw new Violation(TRANSFER_STOPPED, `VM ${name} starts on ${host.name} in the middle of a transfer`);
    if (guest.isDisposable) return;
    for (const last of guest.data.values()) {
      const hasVolume = last.volume !== undefined && guest.paths.has(last.volume);
      // The guest looks for the data of a volume at its mount point, whatever its build calls that place.
      const isThere = (path: string) =>
        hasVolume ? mountPointOf(path) === mountPointOf(last.path) : path === last.path;
      const found = places.find(({ path }) => isThere(path));
      // The place may be absent if it is no volume of the VM, or if a rollback since the write may have dropped it.
      const mayBeAbsent = !hasVolume || guest.rolledBackAt > last.generation;
      if (found === undefined && mayBeAbsent) continue;
      if (found?.content !== last.content) {
        const what = found === undefined ? `no ${last.path}` : `${last.path} at ${found.content}`;
        throw new Violation(
          OWN_DATA,
          `VM ${name} finds ${what} on ${host.name}, but left it at ${last.content} on ${last.host}`,
        );
      }
      this.#count(last, found, last.host !== host.name);
    }
  }

  #count(last: PlaceContent, found: PlaceContent, hasMoved: boolean): void {
    if (hasMoved) this.counts.startsWithMovedPlaces++;
    if (found.volume === undefined) this.counts[last.volume === undefined ? 'startsWithFiles' : 'startsAfterRelease']++;
    else if (last.volume === undefined || last.isAdopted) this.counts.startsAfterAdoption++;
  }
}

function sharedFolderOf(vm: Vm): VmVolume | undefined {
  return vmVolumes(vm).find(({ declared }) => declared?.isShared === true);
}

/** Checks that no entry takes a VM with a shared folder, or that folder, to another host. */
function checkSharedStays(was: Vm, vm: Vm): void {
  const { name, place } = sharedFolderOf(was) ?? {};
  const folder = vmVolumes(vm).find((one) => one.name === name && one.declared?.isShared === true);
  if (place === undefined || folder === undefined || vm.spec.disposable === true) return;
  const hostIds = [folder.place?.hostId, vm.assignment?.hostId, moveOf(vm)?.targetId];
  const other = hostIds.find((id) => id !== undefined && id !== place.hostId);
  if (other === undefined) return;
  const message = `VM ${vm.name} goes to host ${other}, but shares ${folder.declared?.path} on ${place.host}`;
  throw new Violation(SHARED_STAYS, message);
}

/**
 * Notes which data a spec gives up: all of it if the VM is disposable, and the paths that a build no longer has, once
 * that build is ready.
 */
function trackSpec(guest: Guest, { spec, revision }: Vm): void {
  guest.isDisposable ||= spec.disposable === true;
  if (revision?.restores !== undefined) guest.rolledBackAt = revision.generation;
  if (revision?.state !== 'ready') return;
  const kept = [...dataPathsIn(JSON.stringify(spec.source)), ...guest.paths.values()];
  for (const path of guest.data.keys()) if (!kept.includes(path)) guest.data.delete(path);
}
