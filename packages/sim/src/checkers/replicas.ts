/**
 * S5 for replicas. A VM fails over to its newest replica, and automatically only within its limit of loss. The volumes that
 * a failover or a restore replaces stay until a user deletes them. A VM that had a replica keeps one.
 *
 * `snapshots.ts` checks that holders really have their snapshots, and `volume-data.ts` that a VM starts with the data of
 * the snapshot that the log names.
 */
import type { Command, Proposal } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ObjectChange } from '@n3x/core/model/object';
import { type Snapshot, snapshotIndex } from '@n3x/core/model/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm';
import { lineOf } from '@n3x/core/model/volume';
import { type ObservedHost, Violation, type VolumeEvent, type WorldObserver } from '../world/observer.ts';
import type { DataWorld } from './snapshots.ts';
import { VOLUME_DATA } from './volume-data.ts';

/** Names of the rules. */
export const REPLICA_NEWEST = 'S5 replica-newest';
export const REPLICA_LOSS = 'S5 replica-loss';
export const REPLICA_REMAINS = 'S5 replica-remains';
export const REPLACED_KEPT = 'S5 replaced-kept';

/** Whether a user wants replicas of this VM. */
export function wantsReplicas(vm: Vm): boolean {
  const volumes = vmVolumes(vm);
  if (vm.deleting || volumes.length === 0) return false;
  return (
    vm.spec.maxLossSeconds !== undefined || volumes.some(({ protection }) => (protection?.replicateSeconds ?? 0) > 0)
  );
}

/** The members that hold a snapshot, apart from the host with the VM's data. */
export function otherHolders(state: ClusterState, vm: Vm, { holders }: Snapshot): Snapshot['holders'] {
  const home = vmVolumes(vm)[0]?.place?.hostId;
  return holders.filter(({ hostId }) => hostId !== home && state.host(hostId) !== undefined);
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

/** Commands with which a user gives up the replicas of a VM, because it gets other data. */
const OTHER_DATA: ReadonlySet<Command['type']> = new Set([
  ...(['volumeAttach', 'volumeCreate', 'volumeDetach', 'volumeRecreate', 'volumeRestore', 'vmRestore'] as const),
]);

/** A replica, as the log knows it. */
interface Known {
  readonly id: string;
  readonly holders: readonly number[];
  /** False while each holder says that it does not find it. */
  readonly isFound: boolean;
}

/** Watches replicas and failovers with data. */
export class ReplicaRules implements WorldObserver {
  readonly counts = { failoversByThemselves: 0, failoversByHand: 0, failoversInARow: 0, restores: 0, copiesByBase: 0 };
  readonly #view: DataWorld;
  /** The replicas of each VM before the entry, by its uid. */
  #known = new Map<string, readonly Known[]>();
  /** Replaced volumes that no user has deleted. */
  readonly #replaced = new Set<string>();
  /** The least and the greatest error of any wall clock so far, in ms. */
  #errors = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY] as [number, number];

  constructor(view: DataWorld) {
    this.#view = view;
  }

  /** Clocks may jump between any two inputs. */
  settled(host: ObservedHost): void {
    const error = host.clock.wallMs - this.#view.history.nowMs();
    this.#errors = [Math.min(this.#errors[0], error), Math.max(this.#errors[1], error)];
  }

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
      this.#replaces(state, before, vm);
      if (command?.type === 'volumeRestore' || command?.type === 'vmRestore') this.counts.restores += 1;
      else this.#failedOver(before, vm, proposal);
    }
    for (const uid of this.#replaced) {
      const stored = state.table('volume').get(uid);
      if ((stored !== undefined && stored.deleting !== true) || this.#view.history.newest(uid)?.atMs === undefined)
        continue;
      throw new Violation(REPLACED_KEPT, `the log gives up the replaced volume ${uid}, which a guest has written to`);
    }
    if (changes.length > 0) this.#checkRemains(state, command);
  }

  /** Each new volume gets the data of the one whose place it takes. */
  #replaces(state: ClusterState, before: Vm, vm: Vm): void {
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

  #failedOver(before: Vm, vm: Vm, { command, atMs }: Proposal): void {
    const { history } = this.#view;
    const used = new Set(vmVolumes(vm).map(({ origin }) => (origin?.type === 'snapshot' ? origin.snapshot : 'none')));
    const [id = 'none'] = used;
    const newest = this.#known.get(vm.uid)?.find(({ isFound }) => isFound)?.id ?? 'none';
    if (used.size > 1 || id !== newest) {
      const message = `VM ${vm.name} fails over to ${[...used].join(' and ')}, but its newest replica is ${newest}`;
      throw new Violation(REPLICA_NEWEST, message);
    }
    const isAccepted = command.type === 'vmUseReplica' && command.acceptLoss === true;
    this.counts[isAccepted ? 'failoversByHand' : 'failoversByThemselves'] += 1;
    if (vmVolumes(before).some(({ line }) => line !== undefined)) this.counts.failoversInARow += 1;
    const takenMs = history.taken(id)?.atMs ?? 0;
    const writtenMs = Math.max(...vmVolumes(before).map(({ uid }) => history.newest(uid)?.atMs ?? 0));
    const limitMs = (before.spec.maxLossSeconds ?? 0) * 1_000;
    if (isAccepted || writtenMs <= takenMs) return;
    // The cluster can judge only by its wall clocks, so each doubt about them counts for it.
    const [leastError, mostError] = this.#errors;
    const ageMs = Math.max(atMs - mostError, writtenMs - (mostError - leastError)) - takenMs;
    if (ageMs <= limitMs + 1) return;
    const age = `${(ageMs / 1_000).toFixed(1)} s old`;
    throw new Violation(
      REPLICA_LOSS,
      `VM ${vm.name} fails over to ${id}, which is ${age}, but may lose ${limitMs / 1_000} s`,
    );
  }

  #checkRemains(state: ClusterState, command: Command | undefined): void {
    const before = this.#known;
    this.#known = new Map();
    for (const vm of state.vms()) {
      const replicas = replicasOf(state, vm).map((snapshot) => ({
        id: snapshot.id,
        holders: otherHolders(state, vm, snapshot).map(({ hostId }) => hostId),
        isFound: otherHolders(state, vm, snapshot).some(({ missing }) => missing !== true),
      }));
      this.#known.set(vm.uid, replicas);
      if (replicas.length > 0 || !wantsReplicas(vm) || (command !== undefined && OTHER_DATA.has(command.type)))
        continue;
      const home = vmVolumes(vm)[0]?.place?.hostId;
      const lost = before
        .get(vm.uid)
        ?.find(({ holders }) =>
          holders.some((id) => id !== home && (state.host(id) !== undefined || this.#view.hasLeft(id))),
        );
      if (lost === undefined) continue;
      throw new Violation(REPLICA_REMAINS, `VM ${vm.name} loses its last replica, ${lost.id}, by ${command?.type}`);
    }
  }
}
