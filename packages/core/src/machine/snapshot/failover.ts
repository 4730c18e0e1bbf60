/**
 * Failover with data. One entry names the replica, gives the VM new volumes from it, and assigns the VM to their host.
 * The old host keeps its newer data as volumes without a VM.
 */

import { assert } from '../../base/assert.ts';
import { ERROR_CODES } from '../../base/errors.ts';
import { roughDuration } from '../../model/duration.ts';
import type { Host } from '../../model/host/host.ts';
import { poolEngine } from '../../model/mirror/mirror.ts';
import { type Snapshot, snapshotIndex } from '../../model/snapshot/snapshot.ts';
import { isFenced, type Vm, vmVolumes, withoutProcess } from '../../model/vm/vm.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { hostBoundText } from '../../model/volume/data-place-text.ts';
import { volumesDifferProblem } from '../../model/volume/found-volumes-text.ts';
import { poolAbilities } from '../../model/volume/pool.ts';
import { FULL_HOSTS_MAX } from '../../model/volume/protection.ts';
import { hasSharedFolder } from '../../model/volume/vm-data.ts';
import { awaitedHosts } from '../host/awaited.ts';
import type { Entry } from '../kind.ts';
import { loadsWithout } from '../move/moving.ts';
import { assign } from '../placement/assign.ts';
import { misfits } from '../placement/fit.ts';
import { describeMisfit } from '../placement/fit-text.ts';
import { overDiskQuotaText } from '../project/quota.ts';
import { isReadyOn } from '../standby/readiness.ts';
import type { ClusterState } from '../state/state.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { awaitsBoot } from '../vm/failover.ts';
import { isStoppedOnUnreachableHost, notStoppedRefusal } from '../volume/quiet.ts';
import { failureProblem, roomProblem, volatileProblem } from '../volume/room.ts';
import type { SnapshotCommand } from './commands.ts';
import { snapshotsOf } from './find.ts';
import { type Wait, waitForHost, wallAge } from './patience.ts';
import { dataHostId, fullSinceMs, lossMs, newestReplica, type Replica, witnessedLossMs } from './replicas.ts';
import { type Replacement, replacements, storeReplacedAndFetch, withReplaced } from './restore.ts';

/** Why a host cannot hold replicas of a VM, as text to follow its name; undefined when it can. */
export function replicaHostProblem(state: ClusterState, vm: Vm, host: Host): string | undefined {
  for (const { pool } of vmVolumes(vm)) {
    const snapshotAbility = poolAbilities(host, pool)?.snapshots ?? 'none';
    if (snapshotAbility === 'none') return `has no pool ${pool} that can hold snapshots`;
    if (poolEngine(host, pool) !== undefined) return `mirrors its pool ${pool}`;
  }
  const volatile = volatileProblem(host, vmVolumes(vm));
  if (volatile !== undefined) return volatile;
  // A host that already gets the replicas has reserved the space.
  return vm.replication?.hostIds.includes(host.id) === true ? undefined : roomProblem(state, host, vmVolumes(vm));
}

/** The VM as a failover to this host would leave it, before its assignment. */
export function onReplica(state: ClusterState, vm: Vm, snapshot: Snapshot, host: Host): Vm {
  return withReplaced(vm, replacements(state.index, snapshot, vmVolumes(vm), host));
}

/** Why the VM cannot continue on a host, as text to follow its name; undefined when it can. */
function targetProblem(state: ClusterState, vm: Vm, snapshot: Snapshot, host: Host): string | undefined {
  if (host.id === dataHostId(vm)) return 'is the host that it leaves';
  const vmOnTarget = onReplica(state, vm, snapshot, host);
  const brokenRules = misfits(vmOnTarget, host, vm.assignment === null ? state.indexes : loadsWithout(state, vm));
  if (brokenRules.length > 0) return brokenRules.map(describeMisfit).join(' and ');
  return failureProblem(host, vmVolumes(vm)) ?? replicaHostProblem(state, vm, host);
}

/** Why the VM may still be writing to its volumes; undefined when it surely is not. */
function mayStillRunProblem(state: ClusterState, vm: Vm): string | undefined {
  const { name, assignment } = vm;
  if (vm.deleting) return 'it is being deleted';
  // A VM loses its host only when the lease has ended, the host has confirmed it, or a user has removed the host.
  if (assignment === null || notStoppedRefusal(state, vm, '') === undefined) return undefined;
  if (isStoppedOnUnreachableHost(state, vm)) return undefined;
  const host = state.host(assignment.hostId);
  if (host?.reachable === true) {
    return `its host ${host.name} is up. To move it without loss: \`n3xctl vm migrate ${name}\`. If its disk is lost, stop the VM first`;
  }
  if (isFenced(vm.spec) && host !== undefined && awaitsBoot(vm, host)) return undefined;
  if (isFenced(vm.spec)) return `it may still run on ${host?.name}: wait until the lease of that host has ended`;
  return `it runs without a lease, so it may still run on ${host?.name}. Make sure that this host is off, and run \`n3xctl host remove ${host?.name}\` first`;
}

/**
 * Why a quota forbids a failover. It never does once the VM's host is lost. But users can repeat the failover of a
 * stopped VM from a working host, and each one leaves volumes behind.
 */
function quotaProblem(state: ClusterState, { name, assignment }: Vm): string | undefined {
  if (state.host(assignment?.hostId)?.reachable !== true) return undefined;
  return overDiskQuotaText(state, projectOf(name));
}

/** The failover that `apply` would carry out, or the reason why it would refuse. */
export type FailoverChoice =
  | { readonly ok: true; readonly replica: Replica; readonly host: Host; readonly lossMs: number }
  | { readonly ok: false; readonly why: string };

/**
 * Chooses the replica and the host for a failover at `wallMs`, or says why there can be none. Hosts that hold the
 * replica are preferred, because the others must fetch it.
 */
export function chooseFailover(
  state: ClusterState,
  vm: Vm,
  wallMs: number,
  { acceptLoss = false, host }: { readonly acceptLoss?: boolean | undefined; readonly host?: Host | undefined } = {},
): FailoverChoice {
  const refuse = (why: string): FailoverChoice => ({ ok: false, why });
  const replica = newestReplica(state, vm);
  if (replica === undefined) return refuse('no other host has a replica of all its volumes');
  const mayRun = mayStillRunProblem(state, vm);
  if (mayRun !== undefined) return refuse(mayRun);
  const differs = volumesDifferProblem(vm);
  if (differs !== undefined) return refuse(differs);
  // Data outside its volumes, which no replica has, may tie the VM to its host. So does a shared folder.
  const boundReason = vm.dataPlaces && (vm.home !== undefined || hasSharedFolder(vm)) ? hostBoundText(vm) : undefined;
  if (boundReason !== undefined) return refuse(`it ${boundReason}`);
  const overQuota = quotaProblem(state, vm);
  if (overQuota !== undefined) return refuse(overQuota);
  const holders = replica.hosts.map(({ name }) => name).join(', ');
  if (!replica.hosts.some(({ reachable }) => reachable)) {
    return refuse(`its newest replica is on ${holders}, which is unreachable too: bring one of these hosts back`);
  }
  const loss = lossMs(vm, replica.snapshot, wallMs);
  const from = state.host(dataHostId(vm));
  // A host that was shut down cleanly has all the data, and nothing has failed.
  const isPlanned = from?.shutdownIndex !== undefined;
  const isDataIntact = from?.reachable === true || isPlanned;
  // Losing writes needs consent if the host still has them, or if the loss exceeds the VM's limit.
  if (!acceptLoss && loss > 0 && (isDataIntact || loss > (vm.spec.maxLossSeconds ?? 0) * 1000)) {
    const waitText = isPlanned ? `it waits for ${from.name}, which was shut down cleanly: ` : '';
    const age = `${waitText}its newest replica, on ${holders}, is ${roughDuration(loss)} old`;
    return refuse(`${age}. To continue without the later writes: \`n3xctl vm failover ${vm.name} --accept-loss\``);
  }
  const others = [...state.hosts()].filter((one) => !replica.hosts.includes(one) && one !== from);
  const problems: string[] = [];
  // Prefer standby hosts that already hold the VM's runner.
  const readyFirst = (hosts: readonly Host[]): Host[] =>
    hosts.toSorted((a, b) => Number(isReadyOn(vm, b.id)) - Number(isReadyOn(vm, a.id)));
  for (const target of host === undefined ? [...readyFirst(replica.hosts), ...readyFirst(others)] : [host]) {
    const problem = targetProblem(state, vm, replica.snapshot, target);
    if (problem === undefined) return { ok: true, replica, host: target, lossMs: loss };
    problems.push(`${target.name} ${problem}`);
  }
  return refuse(`it fits on no host: ${problems.slice(0, 4).join('; ')}`);
}

/**
 * Returns the replica from which a VM without a host fails over automatically, and how long it first waits for its lost
 * host. Undefined if it does not fail over automatically.
 */
export function automaticFailover(
  state: ClusterState,
  vm: Vm,
  wallMs: number,
  ageOf = wallAge(wallMs),
): { readonly snapshot: string; readonly wait: Wait | undefined } | undefined {
  const { spec, assignment, power } = vm;
  if (assignment !== null || power !== 'running' || !isFenced(spec) || spec.maxLossSeconds === undefined)
    return undefined;
  // After a recovery, the VM's host may be about to join again, and any other may have newer data than the replica.
  if (awaitedHosts(state).length > 0) return undefined;
  const choice = chooseFailover(state, vm, wallMs);
  if (!choice.ok) return undefined;
  const wait = choice.lossMs === 0 ? undefined : waitForHost(state, vm, ageOf);
  return { snapshot: choice.replica.snapshot.id, wait };
}

/**
 * Hands the replicas ("rounds") that are newer than the Raft index `since` to the replaced volumes, and deletes those
 * that were never taken. They have data that the VM now lacks, so they are no longer its replicas. A snapshot has a
 * `part` for each volume, whose `line` says to which volume's history it belongs.
 */
export function detachNewerRounds(tx: Transaction, since: number, replaced: readonly Replacement[]): void {
  for (const { next, oldLine } of replaced) {
    for (const round of snapshotsOf(tx.state, next, 'replica')) {
      if (snapshotIndex(round.id) <= since) continue;
      const parts = round.parts.map((part) => (part.line === next.line ? { ...part, line: oldLine } : part));
      // A snapshot has a `moment` once it was taken.
      if (round.moment === undefined) tx.delete(round);
      else tx.put({ ...round, parts, targets: [] });
    }
  }
}

/** Applies `vmUseReplica`: the VM gets new volumes from its newest replica, and is assigned to their host. */
export function applyVmUseReplica(tx: Transaction, command: SnapshotCommand<'vmUseReplica'>, entry: Entry): Verdict {
  const { name, acceptLoss } = command;
  const vm = tx.state.vm(name);
  if (vm === undefined) return notFound('vm', name);
  const asked = command.host === undefined ? undefined : tx.state.hostByName(command.host);
  if (command.host !== undefined && asked === undefined) {
    return notFound('host', command.host);
  }
  const choice = chooseFailover(tx.state, vm, tx.atMs, { acceptLoss, host: asked });
  if (!choice.ok) return no(ERROR_CODES.refused, `VM ${name} cannot fail over: ${choice.why}`, { name });
  const { host, replica } = choice;
  const { snapshot } = replica;
  if (snapshot.id !== command.snapshot) {
    const message = `the newest replica of VM ${name} is ${snapshot.id}, not ${command.snapshot}: try again`;
    return no(ERROR_CODES.conflict, message, { name, snapshot: snapshot.id });
  }
  const from = vmVolumes(vm)[0]?.place?.host;
  const replaced = replacements(tx.index, snapshot, vmVolumes(vm), host);
  detachNewerRounds(tx, snapshotIndex(snapshot.id), replaced);
  const status = withoutProcess(vm.status);
  const phase = vm.power === 'running' ? 'pending' : 'stopped';
  const unassigned = tx.putVmStatus({ ...withReplaced(vm, replaced), assignment: null }, { ...status, phase });
  const lostMs = witnessedLossMs(tx.state, vm, snapshot, choice.lossMs);
  // `untilMs` is the time of the last write that may be lost. It stays between the snapshot and now.
  const lostWrites = choice.lossMs > 0 && {
    untilMs: Math.min(snapshot.atMs + lostMs, Math.max(snapshot.atMs, tx.atMs)),
  };
  const kept = storeReplacedAndFetch(tx, name, replaced, { by: 'failover', snapshot, ...lostWrites });
  const age = choice.lossMs === 0 ? 'has all its data' : `is ${roughDuration(lostMs)} old`;
  const keptText = kept.length === 0 ? '' : `; its old volumes stay on ${from} as ${kept.join(', ')}`;
  const message = `continues on ${host.name} from a replica that ${age}${keptText}`;
  tx.event({ kind: 'vm', name }, 'ContinuesFromReplica', message, 'warning');
  const assigned = assign(tx, entry.cluster, unassigned, host, ', with its replica', { maker: 'replica' });
  assert(assigned.ok, `${host.name} takes ${name}, since it was found to fit`);
  return done({ hostId: host.id, lossMs: lostMs, kept: kept.join(',') });
}

/** Applies `vmReplicate`, which records the hosts that the leader has chosen for a VM's replicas. */
export function applyVmReplicate(tx: Transaction, command: SnapshotCommand<'vmReplicate'>): Verdict {
  const { name, uid, problem } = command;
  const hostIds = [...new Set(command.hostIds)];
  const vm = tx.state.vm(name);
  // While the VM waits for its data, its replicas may be all that is left.
  if (vm?.uid !== uid || tx.state.host(dataHostId(vm))?.reachable !== true) return unchanged();
  const { replication: before, ...rest } = vm;
  if (hostIds.join() === (before?.hostIds ?? []).join() && problem === before?.problem) return unchanged();
  const hosts = hostIds.flatMap((hostId) => tx.state.host(hostId) ?? []);
  const isUnfit = (host: Host): boolean =>
    host.id === dataHostId(vm) ||
    (before?.hostIds.includes(host.id) !== true && replicaHostProblem(tx.state, vm, host) !== undefined);
  if (hosts.length < hostIds.length || hosts.some(isUnfit)) {
    return no(ERROR_CODES.conflict, `a host cannot hold the replicas of VM ${name} any more`, { name });
  }
  const isOff = hostIds.length === 0 && problem === undefined;
  const nowFull = (before?.hostIds ?? []).filter((hostId) => fullSinceMs(tx.state, vm, hostId) !== undefined);
  // `full` remembers the hosts that were replaced because their pool was full.
  const full = [...(before?.full ?? []), ...nowFull.map((hostId) => ({ hostId, atMs: tx.atMs }))]
    .filter(({ hostId }) => !hostIds.includes(hostId))
    .slice(-FULL_HOSTS_MAX);
  const replication = { hostIds, ...(problem !== undefined && { problem }), ...(full.length > 0 && { full }) };
  tx.put(isOff ? rest : { ...rest, replication });
  const targetsText =
    hosts.length === 0 ? 'is not replicated' : `is replicated to ${hosts.map((one) => one.name).join(', ')}`;
  if (problem === undefined) tx.event({ kind: 'vm', name }, isOff ? 'ReplicationEnded' : 'Replicating', targetsText);
  else tx.event({ kind: 'vm', name }, 'TooFewReplicas', `${targetsText}: ${problem}`, 'warning');
  return done();
}
