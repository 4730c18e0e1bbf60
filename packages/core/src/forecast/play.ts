/**
 * Simulates the death or the drain of a host in a sandbox. The leader's real controllers make the decisions. The other
 * hosts do their part immediately, and never fail.
 */

import { NONE } from '../base/none.ts';
import type { Steps } from '../base/steps.ts';
import { EXAMINED_WHEN_STUCK, planMoves, TURN_MS } from '../control/moves.ts';
import type { Command } from '../machine/command.ts';
import { unstartedVms } from '../machine/move/starts.ts';
import { automaticFailover } from '../machine/snapshot/failover.ts';
import { snapshotsOf } from '../machine/snapshot/find.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { graceSecondsOf } from '../machine/vm/grace.ts';
import { DRAIN_PARALLEL, isDraining } from '../model/host/drain.ts';
import type { Host } from '../model/host/host.ts';
import { resetWaitMs } from '../model/host/kernel-watchdog.ts';
import { leaderLimitMs, leaseTimingOf } from '../model/host/lease-timing.ts';
import { isArriving } from '../model/move/live.ts';
import { isLeaving, moveOf, streamOf } from '../model/move/move.ts';
import { memberName } from '../model/set/vm-set.ts';
import { isPending } from '../model/snapshot/snapshot.ts';
import { isFenced, type Vm, vmVolumes } from '../model/vm/vm.ts';
import { SCHEDULE_LIMITS, scheduleInSteps } from '../scheduler/schedule.ts';
import { SANDBOX_TERM, type Sandbox } from './sandbox.ts';

/**
 * Keeps scheduler passes short, because a pass ranks the hosts for all its VMs without yielding. Explanations are only
 * needed at the end.
 */
const LIMITS = { ...SCHEDULE_LIMITS, assignments: 128, explanations: 0 };
/** Maximum number of rounds for each VM of the cluster. A move takes four. */
const ROUNDS_PER_VM = 8;

/** The next thing that a host would report about a VM that is leaving. */
function nextReport(state: ClusterState, vm: Vm): Command | undefined {
  const { name, uid, assignment } = vm;
  if (assignment === null || state.host(assignment.hostId)?.reachable !== true) return undefined;
  const move = moveOf(vm);
  const removed = { type: 'vmRemoved', name, uid, ...assignment } as const;
  if (vm.deleting) return removed;
  if (move === undefined) return isLeaving(vm) ? removed : undefined;
  if (move.step === 'leave') return { ...removed, moveIndex: move.index };
  const target = { name, uid, index: move.index, hostId: move.targetId ?? NONE };
  if (move.step === 'prepare') return { type: 'vmMoveBuilt', ...target, runner: vm.status.bootedRunner };
  if (move.step === 'stream') return { type: 'vmHandedOver', ...target, pid: vm.status.pid ?? 0 };
  return { type: 'vmMoveCopied', ...target, volumes: vmVolumes(vm).map(({ uid, writer }) => ({ uid, epoch: writer })) };
}

/** Returns the report that a VM is ready, if the VM is arriving, building or starting. */
function readyReport(vm: Vm): Command | undefined {
  const { name, uid, assignment, status } = vm;
  if (assignment && isArriving(vm))
    return { type: 'vmArrived', name, uid, hostId: assignment.hostId, index: assignment.epoch };
  if (assignment === null || (status.phase !== 'building' && status.phase !== 'starting')) return undefined;
  const report = { name, uid, epoch: assignment.epoch, status: { ...status, phase: 'running' as const } };
  return { type: 'vmReport', hostId: assignment.hostId, reports: [report] };
}

/**
 * Returns the reports that a live migration waits for. Pending snapshots are reported as failed, which ends the wait
 * for them.
 */
function awaitedReports(state: ClusterState, vm: Vm): Command[] {
  if (moveOf(vm)?.live === undefined) return [];
  const pending = vmVolumes(vm).flatMap((volume) => snapshotsOf(state, volume).filter(isPending));
  const snapshotFailures = pending.map(
    ({ id, hostId }): Command => ({ type: 'snapshotFailed', hostId, id, failure: 'a forecast' }),
  );
  return snapshotFailures.concat(readyReport(vm) ?? [], mirrorOpenReports(state, vm));
}

/** Returns the reports with which the target host of a live migration opens the VM's mirrors. */
function mirrorOpenReports(state: ClusterState, vm: Vm): Command[] {
  const { targetId: hostId, index: epoch = 0 } = streamOf(vm) ?? {};
  if (hostId === undefined) return [];
  const mirrors = vmVolumes(vm).flatMap(({ mirror }) => state.table('mirror').get(mirror?.name) ?? []);
  return mirrors.map(({ name, revision, opened }) => ({
    type: 'mirrorOpened',
    hostId,
    name,
    epoch,
    revision,
    ...(opened?.client !== undefined && { client: opened.client }),
  }));
}

/** Returns the names of all members of the sets that have a member on this host. */
function relatedSetMembers(state: ClusterState, hostId: number): string[] {
  const sets = new Set([...state.vmsOnHost(hostId)].flatMap(({ memberOf }) => memberOf?.set ?? []));
  return [...sets].flatMap((set) =>
    Array.from({ length: state.table('vmset').get(set)?.replicas ?? 0 }, (_, ordinal) => memberName(set, ordinal)),
  );
}

/** Simulates one event, the death or the drain of a host, in a sandbox. */
export class Play {
  /** For each preempted VM, the VM that it was preempted for. */
  readonly preempted = new Map<string, string>();
  readonly #sandbox: Sandbox;
  readonly #host: Host;

  constructor(sandbox: Sandbox, host: Host) {
    this.#sandbox = sandbox;
    this.#host = host;
  }

  /** The host dies, and the others keep their quorum. */
  *death(): Steps<void> {
    const { id: hostId, restarting } = this.#host;
    const sandbox = this.#sandbox;
    sandbox.apply({ type: 'hostReachable', hostId, reachable: false });
    if (restarting) sandbox.apply({ type: 'hostRestartOver', hostId, index: restarting.index, cause: 'overdue' });
    const fenced = [...sandbox.state.vmsOnHost(hostId)].filter(({ spec }) => isFenced(spec));
    // Fail VMs over in the order of their grace periods. Later VMs get only the capacity that earlier ones have left.
    const graceOf = (vm: Vm) => graceSecondsOf(vm, this.#host);
    for (const grace of [...new Set(fenced.map(graceOf))].sort((a, b) => a - b)) {
      const lost = fenced.filter((vm) => graceOf(vm) === grace);
      for (const { name, uid, assignment } of lost) {
        sandbox.apply({ type: 'vmFailover', name, uid, hostId, epoch: assignment?.epoch ?? 0, term: SANDBOX_TERM });
        if (sandbox.isStep()) yield;
      }
      yield* this.#runUntilIdle(0);
      // A replica gets older until the lease and the grace period have ended.
      const settings = sandbox.state.cluster?.settings;
      // The time until the leader may fail VMs over: the lease must end, and a kernel watchdog must have reset the
      // host.
      const untilFailoverMs = leaderLimitMs(leaseTimingOf(settings)) + resetWaitMs(settings, this.#host);
      const failoverAtMs = sandbox.atMs + untilFailoverMs + grace * 1000;
      const replicated = lost.filter(({ spec }) => spec.maxLossSeconds !== undefined);
      for (const vm of replicated.flatMap(({ name }) => sandbox.state.vm(name) ?? []).reverse()) {
        // Ignore the recorded end of the lease, because the sandbox has failed the VM over without any delay.
        const { leaseEndedAtMs: _, ...running } = vm;
        const snapshot = automaticFailover(sandbox.state, running, failoverAtMs)?.snapshot;
        yield* this.#apply(snapshot === undefined ? [] : [{ type: 'vmUseReplica', name: vm.name, snapshot }]);
      }
    }
  }

  /** The host is drained with the default settings, unless a drain is running. */
  *drain(): Steps<void> {
    const { id, name, drain } = this.#host;
    if (!isDraining(drain)) this.#sandbox.apply({ type: 'hostDrain', name, mode: 'drain', parallel: DRAIN_PARALLEL });
    // The controller examines only some VMs of a large host in each turn.
    const { state } = this.#sandbox;
    yield* this.#runUntilIdle(
      Math.floor(state.indexes.onHost(id).size / EXAMINED_WHEN_STUCK),
      relatedSetMembers(state, id),
    );
  }

  /**
   * Lets the leader and the hosts act, until more than `idleRoundsMax` rounds in a row have changed nothing. The guests of
   * moved VMs and of the VMs in `awaited` become ready, because a drain waits for them.
   */
  *#runUntilIdle(idleRoundsMax: number, awaited: readonly string[] = []): Steps<void> {
    const { state, atMs } = this.#sandbox;
    const selfId = this.#host.id;
    let idle = 0;
    for (let round = 0; idle <= idleRoundsMax && round < ROUNDS_PER_VM * state.vmCount; round++) {
      const { version } = state.table('vm');
      yield* this.#apply(yield* scheduleInSteps(state, LIMITS));
      const moves = planMoves(state, { selfId, wallMs: atMs + idle * TURN_MS, inFlight: new Set() });
      yield* this.#apply(moves.flatMap((decision) => (decision.type === 'command' ? decision.command : [])));
      // Hosts report only in rounds in which the leader has changed nothing, because they are slower than the leader.
      if (state.table('vm').version === version) {
        const vms = [...state.indexes.moving].flatMap((name) => state.vm(name) ?? []);
        yield* this.#apply(vms.flatMap((vm) => awaitedReports(state, vm)));
        yield* this.#apply(vms.flatMap((vm) => nextReport(state, vm) ?? []));
        const starting = new Set([...awaited.flatMap((name) => state.vm(name) ?? []), ...unstartedVms(state)]);
        yield* this.#apply([...starting].flatMap((vm) => readyReport(vm) ?? []));
      }
      idle = state.table('vm').version === version ? idle + 1 : 0;
    }
  }

  *#apply(commands: readonly Command[]): Steps<void> {
    yield;
    for (const command of commands) {
      const ok = this.#sandbox.apply(command);
      if (ok && command.type === 'vmPreempt') {
        for (const { name } of command.victims) this.preempted.set(name, command.name);
      }
      if (this.#sandbox.isStep()) yield;
    }
  }
}
