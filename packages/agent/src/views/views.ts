/** Objects in the form for clients: the stored fields, and values derived from the rest of the state. */

import type { VmBrief } from '@n3x/core/api/brief';
import type { LockView } from '@n3x/core/api/lock-schemas';
import type { NetworkView } from '@n3x/core/api/network-schemas';
import type { ProjectView } from '@n3x/core/api/project-routes';
import type { ClusterStatus, HostView, LocalStatus, TokenView, VmView } from '@n3x/core/api/schemas';
import { type KeyView, keyViewSchema } from '@n3x/core/api/user-schemas';
import { votersNote } from '@n3x/core/control/voters-note';
import { standbyView } from '@n3x/core/forecast/standby';
import { activitiesOf, ownWorkOf } from '@n3x/core/machine/activity/activities';
import { hasPartialBackup } from '@n3x/core/machine/backup/gaps';
import { lastBackupOf } from '@n3x/core/machine/backup/record';
import { liveObstacle } from '@n3x/core/machine/move/obstacles';
import { guestMtu } from '@n3x/core/machine/network/mtu';
import { portAddress } from '@n3x/core/machine/network/port-address';
import { dataHostId } from '@n3x/core/machine/snapshot/replicas';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { effectivePhase, effectiveStatus } from '@n3x/core/machine/vm/effective';
import { assignedMib } from '@n3x/core/machine/volume/room';
import type { Cluster, Token } from '@n3x/core/model/cluster/cluster';
import { type Host, hostCapacity } from '@n3x/core/model/host/host';
import type { Lock } from '@n3x/core/model/lock/lock';
import { liveText } from '@n3x/core/model/move/live-text';
import { type Moving, moveOf, moveTargetId } from '@n3x/core/model/move/move';
import { addressTexts } from '@n3x/core/model/network/allocated-texts';
import { FAMILIES } from '@n3x/core/model/network/ip';
import { heldCount, type Network } from '@n3x/core/model/network/network';
import type { Project } from '@n3x/core/model/project/project';
import type { Key } from '@n3x/core/model/user/user';
import { type Vm, type VmPhase, vmFailover, vmResources } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { poolAbilities, poolCapacity, poolFailure, poolHealth, poolNames } from '@n3x/core/model/volume/pool';
import { dataView } from './data-view.ts';
import { outdatedView } from './follow-view.ts';
import { pendingView } from './pending-view.ts';

/** Adjusts the status of a VM that was changed while it was stopped, so that it shows the size of the next start. */
function withNextStartSize(vm: Vm, status: Vm['status']): Vm['status'] {
  // `isCold`: the VM has no process, and its change is not built yet, so `evaluated` still describes an earlier build.
  if (vm.revision?.isCold === undefined || status.evaluated === undefined) return status;
  return { ...status, evaluated: { ...status.evaluated, ...vmResources(vm) } };
}

/** A VM with its host's name, its ports, and the status to show. */
export function vmView(state: ClusterState, vm: Vm): VmView {
  const host = vm.assignment === null ? undefined : state.host(vm.assignment.hostId);
  const status = withNextStartSize(vm, effectiveStatus(vm, host));
  // Omit the fields that are internal or replaced below. `decision`, with the options that were considered, appears in
  // the explanation of the VM's placement.
  const {
    revisions: _revisions,
    decision: _decision,
    standbyHosts: _standby,
    pending: _pending,
    claims: _claims,
    awaitsClaims: _awaits,
    moving,
    ...shown
  } = vm;
  const pending = pendingView(state, vm);
  const standby = standbyView(state, vm);
  // A snapshot that was asked of a lost host is no work in progress.
  const isCutOff = state.host(dataHostId(vm))?.reachable === false;
  const activities = activitiesOf(state, vm).filter(({ kind }) => !(isCutOff && kind === 'snapshot'));
  const movingTo = state.host(moveTargetId(vm))?.name;
  const movingToField = movingTo === undefined ? {} : { movingTo };
  return {
    ...shown,
    ...(moving === undefined ? {} : { moving: withoutWeighing(moving) }),
    ...movingToField,
    ...(activities.length > 0 && { activities }),
    ...(pending === undefined ? {} : { pending }),
    ...dataView(state, vm),
    ...outdatedView(state, vm),
    ...(standby === undefined ? {} : { standby }),
    project: projectOf(vm.name),
    status,
    phase: status.phase,
    failover: vmFailover(vm.spec),
    hostName: host?.name ?? null,
    liveObstacle: liveObstacle(state, vm) ?? (host?.reachable === false ? 'its host is unreachable' : ''),
    ports: portsOf(vm).map((port) => ({ ...port, address: portAddress(state, host, port) })),
  };
}

/** A VM with only the fields of a table. */
export function vmBrief(state: ClusterState, vm: Vm): VmBrief {
  const host = state.host(vm.assignment?.hostId);
  const { phase, reason, message, sinceMs } = effectiveStatus(vm, host);
  const { vcpu, memoryMib } = vmResources(vm);
  const move = moveOf(vm);
  const ports = portsOf(vm);
  return {
    kind: 'vm',
    name: vm.name,
    uid: vm.uid,
    project: projectOf(vm.name),
    phase,
    reason,
    message,
    sinceMs,
    power: vm.power,
    deleting: vm.deleting,
    activity: ownWorkOf(state, vm),
    ...(move && { move: { sinceMs: move.sinceMs, text: liveText(move) ?? '' } }),
    hostName: host?.name ?? null,
    movingTo: state.host(moveTargetId(vm))?.name,
    vcpu,
    memoryMib,
    labels: vm.spec.labels,
    addresses: vm.allocation.addresses && addressTexts(vm),
    ports: ports.length > 0 ? ports : undefined,
    backup: lastBackup(vm),
    revision: vm.revision && { state: vm.revision.state },
    set: vm.memberOf?.set,
    replicaProblem: vm.replication?.problem,
  };
}

/**
 * Summarises the VM's last backup. It reads only the VM's own record, so that a watch reports every change of the
 * result.
 */
function lastBackup(vm: Vm): VmBrief['backup'] {
  const { volumes, backups } = vm;
  const known = lastBackupOf(vm);
  // A VM without volumes needs no backup, so it gets no summary.
  if (volumes === undefined && backups === undefined) return undefined;
  const newest = {
    atMs: typeof known === 'string' ? null : known.atMs,
    ...(known === 'unknown' && { isUnknown: true as const }),
    ...(hasPartialBackup(vm) && { isPartial: true as const }),
  };
  if (backups?.failure !== undefined) return { ...newest, problem: 'failed' };
  return backups?.schedules.some(({ overdue }) => overdue) ? { ...newest, problem: 'late' } : newest;
}

/** Returns the move without its weighing. */
function withoutWeighing(moving: Moving): Moving {
  if (!('step' in moving)) return moving;
  const { weighing: _weighing, ...shown } = moving;
  return shown;
}

function portsOf(vm: Vm): VmView['ports'] {
  const { source } = vm.spec;
  if (source.kind !== 'inline') return [];
  return source.forwards.flatMap(({ protocol, guestPort, clusterPort }, position) => {
    const hostPort = vm.allocation.hostPorts[position];
    return hostPort === undefined ? [] : [{ protocol, hostPort, guestPort, ...(clusterPort && { clusterPort }) }];
  });
}

/** A host with its total, allocated and free resources. `leaderId` is 0 when no leader is known. */
export function hostView(state: ClusterState, host: Host, leaderId: number): HostView {
  const capacity = hostCapacity(host);
  const load = state.load(host.id);
  return {
    ...host,
    leader: host.id === leaderId,
    capacity,
    used: { vcpu: load.vcpu, memoryMib: load.memoryMib },
    free: {
      vcpu: Math.max(0, capacity.vcpu - load.vcpu),
      memoryMib: Math.max(0, capacity.memoryMib - load.memoryMib),
    },
    reserved: { vcpu: host.settings.reserve.vcpu, memoryMib: host.settings.reserve.memoryMib },
    pools: poolViews(state, host),
    vms: state.indexes.onHost(host.id).size,
  };
}

/** Total, allocated and free space of a host's pools. */
export function poolViews(state: ClusterState, host: Host): HostView['pools'] {
  return poolNames(host).map((name) => {
    const settings = host.settings.pools?.find((pool) => pool.name === name);
    const usedMib = assignedMib(state.indexes, host, name);
    const capacityMib = settings === undefined ? null : (poolCapacity(host, name) ?? 0);
    const freeMib = capacityMib === null ? null : Math.max(0, capacityMib - usedMib);
    const can = poolAbilities(host, name);
    const failure = poolFailure(host, name);
    const health = poolHealth(host, name);
    const { replicateSeconds, replicas = 1 } = settings ?? {};
    return {
      name,
      path: settings?.path ?? null,
      capacityMib,
      usedMib,
      freeMib,
      reservedMib: settings?.reserveMib ?? 0,
      ...(can === undefined ? {} : { can }),
      ...(failure === undefined ? {} : { failure }),
      ...(health === undefined ? {} : { health }),
      ...(replicateSeconds === undefined ? {} : { replicateSeconds, replicas }),
    };
  });
}

/** A token without the hash of its secret. `nowMs` is the wall clock, which decides about expiry for display only. */
export function tokenView(state: ClusterState, token: Token, nowMs: number): TokenView {
  const { secretHash: _, usedBy, ...shown } = token;
  const stateIfUnused = nowMs < token.expiresAtMs ? 'open' : 'expired';
  if (usedBy === undefined) return { ...shown, state: stateIfUnused };
  const hostName = state.host(usedBy.hostId)?.name;
  return { ...shown, usedBy: { ...usedBy, ...(hostName === undefined ? {} : { hostName }) }, state: 'used' };
}

/** An API key with its state, and without the hash of its secret. */
export function keyView(state: ClusterState, key: Key, nowMs: number): KeyView {
  const isDisabled = state.table('user').get(key.user)?.disabled === true;
  const stateIfUnused = key.expiresAtMs <= nowMs ? 'expired' : isDisabled ? 'disabled' : 'valid';
  // `usedFor` marks an invitation that has been used. The schema drops the secret's hash.
  return keyViewSchema.parse({ ...key, state: key.usedFor === undefined ? stateIfUnused : 'used' });
}

/** A lock with its free slots. */
export function lockView(lock: Lock): LockView {
  return { ...lock, free: lock.slots - lock.holders.length };
}

/** A network with its used, held and free addresses. Each interface on it has one address per IP version. */
export function networkView(state: ClusterState, network: Network): NetworkView {
  const families = FAMILIES.filter((family) => network.spec[family] !== undefined);
  const uses = state.indexes.networkUses(network.name);
  const held = heldCount(network);
  const free: NetworkView['free'] = {};
  for (const family of families) {
    const plan = state.addresses.plan(network.name, family);
    if (plan === undefined) continue;
    const skippedCount = plan.skipped.reduce((sum, { first, last }) => sum + (last - first + 1n), 0n);
    const usable = plan.subnet.last - plan.subnet.first + 1n - skippedCount;
    // `held` counts the addresses of all IP versions together, so each version gets an equal share.
    const remaining = usable - BigInt(uses) - BigInt(Math.ceil(held / families.length));
    free[family] =
      remaining < 0n ? 0 : Number(remaining > BigInt(Number.MAX_SAFE_INTEGER) ? Number.MAX_SAFE_INTEGER : remaining);
  }
  const mtu = guestMtu(state, network.spec);
  return { ...network, uses, held, free, ...(mtu !== undefined && { mtu }) };
}

/**
 * A project with its usage. `standing` counts only the VMs that have a host, and `detachedMib` the volumes without a
 * VM.
 */
export function projectView(state: ClusterState, project: Project): ProjectView {
  const { used, standing, detachedMib } = state.indexes.projectUse(project.name);
  return { ...project, used: { ...used }, standing: { ...standing }, detachedMib };
}

/** Returns the status of the cluster as the answering host sees it. */
export function clusterStatus(
  state: ClusterState,
  cluster: Cluster,
  local: LocalStatus,
  stale: boolean,
): Omit<ClusterStatus, 'warnings' | 'situations'> {
  const hosts = [...state.hosts()];
  // A host that is `leaving` still has its vote.
  const voters = hosts.filter((host) => host.membership === 'voter' || host.membership === 'leaving');
  const leader = local.leaderId === 0 ? undefined : state.host(local.leaderId);
  const vmsByPhase: Partial<Record<VmPhase, number>> = {};
  for (const vm of state.vms()) {
    const host = vm.assignment === null ? undefined : state.host(vm.assignment.hostId);
    const phase = effectivePhase(vm, host);
    vmsByPhase[phase] = (vmsByPhase[phase] ?? 0) + 1;
  }
  return {
    cluster,
    local,
    leader: leader === undefined ? null : { id: leader.id, name: leader.name },
    quorum: {
      voters: voters.length,
      needed: Math.floor(voters.length / 2) + 1,
      reachable: voters.filter((host) => host.reachable || host.id === local.hostId).length,
      note: votersNote(state) ?? null,
    },
    hosts: hosts.map((host) => hostView(state, host, local.leaderId)),
    vmsByPhase,
    index: state.index,
    stale,
  };
}
