/**
 * Looks up what the log knows about the replicas of a VM. All volumes of a VM are replicated together, at one moment,
 * in a snapshot called a "round".
 */

import type { Host } from '../../model/host/host.ts';
import { missedInOutage } from '../../model/host/missed.ts';
import type { Snapshot } from '../../model/snapshot/snapshot.ts';
import { isFenced, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { INTERVAL_MIN_SECONDS } from '../../model/volume/protection.ts';
import { hasSharedFolder } from '../../model/volume/vm-data.ts';
import { lineOf } from '../../model/volume/volume.ts';
import type { ClusterState } from '../state/state.ts';
import { graceSecondsOf } from '../vm/grace.ts';
import { holdersOf, snapshotsOf } from './find.ts';

/** How often a VM is replicated, and to how many other hosts. */
export interface ReplicaPlan {
  readonly everySeconds: number;
  readonly count: number;
}

/** Id of the host with the data of a VM; undefined until all its volumes exist. */
export function dataHostId(vm: Vm): number | undefined {
  const volumes = vmVolumes(vm);
  return volumes.every(({ created }) => created) ? volumes[0]?.place?.hostId : undefined;
}

/**
 * The maximum time in seconds between two replicas of a VM with this limit of loss: a third of it, but not less than
 * the minimum interval.
 */
export function longestInterval(maxLossSeconds: number): number {
  return Math.max(INTERVAL_MIN_SECONDS, Math.floor(maxLossSeconds / 3));
}

/**
 * The shortest interval and the highest count that any volume of the VM asks for, directly or through its pool.
 * Undefined when none asks for replicas. With `maxLossSeconds`, the interval is at most its {@link longestInterval}.
 */
export function replicaPlan(state: ClusterState, vm: Vm): ReplicaPlan | undefined {
  const { maxLossSeconds = Number.POSITIVE_INFINITY, disposable } = vm.spec;
  if (disposable === true || vmVolumes(vm).length === 0) return undefined;
  // A shared folder keeps the VM on its host, where a replica is of no use.
  if (hasSharedFolder(vm)) return undefined;
  let everySeconds = longestInterval(maxLossSeconds);
  let count = 1;
  for (const { protection, place, pool } of vmVolumes(vm)) {
    const settings = state.host(place?.hostId)?.settings.pools?.find(({ name }) => name === pool);
    const seconds = protection?.replicateSeconds ?? settings?.replicateSeconds ?? 0;
    if (seconds > 0) everySeconds = Math.min(everySeconds, seconds);
    count = Math.max(count, protection?.replicas ?? settings?.replicas ?? 1);
  }
  return Number.isFinite(everySeconds) ? { everySeconds, count } : undefined;
}

/** Whether a snapshot has every volume of the VM. */
export function coversAllVolumes({ parts }: Snapshot, vm: Vm): boolean {
  return vmVolumes(vm).every((volume) => parts.some(({ line }) => line === lineOf(volume)));
}

/**
 * The snapshots that were made to replicate this VM with all its volumes, newest first. They may not have been taken or
 * copied yet.
 */
export function replicaRounds(state: ClusterState, vm: Vm): Snapshot[] {
  const [first] = vmVolumes(vm);
  return first === undefined ? [] : snapshotsOf(state, first, 'replica').filter((round) => coversAllVolumes(round, vm));
}

/**
 * Returns the wall-clock time since which a host has had no space for the replicas of a VM; undefined unless it still
 * reports that problem.
 */
export function fullSinceMs(state: ClusterState, vm: Vm, hostId: number): number | undefined {
  const round = replicaRounds(state, vm).find(({ moment }) => moment !== undefined);
  const target = round?.targets.find((one) => one.hostId === hostId);
  return target?.problem === undefined ? undefined : target.fullSinceMs;
}

/** A replica, and the hosts that have it. */
export interface Replica {
  readonly snapshot: Snapshot;
  /** Never empty, and without the host of the VM's data. They need not be reachable. */
  readonly hosts: readonly Host[];
}

/** The newest snapshot of all volumes of the VM that the log knows to be whole on another host. */
export function newestReplica(state: ClusterState, vm: Vm): Replica | undefined {
  const dataId = dataHostId(vm);
  for (const snapshot of replicaRounds(state, vm)) {
    const hosts = holdersOf(state, snapshot).filter(({ id }) => id !== dataId);
    if (hosts.length > 0) return { snapshot, hosts };
  }
  return undefined;
}

/** Whether the VM has been stopped ever since the snapshot was requested. `of` is the VM's state at that request. */
export function isUnchangedSince(vm: Vm, { of }: Snapshot): boolean {
  return of?.stopped === true && of.uid === vm.uid && of.generation === vm.generation;
}

/**
 * The loss that users are told of afterwards. It is less than `atMostMs`, from {@link lossMs}, if the VM's lease has ended
 * without a quorum.
 */
export function witnessedLossMs(state: ClusterState, vm: Vm, snapshot: Snapshot, atMostMs: number): number {
  const host = state.host(dataHostId(vm));
  const leaseEndMs = host && missedInOutage(host)?.leaseEndMs;
  if (leaseEndMs === undefined || !isFenced(vm.spec)) return atMostMs;
  const witnessedMs = Math.round(leaseEndMs + graceSecondsOf(vm, {}) * 1000 - snapshot.atMs);
  // A later replica proves the witness wrong.
  return witnessedMs > 0 ? Math.min(witnessedMs, atMostMs) : atMostMs;
}

/** Returns how many ms of writes a VM would lose at most if it continued from the snapshot at `wallMs`. */
export function lossMs(vm: Vm, snapshot: Snapshot, wallMs: number): number {
  const writtenMs = Math.min(wallMs, vm.leaseEndedAtMs ?? wallMs);
  // If a clock was set back, the true age is unknown. It must not look like no loss at all.
  return isUnchangedSince(vm, snapshot) ? 0 : Math.max(1, Math.round(Math.abs(writtenMs - snapshot.atMs)));
}
