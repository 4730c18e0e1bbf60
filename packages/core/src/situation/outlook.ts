/**
 * Predicts when and where the VMs of lost hosts start. They compete for room, so the leader's own rules decide on a copy
 * of the state, in the order in which the waits end.
 */
import { NONE } from '../base/none.ts';
import { runToEnd } from '../base/steps.ts';
import { CONTROL_OPTIONS } from '../control/decision.ts';
import { SANDBOX_TERM, Sandbox, snapshotOf } from '../forecast/sandbox.ts';
import { automaticFailover } from '../machine/snapshot/failover.ts';
import type { WaitCause } from '../machine/snapshot/patience.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { awaitsBoot } from '../machine/vm/failover.ts';
import { graceSecondsOf } from '../machine/vm/grace.ts';
import { outageWaitSeconds } from '../model/cluster/outage.ts';
import { type Host, mayRunAlone } from '../model/host/host.ts';
import { resetWaitMs } from '../model/host/kernel-watchdog.ts';
import { leaderLimitMs, leaseTimingOf } from '../model/host/lease-timing.ts';
import { isFenced, type Vm, vmVolumes } from '../model/vm/vm.ts';
import { isHostBound, needsNoHostData } from '../model/volume/vm-data.ts';
import { SCHEDULE_LIMITS, schedule } from '../scheduler/schedule.ts';

/** With more VMs, a copy of the state would hold up n3xd when it is needed most. */
const PLAYED_VMS_MAX = 1_000;
/** Waits that end within this many ms of each other fall into one pass of the leader. */
const PASS_MS = 500;
const LIMITS = { ...SCHEDULE_LIMITS, explanations: 0 };

/** The start of a VM on another host. Times are of the wall clock. */
export interface Start {
  readonly atMs: number;
  /** Undefined in a large cluster, where it is also unknown whether any host has room. */
  readonly host?: string;
  /** The replica that it starts from. */
  readonly snapshot?: string;
  /** Why it first waits for its host. */
  readonly cause?: WaitCause | undefined;
}

/** When the leader takes a VM off its unreachable host. Undefined if the VM stays there. */
export function takenAtMs(state: ClusterState, vm: Vm, host: Host, wallMs: number): number | undefined {
  if (!isFenced(vm.spec) || awaitsBoot(vm, host) || mayRunAlone(host)) return undefined;
  const settings = state.cluster?.settings;
  const { reachableSinceMs, trouble, restarting, inOutage, drain } = host;
  // A host in trouble got its last lease just now, and a silent one before the leader gave it up. A bad link may mean either:
  // a host that hears no leader stops renewing, although it is still heard.
  const silentPart = trouble === undefined ? 1 : trouble === 'link' ? 0.5 : 0;
  // The clock may have been set back since.
  const renewedMs = Math.min(reachableSinceMs, wallMs) - silentPart * CONTROL_OPTIONS.lostAfterMs;
  const leaseEndMs = Math.max(
    renewedMs + leaderLimitMs(leaseTimingOf(settings)),
    restarting === undefined ? 0 : Math.min(restarting.sinceMs, wallMs) + restarting.waitMs,
  );
  const awaitedMs = inOutage && drain?.mode !== 'evacuate' ? renewedMs + outageWaitSeconds(settings) * 1000 : 0;
  return Math.max(awaitedMs, leaseEndMs + resetWaitMs(settings, host) + graceSecondsOf(vm, host) * 1000);
}

/** The failover to a replica of a VM that loses its host at `atMs`, or has none by then. */
function replicaStart(state: ClusterState, vm: Vm, atMs: number): Start | undefined {
  const { snapshot, wait } = automaticFailover(state, vm, atMs) ?? {};
  return snapshot === undefined ? undefined : { atMs: atMs + (wait?.leftMs ?? 0), snapshot, cause: wait?.cause };
}

/** The first step of each VM that n3x will move by itself: it loses its host, or takes its replica. */
function firstSteps(state: ClusterState, wallMs: number): Map<string, Start> {
  const steps = new Map<string, Start>();
  for (const host of [...state.hostIds('unreachable')].flatMap((id) => state.host(id) ?? [])) {
    for (const vm of state.vmsOnHost(host.id)) {
      const atMs = vm.power === 'running' && !vm.deleting ? takenAtMs(state, vm, host, wallMs) : undefined;
      if (atMs !== undefined) steps.set(vm.name, { atMs: Math.max(atMs, wallMs) });
    }
  }
  for (const vm of [...state.waiting].flatMap((name) => state.vm(name) ?? [])) {
    const start = replicaStart(state, vm, wallMs);
    if (start !== undefined) steps.set(vm.name, start);
  }
  return steps;
}

/** Carries out a VM's step. Returns the one that follows. */
function take(sandbox: Sandbox, vm: Vm, { atMs, snapshot }: Start): Start | undefined {
  const { name, uid, assignment } = vm;
  if (assignment === null) {
    if (snapshot !== undefined) sandbox.apply({ type: 'vmUseReplica', name, snapshot });
    return undefined;
  }
  const { restarting } = sandbox.state.host(assignment.hostId) ?? {};
  const { hostId, epoch } = assignment;
  if (restarting) sandbox.apply({ type: 'hostRestartOver', hostId, index: restarting.index, cause: 'overdue' });
  sandbox.apply({ type: 'vmFailover', name, uid, hostId, epoch, term: SANDBOX_TERM });
  const taken = sandbox.state.vm(name);
  return taken && replicaStart(sandbox.state, { ...taken, leaseEndedAtMs: atMs }, atMs);
}

/** Leaves out the VMs whose data keeps them waiting, and adds the wait before a replica. */
function timesOnly(state: ClusterState, due: ReadonlyMap<string, Start>): Map<string, Start> {
  const starts = new Map<string, Start>();
  for (const [name, step] of due) {
    const vm = state.vm(name);
    if (vm === undefined) continue;
    const isMirrored = !isHostBound(vm) && vmVolumes(vm).every(({ mirror }) => mirror !== undefined);
    const isFree = vm.assignment === null || needsNoHostData(vm) || isMirrored;
    const start = isFree
      ? step
      : replicaStart(state, { ...vm, assignment: null, leaseEndedAtMs: step.atMs }, step.atMs);
    if (start !== undefined) starts.set(name, start);
  }
  return starts;
}

/** The VMs that will start on another host without a user's help, by name. */
export function outlookOf(state: ClusterState, wallMs: number): ReadonlyMap<string, Start> {
  const due = firstSteps(state, wallMs);
  if (due.size === 0) return due;
  if (state.vmCount > PLAYED_VMS_MAX) return timesOnly(state, due);
  const sandbox = runToEnd(Sandbox.of(snapshotOf(state, wallMs)));
  const copies = new Map<string, Start>();
  const starts = new Map<string, Start>();
  const homeless = new Set(due.keys());
  const place = (atMs: number): void => {
    for (const command of schedule(sandbox.state, NONE, LIMITS, wallMs)) sandbox.apply(command);
    for (const name of homeless) {
      const host = sandbox.state.host(sandbox.state.vm(name)?.assignment?.hostId);
      if (host?.reachable !== true) continue;
      starts.set(name, { ...copies.get(name), atMs, host: host.name });
      homeless.delete(name);
    }
  };
  place(wallMs);
  while (due.size > 0) {
    const atMs = Math.min(...due.values().map((step) => step.atMs));
    for (const [name, step] of [...due].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const vm = sandbox.state.vm(name);
      if (step.atMs - atMs >= PASS_MS) continue;
      due.delete(name);
      if (vm === undefined || !homeless.has(name)) continue;
      if (step.snapshot !== undefined) copies.set(name, step);
      const next = take(sandbox, vm, step);
      if (next !== undefined) due.set(name, next);
    }
    place(atMs);
  }
  return starts;
}
