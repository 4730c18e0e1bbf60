/**
 * Checks failed and full pools. What the log calls removed is gone from its disk. A pool that is known to have failed
 * gets nothing new. Replicas leave a pool that stays failed or full, if another host can take them.
 */
import type { Proposal } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import type { ObjectChange } from '@n3x/core/model/object';
import { snapshotIndex } from '@n3x/core/model/snapshot/snapshot';
import { type Vm, vmVolumes } from '@n3x/core/model/vm/vm';
import { lineOf } from '@n3x/core/model/volume/volume';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { DataWorld } from './snapshots.ts';

export const REMOVED_GONE = rule('S7 removed-gone', {
  summary: 'a volume that the log calls removed is gone from its disk',
  promise: 'A volume that the log calls removed is gone from the disk of its host.',
  broken: 'The host took a pool that it could not read for an empty one. Look at when that pool failed or was mounted.',
  shows: ['clients', 'applies'],
});

export const POOL_AVOIDED = rule('S7 pool-avoided', {
  summary: 'a pool that is known to have failed gets no new volumes or replicas',
  broken: 'A placement ignored the failure. Look at the last report of that host, and at the entry after it.',
  shows: ['clients', 'applies'],
});

export const REPLICA_HOST_REPLACED = rule('S7 replica-host-replaced', {
  summary: 'replicas leave a pool that stays failed or full, if another host can take them',
  broken: 'The leader kept that host. Look at since when the log knows of the problem, and at the other hosts.',
  shows: ['entries', 'applies'],
});

/**
 * The documented time in ms after which a replica host with a failed or full pool is replaced. Half of the VM's limit
 * of loss applies instead if that is shorter.
 */
const GRACE_MS = 300_000;
/**
 * Number of replica rounds that the leader may still request after a replacement is due, because it may have decided
 * them earlier.
 */
const LATE_ROUNDS = 2;

/** Returns since when the host's pool has been failed, or undefined. Simulated hosts have one pool. */
function failedSinceMs(host: Host | undefined): number | undefined {
  return host?.facts?.pools?.[0]?.failure?.sinceMs;
}

/** Returns since when the host has had no space for the VM's newest replica, or undefined. */
function fullSinceMs(state: ClusterState, vm: Vm, hostId: number): number | undefined {
  // A `line` identifies the history of a volume. A snapshot has a `moment` once it is taken.
  const lines = vmVolumes(vm).map(lineOf);
  const [newest] = [...state.table('snapshot').all()]
    .filter(({ purpose, moment }) => purpose === 'replica' && moment !== undefined)
    .filter(({ parts }) => lines.every((line) => parts.some((part) => part.line === line)))
    .sort((a, b) => snapshotIndex(b.id) - snapshotIndex(a.id));
  return newest?.targets.find((one) => one.hostId === hostId && one.problem !== undefined)?.fullSinceMs;
}

/** Returns a healthy host that could take over the VM's replicas. */
function spareHost(state: ClusterState, vm: Vm): Host | undefined {
  const { hostIds = [], full = [] } = vm.replication ?? {};
  const excludedIds = [vmVolumes(vm)[0]?.place?.hostId, ...hostIds, ...full.map(({ hostId }) => hostId)];
  return [...state.hosts()].find(
    (host) =>
      !excludedIds.includes(host.id) &&
      (host.membership === 'voter' || host.membership === 'learner') &&
      host.reachable &&
      host.cordonedSinceMs === undefined &&
      host.facts?.pools?.[0]?.can !== undefined &&
      failedSinceMs(host) === undefined,
  );
}

/** Watches pools that fail. */
export class PoolChecker {
  readonly counts = { poolsFailed: 0, removalsDelayed: 0, failedHostsReplaced: 0, fullHostsReplaced: 0 };
  readonly #view: DataWorld;
  /** Rounds in a row that were requested although a replacement was due, by uid of the VM. */
  readonly #lateRounds = new Map<string, number>();
  /** Uids of the volumes that had to be removed from a failed pool. */
  readonly #delayed = new Set<string>();

  constructor(view: DataWorld) {
    this.#view = view;
  }

  /** An entry was applied. `proposal` is undefined unless it has a command that succeeded. */
  applied(state: ClusterState, changes: readonly ObjectChange[], proposal: Proposal | undefined): void {
    if (changes.length === 0) return;
    const command = proposal?.command;
    if (command?.type === 'volumeRemoved') this.#checkRemoved(command.hostId, command.uid);
    for (const { object, before } of changes) {
      if (object?.kind === 'vm' && before?.kind === 'vm') this.#checkNew(state, before, object);
      if (object?.kind === 'host' && before?.kind === 'host' && failedSinceMs(before) === undefined) {
        if (failedSinceMs(object) !== undefined) this.counts.poolsFailed += 1;
      }
      if (object?.kind === 'snapshot' && object.purpose === 'replica' && command?.type === 'snapshotDue') {
        const vm = state.vm(object.vm);
        if (vm !== undefined) this.#checkReplacementNotLate(state, vm, object.atMs);
      }
    }
    for (const vm of state.vms()) {
      if (spareHost(state, vm) === undefined) this.#lateRounds.delete(vm.uid);
    }
    const stored = [...state.table('volume').all()];
    const toRemove = [
      ...[...[...state.vms()].flatMap(vmVolumes), ...stored].map(({ uid, former }) => ({ uid, place: former })),
      ...stored.filter(({ deleting }) => deleting === true),
    ];
    for (const { uid, place } of toRemove) {
      if (failedSinceMs(state.host(place?.hostId)) !== undefined) this.#delayed.add(uid);
    }
  }

  /** Checks that a volume which the log calls removed is gone from the host's disk. */
  #checkRemoved(hostId: number, uid: string): void {
    if (this.#delayed.delete(uid)) this.counts.removalsDelayed += 1;
    const machine = this.#view.hosts().find(({ id, isRetired }) => id === hostId && !isRetired);
    // An empty image may appear after the report, if its creation had already begun. The host removes it by itself.
    if (machine === undefined || (machine.volumes.disk.images.get(uid)?.epoch ?? 0) === 0) return;
    throw new Violation(
      REMOVED_GONE,
      `the log says that ${machine.name} has removed volume ${uid}, but it is on its disk`,
    );
  }

  /** Checks that the VM gets no new volume or replica host in a failed pool. */
  #checkNew(state: ClusterState, before: Vm, vm: Vm): void {
    const oldHostIds = before.replication?.hostIds ?? [];
    const newHostIds = vm.replication?.hostIds ?? [];
    const placed = vmVolumes(vm).flatMap(({ uid, place, created, origin }) => {
      const known = vmVolumes(before).find((one) => one.uid === uid);
      // An attached volume is on its host already, and a recreated volume stays with its VM. Neither is a new
      // placement.
      const isNew =
        known === undefined
          ? created && origin !== undefined && place?.since === state.index
          : known.place?.hostId !== place?.hostId;
      const isFormerHostGone = known?.place !== undefined && state.host(known.place.hostId) === undefined;
      return isNew && !isFormerHostGone ? (place?.hostId ?? []) : [];
    });
    const added = newHostIds.filter((id) => !oldHostIds.includes(id));
    const failed = [...placed, ...added].map((id) => state.host(id)).find((host) => failedSinceMs(host) !== undefined);
    if (failed !== undefined) {
      throw new Violation(POOL_AVOIDED, `VM ${vm.name} gets a volume or replicas in the failed pool of ${failed.name}`);
    }
    if (added.length === 0) return;
    this.#lateRounds.delete(vm.uid);
    for (const id of oldHostIds.filter((one) => !newHostIds.includes(one))) {
      if (failedSinceMs(state.host(id)) !== undefined) this.counts.failedHostsReplaced += 1;
      else if (fullSinceMs(state, vm, id) !== undefined) this.counts.fullHostsReplaced += 1;
    }
  }

  /**
   * Checks that a due replacement is not put off. The leader has requested a replica round at `atMs`, so it has looked
   * at this VM's replica hosts.
   */
  #checkReplacementNotLate(state: ClusterState, vm: Vm, atMs: number): void {
    // Half of the limit of loss, converted from seconds to ms.
    const graceMs = Math.min(GRACE_MS, (vm.spec.maxLossSeconds ?? Number.POSITIVE_INFINITY) * 500);
    const stuck = vm.replication?.hostIds.find((id) => {
      const sinceMs = failedSinceMs(state.host(id)) ?? fullSinceMs(state, vm, id);
      return sinceMs !== undefined && atMs - sinceMs >= graceMs;
    });
    const spare = spareHost(state, vm);
    const late = stuck === undefined || spare === undefined ? 0 : (this.#lateRounds.get(vm.uid) ?? 0) + 1;
    this.#lateRounds.set(vm.uid, late);
    if (late <= LATE_ROUNDS) return;
    const message = `the replicas of VM ${vm.name} stay in the failed or full pool of ${state.host(stuck)?.name}, although ${spare?.name} could take them`;
    throw new Violation(REPLICA_HOST_REPLACED, message);
  }
}
