/**
 * The leader's controller of snapshots. It requests replicas and scheduled snapshots when they are due, deletes those
 * that are no longer needed, and fails VMs over to their replicas. Intervals and ages use the wall clock. They are only
 * targets, and safety does not depend on them.
 *
 * A round is one snapshot taken to replicate a VM. A snapshot's `holders` have it, and its `targets` still have to
 * fetch it. A view is a temporary snapshot that stores no copy, and can end at any time.
 */

import type { Command } from '../machine/command.ts';
import { moveSnapshotStep } from '../machine/snapshot/before-move.ts';
import { automaticFailover } from '../machine/snapshot/failover.ts';
import { type OwnedVolume, snapshotsOf, sourcesOf } from '../machine/snapshot/find.ts';
import { isNeeded, withWantedHosts } from '../machine/snapshot/keeping.ts';
import type { AgeOf } from '../machine/snapshot/patience.ts';
import { dataHostId, isUnchangedSince, replicaPlan } from '../machine/snapshot/replicas.ts';
import { snapshotProblem } from '../machine/snapshot/request.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { failureProblem } from '../machine/volume/room.ts';
import { isAdoptionDue } from '../machine/volume/transfer.ts';
import { holds, isPending, SNAPSHOTS_MAX, type Snapshot, snapshotIndex } from '../model/snapshot/snapshot.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { type Effort, searchesPerPass } from '../scheduler/effort.ts';
import type { Decision, LeaderView } from './decision.ts';
import { chooseReplicaHosts } from './replica-hosts.ts';
import { SteadyAges } from './steady-ages.ts';

/** Time in ms between the starts of two passes over all VMs and snapshots. */
const PASS_MS = 500;
/** Maximum number of VMs, volumes and snapshots that one call checks. A pass continues in the next call. */
const CHECKS_PER_CALL = 200;
/** A failed snapshot is repeated after its interval, but at most this many ms later. */
const RETRY_MS = 60_000;

function commandDecision(key: string, command: Command): Decision {
  return { type: 'command', key, command };
}

function requestSnapshot(purpose: 'replica' | 'move' | 'schedule', uid: string, last: Snapshot | undefined): Decision {
  const after = last === undefined ? 0 : snapshotIndex(last.id);
  return commandDecision(`snapshotDue/${purpose}/${uid}`, { type: 'snapshotDue', purpose, uid, after });
}

/** Whether the interval has passed since `last`. A snapshot from the future means that a clock was set back. */
function hasIntervalPassed(last: Snapshot, everySeconds: number, wallMs: number): boolean {
  // The snapshot was only a view, and ended before its targets had fetched it.
  const hasEndedUnsent = last.targets.length > 0 && last.holders.every(({ isView, missing }) => isView && missing);
  const hasFailed = last.failure !== undefined || hasEndedUnsent;
  const everyMs = hasFailed ? Math.min(everySeconds * 1000, RETRY_MS) : everySeconds * 1000;
  return Math.abs(wallMs - last.atMs) >= everyMs;
}

/** Whether a host is still fetching the last round. A new round would make it start over. */
function isUnderWay(state: ClusterState, last: Snapshot, wallMs: number): boolean {
  if (!sourcesOf(state, last).some(({ reachable }) => reachable)) return false;
  // Wait a while for a host whose fetch fails, unless another host already has this round and waits for the next.
  const waitsDespiteProblem = last.holders.length === 1 && Math.abs(wallMs - last.atMs) < RETRY_MS;
  return last.targets.some(({ hostId, problem }) => {
    const host = state.host(hostId);
    // A fetch into a pool that hangs never reports a problem.
    return (
      host?.reachable === true && ((problem ?? failureProblem(host, last.parts)) === undefined || waitsDespiteProblem)
    );
  });
}

/** Whether the VM's new host is still putting its volumes in place, and starting it. A round would fail there. */
function isArriving(vm: Vm, last: Snapshot, wallMs: number): boolean {
  const { phase, pid, sinceMs } = vm.status;
  const isStarting = (phase === 'building' || phase === 'starting') && pid === undefined;
  return isStarting && last.hostId !== dataHostId(vm) && Math.abs(wallMs - sinceMs) < RETRY_MS;
}

/**
 * Whether a VM needs a new round. A change of its volumes or of their host makes one due at once. Otherwise the
 * interval must have passed, and the data may have changed.
 */
function isRoundDue(state: ClusterState, vm: Vm, last: Snapshot | undefined, everySeconds: number, wallMs: number) {
  if (last === undefined) return true;
  if (isPending(last) || isArriving(vm, last, wallMs)) return false;
  // Wait while the last round is being fetched, or its list of hosts must still be updated.
  if (isUnderWay(state, last, wallMs) || withWantedHosts(state, last, state.index) !== last) return false;
  const volumesKey = (volumes: readonly { uid: string; pool: string }[]): string =>
    volumes.map(({ uid, pool }) => `${pool}/${uid}`).join();
  if (volumesKey(last.parts) !== volumesKey(vmVolumes(vm))) return true;
  if (last.holders.some(({ hostId, isView }) => isView && hostId !== dataHostId(vm))) return true;
  // A view cannot be sent again, so a host that lacks it needs a new round.
  const isEverywhere = vm.replication?.hostIds.every((hostId) => holds(last, hostId)) === true;
  if (isUnchangedSince(vm, last) && (isEverywhere || holds(last, dataHostId(vm) ?? 0))) return false;
  return hasIntervalPassed(last, everySeconds, wallMs);
}

/** Plans the next step of a VM's replication: a change of its replica hosts, or else a new round if one is due. */
function planReplicas(state: ClusterState, vm: Vm, wallMs: number, effort: Effort): Decision[] {
  const { name, uid, replication } = vm;
  const [first] = vmVolumes(vm);
  if (first === undefined || vm.deleting || state.host(dataHostId(vm))?.reachable !== true) return [];
  const plan = replicaPlan(state, vm);
  const chosen = plan && chooseReplicaHosts(state, vm, plan, wallMs, effort);
  // Store the choice of hosts first if it differs from the recorded one.
  if (chosen?.hostIds.join() !== replication?.hostIds.join() || chosen?.problem !== replication?.problem) {
    return [commandDecision(`vmReplicate/${uid}`, { type: 'vmReplicate', name, uid, hostIds: [], ...chosen })];
  }
  if (plan === undefined || chosen?.hostIds.some((id) => state.host(id)?.reachable === true) !== true) return [];
  const [last] = snapshotsOf(state, first, 'replica');
  const isDue =
    isRoundDue(state, vm, last, plan.everySeconds, wallMs) &&
    snapshotProblem(state, { vm, purpose: 'replica' }) === undefined;
  return isDue ? [requestSnapshot('replica', first.uid, last)] : [];
}

function planSchedule(state: ClusterState, { volume, vm }: OwnedVolume, wallMs: number): Decision[] {
  const everySeconds = volume.protection?.snapshotSeconds;
  if (everySeconds === undefined) return [];
  const kept = snapshotsOf(state, volume).filter(({ purpose }) => purpose === 'schedule' || purpose === 'user');
  const last = kept.find(({ purpose }) => purpose === 'schedule');
  if (last !== undefined) {
    // The snapshot was taken after the volume had lost its VM (`of` is the VM at that time).
    const wasTakenDetached = 'createdAtMs' in volume && last.of === undefined && last.atMs >= volume.createdAtMs;
    const isUnchanged = vm === undefined ? wasTakenDetached : isUnchangedSince(vm, last);
    if (isUnchanged && last.failure === undefined && last.parts[0]?.uid === volume.uid) return [];
    if (isPending(last) || !hasIntervalPassed(last, everySeconds, wallMs)) return [];
  }
  const isPossible = kept.length < SNAPSHOTS_MAX && snapshotProblem(state, { vm, volumes: [volume] }) === undefined;
  return isPossible ? [requestSnapshot('schedule', volume.uid, last)] : [];
}

/**
 * Returns the command that automatically fails a VM of a lost host over to its replica; undefined if the VM must wait.
 */
function ownFailover(state: ClusterState, vm: Vm, wallMs: number, ageOf: AgeOf): Command | undefined {
  const failover = automaticFailover(state, vm, wallMs, ageOf);
  if (failover === undefined || failover.wait !== undefined) return undefined;
  return { type: 'vmUseReplica', name: vm.name, snapshot: failover.snapshot };
}

function planVm(state: ClusterState, vm: Vm, wallMs: number, effort: Effort, ageOf: AgeOf): Decision[] {
  const [first] = vmVolumes(vm);
  const needsMoveSnapshot = first !== undefined && moveSnapshotStep(state, vm) === 'due';
  const failover = ownFailover(state, vm, wallMs, ageOf);
  return [
    ...(failover === undefined ? [] : [commandDecision(`vmUseReplica/${vm.uid}`, failover)]),
    ...planReplicas(state, vm, wallMs, effort),
    ...(needsMoveSnapshot ? [requestSnapshot('move', first.uid, snapshotsOf(state, first, 'move')[0])] : []),
    ...vmVolumes(vm).flatMap((volume) => planSchedule(state, { volume, vm }, wallMs)),
  ];
}

/** Replicas have only volumes, so a VM with a `--max-loss` first gets volumes for its own places. */
function planAdoption(state: ClusterState, name: string, wallMs: number): Decision[] {
  const vm = state.vm(name);
  if (vm === undefined || !isAdoptionDue(state, vm, wallMs)) return [];
  return [commandDecision(`vmAdoptVolumes/${vm.uid}`, { type: 'vmAdoptVolumes', name, places: [], own: 'rest' })];
}

function planSnapshot(state: ClusterState, snapshot: Snapshot): Decision[] {
  const { id } = snapshot;
  if (!isNeeded(state, snapshot)) return [commandDecision(`snapshotExpire/${id}`, { type: 'snapshotExpire', id })];
  if (withWantedHosts(state, snapshot, state.index) === snapshot) return [];
  return [commandDecision(`snapshotSpread/${id}`, { type: 'snapshotSpread', id })];
}

/**
 * The check of one snapshot, volume or VM. It reads the current state when it runs, so it may be deferred for any time.
 */
type Check = (state: ClusterState, wallMs: number, effort: Effort, ageOf: AgeOf) => Decision[];

/** Whether time alone can bring a decision about a VM. */
function hasSchedule(state: ClusterState, vm: Vm | undefined): boolean {
  if (vm === undefined) return false;
  if (vm.spec.maxLossSeconds !== undefined || replicaPlan(state, vm) !== undefined) return true;
  return vmVolumes(vm).some(({ protection }) => protection !== undefined);
}

/**
 * Lists the checks of one pass: those of the VMs in `names`, and with `isFull` also those that only a new state can
 * change. They are taken from the end, so the VMs that wait for a host are listed last.
 */
function checksOf(state: ClusterState, names: readonly string[], isFull: boolean): Check[] {
  const checks: Check[] = [];
  for (const { id } of isFull ? state.table('snapshot').all() : []) {
    checks.push((now) => [now.table('snapshot').get(id) ?? []].flat().flatMap((one) => planSnapshot(now, one)));
  }
  for (const { uid, protection } of state.table('volume').all()) {
    if (protection === undefined) continue;
    checks.push((now, wallMs) => {
      const volume = now.table('volume').get(uid);
      return volume === undefined ? [] : planSchedule(now, { volume, vm: undefined }, wallMs);
    });
  }
  for (const name of [...state.indexes.unreplicated].sort())
    checks.push((now, wallMs) => planAdoption(now, name, wallMs));
  for (const name of names.toSorted((a, b) => Number(state.waiting.has(a)) - Number(state.waiting.has(b)))) {
    checks.push((now, ...rest) => [now.vm(name) ?? []].flat().flatMap((vm) => planVm(now, vm, ...rest)));
  }
  return checks;
}

/** The controller. It remembers how far its pass has come, and since when VMs wait. */
export class SnapshotControl {
  readonly #ages = new SteadyAges();
  #checks: Check[] = [];
  #passStartMs = Number.NEGATIVE_INFINITY;
  /** The state of the last full pass, unless it had decisions. `names` has the VMs with a schedule. */
  #settled: { readonly state: ClusterState; readonly index: number; names?: readonly string[] } | undefined;

  /** Whether a pass is in progress. */
  get isBusy(): boolean {
    return this.#checks.length > 0;
  }

  /** The next decisions. `nowMs` is monotonic. */
  plan(state: ClusterState, nowMs: number, { wallMs, roomFor }: Pick<LeaderView, 'wallMs' | 'roomFor'>): Decision[] {
    if (this.#checks.length === 0 && nowMs - this.#passStartMs >= PASS_MS) {
      this.#passStartMs = nowMs;
      this.#checks = this.#nextPass(state);
    }
    const ageOf = this.#ages.at(wallMs, nowMs);
    // Start measuring the time since the last outage now. Otherwise that would begin only when the first VM fails over,
    // one lease later.
    if (state.cluster?.resumedAtMs !== undefined) ageOf(state.cluster.resumedAtMs);
    const effort = { searches: searchesPerPass(state) };
    const decisions: Decision[] = [];
    const counts = new Map<Command['type'], number>();
    const isFull = (type: Command['type']): boolean =>
      roomFor !== undefined && (counts.get(type) ?? 0) >= roomFor(type);
    for (let left = CHECKS_PER_CALL; left > 0 && effort.searches > 0; left--) {
      const found = this.#checks.at(-1)?.(state, wallMs, effort, ageOf);
      if (found === undefined) break;
      const types = found.flatMap((one) => (one.type === 'command' ? one.command.type : []));
      // If a command exceeds the limit of this pass, leave the check in the list for the next call.
      if (types.some(isFull)) break;
      for (const type of types) counts.set(type, (counts.get(type) ?? 0) + 1);
      this.#checks.pop();
      decisions.unshift(...found);
    }
    // A decision may be lost, and a check may have run out of searches.
    if (decisions.length > 0 || effort.searches <= 0) this.#settled = undefined;
    return decisions;
  }

  #nextPass(state: ClusterState): Check[] {
    const settled = this.#settled;
    const allNames = (): string[] => [...state.indexes.withVolumes].sort();
    if (settled?.state !== state || settled.index !== state.index) {
      this.#settled = { state, index: state.index };
      return checksOf(state, allNames(), true);
    }
    settled.names ??= allNames().filter((name) => hasSchedule(state, state.vm(name)));
    return checksOf(state, settled.names, false);
  }
}
