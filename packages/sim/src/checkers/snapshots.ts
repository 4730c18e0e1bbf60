/**
 * Checks snapshots. A snapshot has all its volumes at one moment after its request, and every copy has the same
 * content. A host that the log calls a holder has the snapshot on its disk. A user's snapshot stays until a user gives
 * it up. A running VM is copied in full only for a user's snapshot, a backup, a clone or an image.
 *
 * A *line* identifies a volume together with the volumes that replace it in restores and failovers. A *content* is a
 * number that represents the data of a volume, and grows with each write. A snapshot gets its `moment` when the log
 * records it as taken.
 */
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import type { ObjectChange } from '@n3x/core/model/object';
import { holds, type Snapshot, snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { vmVolumes } from '@n3x/core/model/vm/vm';
import { poolAbilities } from '@n3x/core/model/volume/pool';
import { DEFAULT_RETENTION } from '@n3x/core/model/volume/protection';
import { lineOf, type StoredVolume, type VmVolume } from '@n3x/core/model/volume/volume';
import { type ObservedHost, type SnapshotEvent, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { DataHistory } from './data-history.ts';

export const SNAPSHOT_MOMENT = rule('S5 snapshot-moment', {
  summary: 'a snapshot has all its volumes at one moment, and every copy of it has the same content',
  promise: 'A snapshot has all its volumes at one moment after its request. Every copy of it has the same content.',
  broken: 'The snapshot has other data. Look at where its volumes were, and at which VM the host paused.',
  shows: ['clients', 'applies'],
});

export const REPLICA_RENEWED = rule('S5 replica-renewed', {
  summary: 'a replica that takes the place of a later round has every write from before that round',
  broken: 'A replica counts as younger than it is. Look at which round its host compared the volumes with.',
  shows: ['clients', 'applies'],
});

export const SNAPSHOT_HELD = rule('S5 snapshot-held', {
  summary: 'a host that the log calls a holder has the whole snapshot on its disk',
  broken: 'The log counts on a copy that does not exist. Look at what the host knew when it reported or deleted it.',
  shows: ['clients', 'applies'],
});

export const SNAPSHOT_KEPT = rule('S5 snapshot-kept', {
  summary: 'a snapshot stays until its user or its retention gives it up, also when its volume moves',
  promise: 'A snapshot stays until its user or its retention gives it up.',
  broken: 'Nobody asked for this loss. Look at the last entry, and at the moves of the volume before it.',
  shows: ['clients', 'applies'],
});

export const SNAPSHOT_COPY = rule('L2 snapshot-copy', {
  summary: 'only a user or a backup has a running VM copied in full',
  broken: 'n3x loads a pool without being asked. Look at the purpose of the snapshot, and at what its pool can do.',
  shows: ['clients', 'applies'],
});

export const SNAPSHOT_AWAITED = rule('S5 snapshot-awaited', {
  summary: 'a host gives the files of a snapshot to a volume only if no restore waits for that snapshot',
  broken: 'A restore has lost its source. Look at the volumes that name the snapshot as their origin.',
  shows: ['clients', 'applies'],
});

/** What the rules about snapshots and replicas look at. */
export interface DataWorld {
  readonly history: DataHistory;
  /** The latest committed state. */
  state(): ClusterState | undefined;
  /** All machines that were ever members. */
  hosts(): readonly SimulatedHost[];
  /** Whether this host was asked to leave, and no user has removed it by force. */
  hasLeft(hostId: number): boolean;
}

/** The volumes that continue the lines of a snapshot, and that no user has deleted. */
export function volumesFor(state: ClusterState, { parts }: Snapshot): (VmVolume | StoredVolume)[] {
  const ofVms = [...state.vms()].flatMap((vm) => (vm.deleting ? [] : vmVolumes(vm)));
  const stored = [...state.table('volume').all()].filter(({ deleting }) => deleting !== true);
  return [...ofVms, ...stored].filter((volume) => parts.some(({ line }) => line === lineOf(volume)));
}

/** Commands with which a user gives up volumes. */
const DELETIONS: ReadonlySet<Command['type'] | undefined> = new Set(['volumeDelete', 'vmDelete'] as const);

/** Watches snapshots on the disks and in the log. */
export class SnapshotChecker implements WorldObserver {
  readonly counts = {
    snapshotsTaken: 0,
    snapshotsFetched: 0,
    fetchesByBase: 0,
    snapshotsExpired: 0,
    liveCopies: 0,
    snapshotsUsedUp: 0,
    replicasRenewed: 0,
  };
  readonly #view: DataWorld;
  /** For each pending snapshot, the content of its volumes at its request. */
  readonly #contentAtRequest = new Map<string, ReadonlyMap<string, number>>();
  /** For each pending snapshot, the true time of its request. */
  readonly #requestedMs = new Map<string, number>();
  /** Users' snapshots that had a volume before the entry. */
  #userSnapshotsWithVolume = new Set<string>();

  constructor(view: DataWorld) {
    this.#view = view;
  }

  snapshot(host: ObservedHost, event: SnapshotEvent): void {
    const known = this.#view.state()?.table('snapshot').get(event.id);
    if (event.type === 'incremental') this.counts.fetchesByBase += 1;
    if (known === undefined) return;
    if (event.type === 'taken') this.#checkTaken(host, known, event.contents);
    if (event.type === 'usedUp') this.#checkUsedUp(host, known);
    if (event.type === 'fetched') this.#checkFetched(host, known, event.contents);
    if (event.type === 'dropped' && known.holders.some(({ hostId }) => hostId === host.id)) {
      throw new Violation(SNAPSHOT_HELD, `${host.name} deletes snapshot ${known.id}, and the log counts on it there`);
    }
  }

  /** Judges by the host's own state, because the host cannot know of a restore that is not there yet. */
  #checkUsedUp({ name, loop }: ObservedHost, { id, purpose }: Snapshot): void {
    if (purpose !== 'replica' && purpose !== 'move')
      throw new Violation(SNAPSHOT_KEPT, `${name} uses up snapshot ${id}, which is for a ${purpose}`);
    const volumes = loop ? [...[...loop.state.vms()].flatMap(vmVolumes), ...loop.state.table('volume').all()] : [];
    const waiting = volumes.find(({ origin }) => origin?.type === 'snapshot' && origin.snapshot === id);
    if (waiting !== undefined)
      throw new Violation(SNAPSHOT_AWAITED, `${name} uses up snapshot ${id}, for which volume ${waiting.uid} waits`);
    this.counts.snapshotsUsedUp += 1;
  }

  /**
   * Checks that a snapshot has every write from before its request, and that all its volumes had these contents at the
   * same time.
   */
  #checkTaken(host: ObservedHost, { id, parts, moment, of }: Snapshot, contents: ReadonlyMap<string, number>): void {
    const { history } = this.#view;
    const wrong = (what: string) => new Violation(SNAPSHOT_MOMENT, `${host.name} takes snapshot ${id} ${what}`);
    if (moment !== undefined) throw wrong('a second time');
    let fromMs = 0;
    let untilMs = Number.POSITIVE_INFINITY;
    for (const { uid } of parts) {
      const content = contents.get(uid);
      if (content === undefined) throw wrong(`without volume ${uid}`);
      const contentAtRequest = this.#contentAtRequest.get(id)?.get(uid) ?? 0;
      if (content < contentAtRequest)
        throw wrong(`of volume ${uid} at ${content}, but ${contentAtRequest} was written before its request`);
      if (content > contentAtRequest && of?.stopped === true)
        throw wrong(`of a stopped VM, which has written to ${uid} since`);
      fromMs = Math.max(fromMs, history.writtenMs(uid, content) ?? 0);
      untilMs = Math.min(untilMs, history.writtenMs(uid, content + 1) ?? untilMs);
    }
    if (fromMs >= untilMs) throw wrong('while a guest writes between two of its volumes');
    this.counts.snapshotsTaken += 1;
  }

  #checkRenewed(id: string, since: string): void {
    const { history } = this.#view;
    for (const [uid, content] of this.#contentAtRequest.get(id) ?? []) {
      const has = history.taken(since)?.contents.get(uid) ?? -1;
      if (has < content)
        throw new Violation(
          REPLICA_RENEWED,
          `${since} stands for ${id} with volume ${uid} at ${has}, not at ${content}`,
        );
    }
    history.renew(since, this.#requestedMs.get(id) ?? 0);
    this.counts.replicasRenewed += 1;
  }

  /** Checks that a fetched copy has the same contents as the original. */
  #checkFetched(host: ObservedHost, { id, parts }: Snapshot, contents: ReadonlyMap<string, number>): void {
    for (const { uid } of parts) {
      const got = contents.get(uid);
      const expected = this.#view.history.taken(id)?.contents.get(uid);
      if (got !== undefined && got === expected) continue;
      throw new Violation(
        SNAPSHOT_MOMENT,
        `${host.name} has volume ${uid} of snapshot ${id} at ${got}, not at ${expected}`,
      );
    }
    this.counts.snapshotsFetched += 1;
  }

  /** An entry was applied. `command` is undefined when it has none. */
  applied(state: ClusterState, changes: readonly ObjectChange[], command: Command | undefined): void {
    if (command?.type === 'snapshotUnchanged' && changes.length > 0) this.#checkRenewed(command.id, command.since);
    for (const { object, before } of changes) {
      const [was, now] = [before, object].map((one) => (one?.kind === 'snapshot' ? one : undefined));
      if (now !== undefined && was === undefined) this.#checkRequested(state, now, command);
      if (now !== undefined) this.#checkHolders(now, was);
      if (now !== undefined) this.#checkCopy(state, now, was);
      if (was !== undefined && (now === undefined || now.moment !== undefined))
        for (const pending of [this.#contentAtRequest, this.#requestedMs]) pending.delete(was.id);
      if (was !== undefined && was.holders.length > 0 && (now?.holders.length ?? 0) === 0)
        this.#checkGone(state, was, command);
      if (before?.kind === 'host' && object === null && this.#view.hasLeft(before.id))
        this.#checkHostLeft(state, before);
    }
    if (changes.some(({ kind }) => kind === 'vm' || kind === 'volume' || kind === 'snapshot'))
      this.#checkLines(state, command);
  }

  /**
   * Checks that a user's snapshot loses its last volume only through a deletion, because the snapshot is then deleted
   * too.
   */
  #checkLines(state: ClusterState, command: Command | undefined): void {
    const before = this.#userSnapshotsWithVolume;
    this.#userSnapshotsWithVolume = new Set();
    for (const snapshot of state.table('snapshot').all()) {
      if (snapshot.purpose !== 'user') continue;
      if (volumesFor(state, snapshot).length > 0) this.#userSnapshotsWithVolume.add(snapshot.id);
      else if (before.has(snapshot.id) && !DELETIONS.has(command?.type)) {
        throw new Violation(SNAPSHOT_KEPT, `snapshot ${snapshot.id} loses its last volume by ${command?.type}`);
      }
    }
  }

  /**
   * Records the contents at a snapshot's request. Checks that a replica or a snapshot of a whole VM covers all its
   * created volumes.
   */
  #checkRequested(state: ClusterState, { id, vm, parts, purpose }: Snapshot, command: Command | undefined): void {
    this.#requestedMs.set(id, this.#view.history.nowMs());
    this.#contentAtRequest.set(
      id,
      new Map(parts.map(({ uid }) => [uid, this.#view.history.newest(uid)?.content ?? 0])),
    );
    if (command?.type !== 'vmSnapshot' && purpose !== 'replica') return;
    const omitted = vmVolumes(state.vm(vm) ?? {}).find(
      ({ uid, created }) => created && !parts.some((part) => part.uid === uid),
    );
    if (omitted !== undefined)
      throw new Violation(SNAPSHOT_MOMENT, `snapshot ${id} of VM ${vm} lacks volume ${omitted.uid}`);
  }

  /** Checks that n3x does not copy a running VM in full for its own purposes, in a pool without instant snapshots. */
  #checkCopy(state: ClusterState, now: Snapshot, was: Snapshot | undefined): void {
    const { id, purpose, parts, moment, of } = now;
    const host = state.host(now.hostId);
    const vm = of && state.vm(now.vm);
    if (host === undefined || !parts.some(({ pool }) => poolAbilities(host, pool)?.snapshots === 'copy')) return;
    // The snapshots of a folder share their unchanged files.
    if (parts.every(({ fsType }) => fsType === 'folder')) return;
    const isLive = was?.moment === undefined && (moment?.consistency ?? 'stopped') !== 'stopped';
    const isLiveCopy = isLive && !now.holders.some(({ isView }) => isView);
    if (isLiveCopy) this.counts.liveCopies += 1;
    if (purpose === 'replica' && parts.every(({ pool }) => poolAbilities(host, pool)?.replicates === true)) {
      if (isLiveCopy) throw new Violation(SNAPSHOT_COPY, `replica ${id} is a full copy of the running VM ${now.vm}`);
      return;
    }
    if (was !== undefined || ['user', 'backup', 'clone', 'image'].includes(purpose)) return;
    if (vm?.power !== 'running' || vm.assignment === null) return;
    throw new Violation(SNAPSHOT_COPY, `snapshot ${id} copies the running VM ${vm.name} in full, for a ${purpose}`);
  }

  /**
   * Checks that each new holder has the whole snapshot on its disk. A view, which is only temporary, is not checked.
   */
  #checkHolders({ id, holders }: Snapshot, was: Snapshot | undefined): void {
    for (const { hostId, host, missing, isView } of holders) {
      if (missing === true || isView === true || (was !== undefined && holds(was, hostId))) continue;
      const machine = this.#view.hosts().find((one) => one.id === hostId);
      if (machine === undefined || machine.isRetired || machine.volumes.disk.snapshots.get(id)?.isWhole === true)
        continue;
      throw new Violation(SNAPSHOT_HELD, `the log says that ${host} has snapshot ${id}, but it is not whole there`);
    }
  }

  /**
   * Checks a snapshot that has lost its last holder in the log. A user or its retention must have given it up, unless
   * its hosts or volumes are gone.
   */
  #checkGone(state: ClusterState, was: Snapshot, command: Command | undefined): void {
    const { id, purpose, parts } = was;
    if (command?.type === 'snapshotDelete' && command.id === id) return;
    if (was.holders.every(({ hostId }) => state.host(hostId) === undefined)) return;
    const [volume] = volumesFor(state, was);
    if (volume === undefined) return;
    if (purpose === 'user')
      throw new Violation(SNAPSHOT_KEPT, `snapshot ${id} of volume ${volume.uid} is lost unasked`);
    if (purpose !== 'schedule') return;
    const { last = 1 } = volume.protection?.retention ?? DEFAULT_RETENTION;
    const newer = [...state.table('snapshot').all()].filter(
      (other) =>
        other.purpose === purpose &&
        other.moment !== undefined &&
        other.parts[0]?.line === parts[0]?.line &&
        snapshotIndex(other.id) > snapshotIndex(id),
    );
    this.counts.snapshotsExpired += 1;
    if (newer.length >= last) return;
    const message = `snapshot ${id} expires with ${newer.length} newer ones, but volume ${volume.uid} keeps ${last}`;
    throw new Violation(SNAPSHOT_KEPT, message);
  }

  /** Checks that a host which has left in an orderly way was not the only holder of a user's snapshot. */
  #checkHostLeft(state: ClusterState, { id: hostId, name }: Host): void {
    for (const snapshot of state.table('snapshot').all()) {
      const { id, purpose, holders } = snapshot;
      if (purpose !== 'user' || !holds(snapshot, hostId) || volumesFor(state, snapshot).length === 0) continue;
      if (holders.some((holder) => state.host(holder.hostId) !== undefined)) continue;
      throw new Violation(SNAPSHOT_KEPT, `${name} leaves the cluster, but only it has snapshot ${id}`);
    }
  }
}
