/**
 * Checks the data on volumes. It sees every write and start as it happens on any host, whatever the daemons and the log
 * say. A volume's *content* is a number that represents its data; 0 is empty.
 *
 * - A VM always starts with the data last written on its volume. A volume without writes is empty.
 * - The newest data of a VM is removed only after a VM has run with it on another host, or while two unused copies
 *   exist.
 * - The data of a detached volume is removed only while another host has all of it, or when the volume must be deleted.
 * - No two VMs have a volume at the same time, and no VM writes to a volume that the cluster has taken from it.
 * - A restored volume begins with the data that its snapshot had when it was taken.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import type { ObjectChange } from '@n3x/core/model/object';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import type { PartRef } from '@n3x/core/ports/snapshots';
import {
  type ObservedHost,
  type SnapshotEvent,
  Violation,
  type VmProcessEvent,
  type VolumeEvent,
  type WorldObserver,
} from '../world/observer.ts';
import { rule } from '../world/rule.ts';

export const VOLUME_DATA = rule('S5 volume-data', {
  summary: 'a VM always finds the latest data on its volumes, and wanted data always exists somewhere',
  promise:
    'A VM that starts finds the latest data on each volume, and no other VM has that volume open. Data that must be kept is removed from a host only after another host has all of it.',
  broken:
    'The VM found other data, another VM writes to the volume too, or the last copy was removed. Look at which VM got the volume on which host, and at what that host knew at the time.',
  shows: ['clients', 'applies'],
});

/** A VM running on a host. */
interface RunningVm {
  readonly vm: string;
  readonly host: string;
}

/** The newest content of a volume. */
interface NewestContent {
  readonly content: number;
  /** The host where a VM last wrote it or started with it. */
  readonly host: string;
  /** Whether that host still has it. */
  readonly isThere: boolean;
}

function keyOf({ vm, host }: RunningVm): string {
  return `${host}/${vm}`;
}

/** Watches the data on volumes. */
export class VolumeDataChecker implements WorldObserver {
  readonly #state: () => ClusterState | undefined;
  /** The last written content, by uid of the volume. */
  readonly #newest = new Map<string, NewestContent>();
  /** Hosts with a copy of the newest data that no VM has used. */
  readonly #copies = new Map<string, Set<string>>();
  /** Volumes that were copied while detached, and that no VM has used since. */
  readonly #copiedWhileDetached = new Set<string>();
  /** The volumes of each running VM, by host and uid. */
  readonly #openVolumes = new Map<string, readonly string[]>();
  /** The VMs that have a volume open, by its uid. */
  readonly #users = new Map<string, Map<string, RunningVm>>();
  /** The last VM that had a volume. */
  readonly #lastUser = new Map<string, string>();
  /** By snapshot id: the content of each of its volumes when it was taken. */
  readonly #snapshots = new Map<string, ReadonlyMap<string, number>>();
  /** The source of each restored volume, as the log has named it first. */
  readonly #origins = new Map<string, PartRef>();
  /** Volumes that get their data from a backup or a file. */
  readonly #externallyFilled = new Set<string>();
  readonly #isLeaseTrusted: boolean;
  #handedOn = 0;
  #starts = 0;
  #moved = 0;

  /**
   * `state` returns the latest agreed state of the cluster. Without `isLeaseTrusted`, clocks are so wrong that
   * a VM may still run after its failover.
   */
  constructor(state: () => ClusterState | undefined, isLeaseTrusted: boolean) {
    this.#isLeaseTrusted = isLeaseTrusted;
    this.#state = state;
  }

  /** Number of starts with a volume that had data. */
  get starts(): number {
    return this.#starts;
  }

  /** Number of starts with a volume that had data, on another host than before. */
  get moved(): number {
    return this.#moved;
  }

  /** Number of starts with a volume that another VM had before. */
  get handedOn(): number {
    return this.#handedOn;
  }

  /** Call this for each applied entry. Records the origin of each volume that does not begin empty. */
  applied(changes: readonly ObjectChange[]): void {
    for (const { object } of changes) {
      for (const { uid, origin } of object?.kind === 'vm'
        ? vmVolumes(object)
        : object?.kind === 'volume'
          ? [object]
          : []) {
        if (origin?.type === 'snapshot' && !this.#origins.has(uid)) this.#origins.set(uid, origin);
        if (origin?.type === 'outside') this.#externallyFilled.add(uid);
      }
    }
  }

  snapshot(_host: ObservedHost, event: SnapshotEvent): void {
    if (event.type === 'taken') this.#snapshots.set(event.id, event.contents);
  }

  /** Checks that no other VM has a volume of a starting VM open. */
  course(host: ObservedHost, course: VmProcessEvent): void {
    if (course.type !== 'started') return;
    const { uid, name, volumes = [] } = course.vm;
    const user = { vm: uid, host: host.name };
    this.#openVolumes.set(
      keyOf(user),
      volumes.map((volume) => volume.uid),
    );
    for (const volume of volumes) {
      const users = this.#users.get(volume.uid) ?? new Map<string, RunningVm>();
      this.#users.set(volume.uid, users);
      for (const other of users.values()) {
        if (other.vm === uid) continue;
        const message = `VM ${name} starts on ${host.name} with volume ${volume.uid}, which another VM has open on ${other.host}`;
        throw new Violation(VOLUME_DATA, message);
      }
      users.set(keyOf(user), user);
      if ((this.#lastUser.get(volume.uid) ?? uid) !== uid) this.#handedOn += 1;
      this.#lastUser.set(volume.uid, uid);
    }
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    if (isFrozen) this.vm(host, uid, false);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    if (!runs) this.#close({ vm: uid, host: host.name });
  }

  /** Forgets the running VMs of a host that the simulator no longer watches. */
  discarded(host: ObservedHost): void {
    for (const users of this.#users.values()) {
      for (const user of users.values()) if (user.host === host.name) this.#close(user);
    }
  }

  #close(user: RunningVm): void {
    const key = keyOf(user);
    for (const uid of this.#openVolumes.get(key) ?? []) this.#users.get(uid)?.delete(key);
    this.#openVolumes.delete(key);
  }

  volume(host: ObservedHost, uid: string, event: VolumeEvent, content: number): void {
    switch (event) {
      case 'found':
        this.#checkStartContent(host, uid, content);
        return;
      case 'written':
        this.#checkOwner(host, uid);
        this.#newest.set(uid, { content, host: host.name, isThere: true });
        this.#copies.delete(uid);
        this.#copiedWhileDetached.delete(uid);
        return;
      case 'restored':
        this.#checkRestored(host, uid, content);
        return;
      case 'filled':
        if (!this.#newest.has(uid)) this.#newest.set(uid, { content, host: host.name, isThere: true });
        return;
      case 'based':
        return;
      case 'copied':
        this.#recordCopy(host, uid, content);
        return;
      case 'discarded':
        this.#copies.get(uid)?.delete(host.name);
        return;
      case 'removed':
        this.#checkRemoval(host, uid);
        return;
    }
  }

  /**
   * Checks that only the volume's own VM writes to it. The check is skipped if the volume's host is no longer in the
   * cluster.
   */
  #checkOwner(host: ObservedHost, uid: string): void {
    const state = this.#state();
    const known = state === undefined ? undefined : volumeOf(state, uid);
    const place = known?.volume.place;
    if (known === undefined || place === undefined || state?.host(place.hostId) === undefined) return;
    // With very wrong clocks, the old process may still write to a volume that a failover has replaced.
    if (!this.#isLeaseTrusted && state.table('volume').get(uid)?.replaced?.by === 'failover') return;
    for (const user of this.#users.get(uid)?.values() ?? []) {
      if (user.host !== host.name || user.vm === known.vm?.uid) continue;
      const whose = known.vm === undefined ? 'no VM' : `VM ${known.vm.name}`;
      const message = `VM ${user.vm} on ${host.name} writes to volume ${uid}, which belongs to ${whose}`;
      throw new Violation(VOLUME_DATA, message);
    }
  }

  /** Checks that a restored volume has the content that its snapshot had. */
  #checkRestored(host: ObservedHost, uid: string, content: number): void {
    const origin = this.#origins.get(uid);
    const expected = origin && this.#snapshots.get(origin.snapshot)?.get(origin.uid);
    if (content !== expected) {
      const what = origin === undefined ? 'it has no origin' : `snapshot ${origin.snapshot} has it at ${expected}`;
      throw new Violation(VOLUME_DATA, `${host.name} restores volume ${uid} at ${content}, but ${what}`);
    }
    if (!this.#newest.has(uid)) this.#newest.set(uid, { content, host: host.name, isThere: true });
  }

  /** Checks that a starting VM finds the content that was written last. */
  #checkStartContent(host: ObservedHost, uid: string, content: number): void {
    const last = this.#newest.get(uid);
    if (last === undefined && (this.#origins.has(uid) || this.#externallyFilled.has(uid))) {
      throw new Violation(VOLUME_DATA, `a VM starts on ${host.name} with volume ${uid}, which no host has restored`);
    }
    const expected = last?.content ?? 0;
    if (content !== expected) {
      const where =
        last === undefined ? 'and nothing was ever written' : `${expected} was written last, on ${last.host}`;
      throw new Violation(VOLUME_DATA, `a VM starts on ${host.name} with volume ${uid} at ${content}, ${where}`);
    }
    if (last === undefined) return;
    this.#starts += 1;
    if (last.host !== host.name) this.#moved += 1;
    this.#newest.set(uid, { content, host: host.name, isThere: true });
  }

  #recordCopy(host: ObservedHost, uid: string, content: number): void {
    if (content !== this.#newest.get(uid)?.content) return;
    const hosts = this.#copies.get(uid) ?? new Set<string>();
    this.#copies.set(uid, hosts.add(host.name));
    if (this.#state()?.indexes.volumeOwner(uid) === undefined) this.#copiedWhileDetached.add(uid);
  }

  /** Checks that a host does not remove the last copy of data that must be kept. */
  #checkRemoval(host: ObservedHost, uid: string): void {
    const last = this.#newest.get(uid);
    const copies = this.#copies.get(uid);
    const hadCopy = copies?.delete(host.name) === true;
    const state = this.#state();
    if (last === undefined || state === undefined) return;
    const otherCopies = copies?.size ?? 0;
    const isAttached = state.indexes.volumeOwner(uid) !== undefined;
    if (isAttached && !this.#copiedWhileDetached.has(uid)) {
      if (otherCopies >= 2 || last.host !== host.name) return;
      const message = `${host.name} removes volume ${uid} at ${last.content}, but no VM has run with that data elsewhere`;
      throw new Violation(VOLUME_DATA, message);
    }
    const removesOriginal = last.isThere && last.host === host.name;
    if (removesOriginal) this.#newest.set(uid, { ...last, isThere: false });
    const stored = state.table('volume').get(uid);
    const mayBeDeleted = !isAttached && (stored === undefined || stored.deleting === true);
    // The removal is harmless if this host lacked the newest data, the volume may go, or a copy or the original
    // remains.
    if ((!hadCopy && !removesOriginal) || mayBeDeleted || otherCopies > 0 || (last.isThere && !removesOriginal)) return;
    const message = `${host.name} removes volume ${uid} at ${last.content}, which must be kept and exists nowhere else`;
    throw new Violation(VOLUME_DATA, message);
  }
}
