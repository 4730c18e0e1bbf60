/**
 * Checks replicas. The volumes that a failover or a restore replaces stay until a user deletes them. A VM that had a
 * replica keeps one. `failovers.ts` checks each failover.
 *
 * `snapshots.ts` checks that holders really have their snapshots, and `volume-data.ts` that a VM starts with the data
 * of the snapshot that the log names. A `line` identifies the history of a volume, across restores and failovers.
 */
import type { Command, Proposal } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Snapshot, snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { createdIndexOf, lineOf } from '@n3x/core/model/volume/volume';
import { type ObservedHost, Violation, type VolumeEvent, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { FailoverChecker, UsableReplica } from './failovers.ts';
import type { DataWorld } from './snapshots.ts';
import { VOLUME_DATA } from './volume-data.ts';

export const REPLICA_REMAINS = rule('S5 replica-remains', {
  summary: 'a VM that had a replica always has one',
  promise: 'A VM that had a replica has one until its holders are removed or a user gives it up.',
  broken: 'The last replica was deleted. Look at whether a newer one was whole on another host.',
  shows: ['clients', 'applies'],
});

export const REPLACED_KEPT = rule('S5 replaced-kept', {
  summary: 'a volume that a failover or a restore has replaced stays until a user deletes it',
  broken: 'What was written after the snapshot is gone. Look at what the old host knew when it came back.',
  shows: ['clients', 'applies'],
});

/** Whether a user wants replicas of this VM. */
export function wantsReplicas(vm: Vm): boolean {
  const volumes = vmVolumes(vm);
  if (vm.deleting || volumes.length === 0 || volumes.some(({ declared }) => declared?.isShared)) return false;
  return (
    vm.spec.maxLossSeconds !== undefined || volumes.some(({ protection }) => (protection?.replicateSeconds ?? 0) > 0)
  );
}

/** The members that hold a snapshot, apart from the host with the VM's data. A view on a former host is no copy. */
export function otherHolders(state: ClusterState, vm: Vm, { holders }: Snapshot): Snapshot['holders'] {
  const volumeHostId = vmVolumes(vm)[0]?.place?.hostId;
  return holders.filter(
    ({ hostId, isView }) => hostId !== volumeHostId && isView !== true && state.host(hostId) !== undefined,
  );
}

/** The replicas of a VM that the log knows, the newest first. */
export function replicasOf(state: ClusterState, vm: Vm): Snapshot[] {
  const volumes = vmVolumes(vm);
  return [...state.table('snapshot').all()]
    .filter(({ purpose }) => purpose === 'replica' && volumes.length > 0)
    .filter(({ parts }) => volumes.every((volume) => parts.some(({ line }) => line === lineOf(volume))))
    .filter((snapshot) => otherHolders(state, vm, snapshot).length > 0)
    .sort((a, b) => snapshotIndex(b.id) - snapshotIndex(a.id));
}

/** Commands that change a VM's volumes, so that the user gives up its replicas. */
const DROPS_REPLICAS: ReadonlySet<Command['type']> = new Set([
  ...(['volumeAttach', 'volumeCreate', 'volumeDetach', 'volumeRecreate', 'volumeRestore', 'vmRestore'] as const),
]);

/** A replica, as the log knows it. */
interface KnownReplica extends UsableReplica {
  readonly holders: readonly number[];
  /** False while every holder reports it as missing. */
  readonly isFound: boolean;
}

/** Watches replicas and failovers with data. */
export class ReplicaChecker implements WorldObserver {
  readonly counts = { restores: 0, copiesByBase: 0 };
  readonly #view: DataWorld;
  readonly #failovers: FailoverChecker;
  /** The replicas of each VM before the entry, by its uid. */
  #replicasBefore = new Map<string, readonly KnownReplica[]>();
  /** Replaced volumes that no user has deleted. */
  readonly #replaced = new Set<string>();

  constructor(view: DataWorld, failovers: FailoverChecker) {
    this.#view = view;
    this.#failovers = failovers;
  }

  /**
   * Checks that no host deletes the last copy of the newest writes to a replaced volume. The event `based` is a copy
   * that needs only the difference from a snapshot.
   */
  volume(host: ObservedHost, uid: string, event: VolumeEvent, content: number): void {
    if (event === 'based') this.counts.copiesByBase += 1;
    if (event !== 'removed' || !this.#replaced.has(uid)) return;
    const newest = this.#view.history.newest(uid);
    if (newest?.atMs === undefined || newest.content !== content) return;
    if (this.#view.hosts().some(({ volumes }) => volumes.disk.images.get(uid)?.content === content)) return;
    if (this.#view.hosts().some(({ volumes }) => volumes.disk.copies.get(uid)?.content === content)) return;
    throw new Violation(REPLACED_KEPT, `${host.name} deletes the replaced volume ${uid} at ${content} unasked`);
  }

  /** An entry was applied. `proposal` is undefined unless it has a command that succeeded. */
  applied(state: ClusterState, changes: readonly ObjectChange[], proposal: Proposal | undefined): void {
    const command = proposal?.command;
    if (command?.type === 'volumeDelete' || command?.type === 'volumeAttach') this.#replaced.delete(command.uid);
    for (const { object: vm, before } of changes) {
      if (vm?.kind !== 'vm' || before?.kind !== 'vm' || proposal === undefined) continue;
      const isNew = (uid: string) => !vmVolumes(before).some((old) => old.uid === uid);
      const isReplaced = vmVolumes(vm).some(({ uid, origin }) => isNew(uid) && origin !== undefined);
      if (!isReplaced || command?.type === 'volumeAttach') continue;
      this.#checkReplacement(state, before, vm);
      if (command?.type === 'volumeRestore' || command?.type === 'vmRestore') this.counts.restores += 1;
      else this.#failovers.failedOver(state, before, vm, this.#usable(vm), proposal);
    }
    // A replaced volume that a guest has written to must stay in the log.
    for (const uid of this.#replaced) {
      const stored = state.table('volume').get(uid);
      if ((stored !== undefined && stored.deleting !== true) || this.#view.history.newest(uid)?.atMs === undefined)
        continue;
      throw new Violation(REPLACED_KEPT, `the log gives up the replaced volume ${uid}, which a guest has written to`);
    }
    if (changes.length > 0) this.#checkRemains(state, command);
  }

  /** The command of an entry was refused. */
  refused(state: ClusterState, proposal: Proposal): void {
    const { command } = proposal;
    if (command.type !== 'vmUseReplica') return;
    const vm = state.vm(command.name);
    if (vm !== undefined) this.#failovers.refused(state, vm, command.snapshot, this.#usable(vm), proposal);
  }

  /** Checks that each new volume gets the data of the volume that it replaces, and records the replaced volumes. */
  #checkReplacement(state: ClusterState, before: Vm, vm: Vm): void {
    for (const old of vmVolumes(before)) {
      const { uid, origin } = vmVolumes(vm).find(({ name }) => name === old.name) ?? {};
      if (uid === old.uid) continue;
      this.#replaced.add(old.uid);
      const parts = origin?.type === 'snapshot' ? state.table('snapshot').get(origin.snapshot)?.parts : undefined;
      const part = parts?.find(({ line }) => line === lineOf(old));
      if (origin?.type === 'snapshot' && origin.uid === part?.uid) continue;
      throw new Violation(
        VOLUME_DATA,
        `volume ${old.name} of VM ${vm.name} is replaced with the data of another volume`,
      );
    }
  }

  /** The replicas that a VM could use before the entry, the newest first. */
  #usable({ uid }: Vm): UsableReplica[] {
    return this.#replicasBefore.get(uid)?.filter(({ isFound }) => isFound) ?? [];
  }

  /** Checks that no VM has lost its last replica, and records each VM's replicas for the next entry. */
  #checkRemains(state: ClusterState, command: Command | undefined): void {
    const before = this.#replicasBefore;
    this.#replicasBefore = new Map();
    for (const vm of state.vms()) {
      const replicas = replicasOf(state, vm).map((snapshot) => ({
        id: snapshot.id,
        askedMs: snapshot.atMs,
        holders: otherHolders(state, vm, snapshot).map(({ hostId }) => hostId),
        isFound: otherHolders(state, vm, snapshot).some(({ missing }) => missing !== true),
      }));
      this.#replicasBefore.set(vm.uid, replicas);
      if (replicas.length > 0 || !wantsReplicas(vm) || (command !== undefined && DROPS_REPLICAS.has(command.type)))
        continue;
      // A user's update or adoption has just added a volume, which no replica has yet.
      if (vmVolumes(vm).some(({ uid, declared, origin }) => declared && !origin && createdIndexOf(uid) === state.index))
        continue;
      const volumeHostId = vmVolumes(vm)[0]?.place?.hostId;
      // The loss is a violation if a holder of an earlier replica is still a member, or has left in an orderly way.
      const lost = before
        .get(vm.uid)
        ?.find(({ holders }) =>
          holders.some((id) => id !== volumeHostId && (state.host(id) !== undefined || this.#view.hasLeft(id))),
        );
      if (lost === undefined) continue;
      throw new Violation(REPLICA_REMAINS, `VM ${vm.name} loses its last replica, ${lost.id}, by ${command?.type}`);
    }
  }
}
