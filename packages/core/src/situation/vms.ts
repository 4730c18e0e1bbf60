/** The situation of a VM. */
import type { Remedy, Situation } from '../api/situation-schemas.ts';
import { NONE } from '../base/none.ts';
import { whyPending } from '../forecast/fates.ts';
import { hasBackup } from '../machine/backup/record.ts';
import { chooseFailover } from '../machine/snapshot/failover.ts';
import { newestReplica } from '../machine/snapshot/replicas.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { effectiveStatus } from '../machine/vm/effective.ts';
import { DEVICE_MISSING } from '../model/device/device-uses.ts';
import type { Host } from '../model/host/host.ts';
import { FROZEN } from '../model/vm/frozen.ts';
import { KEYS_PENDING } from '../model/vm/guest-keys.ts';
import { isFenced, type Vm, type VmPhase, vmVolumes } from '../model/vm/vm.ts';
import { VOLUMES_DIFFER } from '../model/volume/found-volumes-text.ts';
import { isHostBound, needsNoHostData } from '../model/volume/vm-data.ts';
import { doubtedPeerOf, doubtText } from '../scheduler/held.ts';
import { type Cause, causeOf, hostRemedies, type Standpoint } from './hosts.ts';
import { type Start, takenAtMs } from './outlook.ts';

type Course = Pick<Situation, 'next' | 'detail' | 'actions'>;

const SEVERITIES: Partial<Record<VmPhase, Situation['severity']>> = {
  failed: 'error',
  unhealthy: 'error',
  pending: 'warning',
};
/** With these reasons, the VM lacks something in any phase. */
const LACKS: ReadonlySet<string> = new Set([DEVICE_MISSING, KEYS_PENDING, VOLUMES_DIFFER]);

const BUILD_FAILURES: ReadonlySet<string> = new Set(['BuildFailed', 'BuildTimedOut', 'BuildKilled']);

const LONG_WAITS = {
  heard: 'It waits longer than usual, because its host is slow but alive.',
  outage: 'It waits longer than usual, because its host may still be booting after the loss of the quorum.',
} as const;

/** The host on which a VM runs, or on which it has left the data that it needs. */
export function hostOf(state: ClusterState, vm: Vm): Host | undefined {
  if (vm.assignment !== null) return state.host(vm.assignment.hostId);
  if (isHostBound(vm)) return state.host(vm.home?.hostId);
  return needsNoHostData(vm) ? undefined : state.host(vmVolumes(vm).find(({ created }) => created)?.place?.hostId);
}

/** The failover that a user can ask for now, or else a restore. */
function dataRemedies(state: ClusterState, vm: Vm, wallMs: number): Remedy[] {
  const target = vm.name;
  const choice = chooseFailover(state, vm, wallMs, { acceptLoss: true });
  if (choice.ok) {
    const name = chooseFailover(state, vm, wallMs).ok ? 'failover' : 'acceptLoss';
    return [{ name, target, copyAtMs: choice.replica.snapshot.atMs }];
  }
  if (vm.assignment === null && doubtedPeerOf(state, vm) !== undefined) return [{ name: 'acceptLoss', target }];
  return hasBackup(vm) ? [{ name: 'restore', target }] : [];
}

function starts(state: ClusterState, vm: Vm, { atMs, host, snapshot, cause }: Start, wallMs: number): Course {
  const copyAtMs = state.table('snapshot').get(snapshot)?.atMs;
  const message = host === undefined ? `${vm.name} is given to a host with room` : `${vm.name} starts on ${host}`;
  const inMs = Math.max(0, Math.round(atMs - wallMs));
  return {
    next: { message, inMs, ...(host && { host }), ...(copyAtMs !== undefined && { copyAtMs }) },
    ...(cause !== undefined && cause !== 'lost' && { detail: LONG_WAITS[cause] }),
    actions: dataRemedies(state, vm, wallMs).filter(({ name }) => name === 'failover' && inMs > 0),
  };
}

/** Why a VM that should run does not leave its lost host by itself. */
function whyWaits(state: ClusterState, vm: Vm, host: Host, wallMs: number): string {
  const doubt = doubtedPeerOf(state, vm);
  if (doubt !== undefined) return `${doubtText(state, doubt)}.`;
  const hasData = !needsNoHostData(vm) || !isFenced(vm.spec);
  if (host.shutdownIndex !== undefined && hasData) return `It starts when ${host.name} is back, with all its data.`;
  if (vm.assignment !== null && !isFenced(vm.spec)) {
    if (vm.status.phase === 'stopped') return 'It was stopped there, and starts when that host is back.';
    const wayOut = newestReplica(state, vm)
      ? ` It can use its replica once ${host.name} is removed from the cluster.`
      : '';
    return `Its failover is off, so it may still run there.${wayOut}`;
  }
  const unassigned = { ...vm, assignment: null };
  if (newestReplica(state, vm) !== undefined && !isHostBound(vm)) {
    const choice = chooseFailover(state, unassigned, wallMs, { acceptLoss: true });
    if (!choice.ok) return `It cannot fail over: ${choice.why}.`;
    if (vm.spec.maxLossSeconds === undefined || takenAtMs(state, vm, host, wallMs) === undefined)
      return 'Only a user lets it continue from its replica.';
    const isYoung = chooseFailover(state, unassigned, wallMs).ok;
    return isYoung ? 'Other VMs need the room first.' : 'Its replica is older than the loss that it allows.';
  }
  return `It ${whyPending(state, unassigned, host.name).message}.`;
}

function afterLoss(state: ClusterState, vm: Vm, host: Host, { leaderId, wallMs }: Standpoint, start?: Start): Course {
  const { name, power } = vm;
  if (start !== undefined) return starts(state, vm, start, wallMs);
  const actions = leaderId === NONE ? [] : dataRemedies(state, vm, wallMs);
  if (power === 'stopped') return { next: { message: `${name} is stopped, and stays there` }, actions };
  if (leaderId === NONE && isFenced(vm.spec)) {
    const detail = `It is frozen or off, unless ${host.name} has a quorum with other hosts.`;
    return { next: { message: `${name} cannot fail over without a quorum` }, detail, actions };
  }
  return { next: { message: `${name} waits for ${host.name}` }, detail: whyWaits(state, vm, host, wallMs), actions };
}

/** The situation of a VM that still runs on its host's last lease. Only the end of a restart lease is in the state. */
function beforeFreeze({ name, spec, status }: Vm, host: Host, standpoint: Standpoint): Situation | undefined {
  const { leaderId, runsAlone, wallMs } = standpoint;
  if (leaderId !== NONE || runsAlone || !isFenced(spec) || status.phase !== 'running') return undefined;
  const { sinceMs = 0, holdMs = 0 } = host.restarting ?? {};
  const inMs = Math.round(sinceMs + holdMs + (spec.hostLossGraceSeconds ?? 0) * 1000 - wallMs);
  const next =
    inMs > 0 ? { message: `${name} is frozen`, inMs } : { message: `${name} is frozen when the last one ends` };
  const fact = `${host.name} gets no new lease`;
  return { kind: 'vm', name, code: 'LeaseEnding', severity: 'warning', fact, next, actions: [] };
}

/** The situation of a VM that a lost host or quorum affects. `start` is its entry in the outlook. */
export function vmInOutage(state: ClusterState, vm: Vm, standpoint: Standpoint, start?: Start): Situation | undefined {
  const { name, status } = vm;
  const host = hostOf(state, vm);
  if (host === undefined || vm.deleting) return undefined;
  const cause = causeOf(host, standpoint);
  if (cause !== undefined) return { kind: 'vm', name, ...cause, ...afterLoss(state, vm, host, standpoint, start) };
  if (status.reason !== FROZEN) return beforeFreeze(vm, host, standpoint);
  const frozen: Cause = { code: FROZEN, severity: 'error', fact: `${host.name} has no lease`, sinceMs: status.sinceMs };
  const until =
    standpoint.leaderId === NONE ? 'the quorum is back, unless another host has taken it over' : `${host.name} has one`;
  return {
    kind: 'vm',
    name,
    ...frozen,
    next: { message: `${name} is frozen, and resumes when ${until}` },
    actions: [],
  };
}

/** Undefined while there is nothing to say. */
export function vmSituation(state: ClusterState, vm: Vm, standpoint: Standpoint, start?: Start): Situation | undefined {
  const { name } = vm;
  const host = hostOf(state, vm);
  const outage = vmInOutage(state, vm, standpoint, start);
  if (outage !== undefined && host !== undefined)
    return { ...outage, actions: [...outage.actions, ...hostRemedies(host)] };
  const { phase, reason, message, sinceMs } = effectiveStatus(vm, state.host(vm.assignment?.hostId));
  if (message === '') return undefined;
  const log = phase === 'building' || BUILD_FAILURES.has(reason) ? 'buildLog' : 'consoleLog';
  const hasLog = phase === 'building' || SEVERITIES[phase] === 'error';
  return {
    kind: 'vm',
    name,
    code: reason || 'Busy',
    severity: LACKS.has(reason) ? 'warning' : (SEVERITIES[phase] ?? 'info'),
    fact: `${name} ${phase === 'failed' ? 'has' : 'is'} ${phase}`,
    sinceMs,
    detail: message,
    actions: hasLog || phase === 'pending' ? [{ name: hasLog ? log : 'explain', target: name }] : [],
  };
}
