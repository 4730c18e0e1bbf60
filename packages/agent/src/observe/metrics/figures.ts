/** Reads the metrics of a member from its state and its meter. Nothing is kept between scrapes. */
import { standbyView } from '@n3x/core/forecast/standby';
import { hasPartialBackup } from '@n3x/core/machine/backup/gaps';
import { replicaPlan } from '@n3x/core/machine/snapshot/replicas';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { effectivePhase } from '@n3x/core/machine/vm/effective';
import { type Copy, copiesOf } from '@n3x/core/machine/warning/copies';
import { certificateExpiries, keyExpiries } from '@n3x/core/machine/warning/expiries';
import { type Host, hostCapacity } from '@n3x/core/model/host/host';
import { hostTroubleSchema } from '@n3x/core/model/host/host-trouble';
import { moveCauseSchema } from '@n3x/core/model/move/move';
import { type Vm, vmPhaseSchema } from '@n3x/core/model/vm/vm';
import { localName, projectOf } from '@n3x/core/model/vm/vm-name';
import type { VmSample } from '../../drivers/usage/counters.ts';
import type { Families, Series } from './exposition.ts';
import type { LoopMeter, MeteredLoop } from './loop-meter.ts';

const MIB = 1_048_576;
/** VMs that are counted without a pause. */
const BATCH_SIZE = 250;

/** The values of the label `state` of `n3x_hosts`. */
export const HOST_STATES = ['ready', 'joining', 'cordoned', 'draining', 'leaving', 'unreachable'] as const;

/** A member of a cluster. */
export interface MeteredMember {
  readonly hostId: number;
  readonly loop: MeteredLoop;
  readonly meter: LoopMeter;
}

/**
 * Whether this member is the leader and has a quorum, and so reports the cluster's metrics. A leader without a quorum
 * may already have a successor.
 */
export function isLeaderWithQuorum({ loop: { status } }: MeteredMember): boolean {
  return status.role === 'leader' && status.hasQuorum;
}

function seriesOf(counts: Readonly<Record<string, number>>): Series[] {
  return Object.entries(counts).map(([label, value]) => [value, label]);
}

/** Creates counters that start at 0 for every label, so that no series appears and disappears. */
function tally(labels: readonly string[]) {
  const counts = Object.fromEntries(labels.map((label) => [label, 0]));
  const add = (label: string): void => {
    counts[label] = (counts[label] ?? 0) + 1;
  };
  return { add, series: () => seriesOf(counts) };
}

/** Yields the metrics that every member has. `fenceWorks` is the result of the host's last test of its watchdog. */
export function* hostFigures(member: MeteredMember, fenceWorks: boolean): Families {
  const { hostId, loop, meter } = member;
  const { status, lease, state } = loop;
  yield ['n3x_raft_has_leader', Number(status.hasQuorum)];
  yield ['n3x_raft_is_leader', Number(isLeaderWithQuorum(member))];
  yield ['n3x_raft_leader_changes_total', meter.counts.leaderChanges];
  yield ['n3x_raft_commit_index', status.commitIndex];
  yield ['n3x_raft_applied_index', status.appliedIndex];
  yield ['n3x_raft_pending_requests', status.pendingRequests];
  yield ['n3x_raft_commit_duration_seconds', meter.commits.durations];
  yield ['n3x_store_sync_duration_seconds', meter.syncs.durations];
  yield ['n3x_loop_turn_duration_seconds', meter.turns];
  yield ['n3x_lease_remaining_seconds', lease && Math.max(0, lease.untilMs - lease.nowMs) / 1000];
  yield ['n3x_lease_losses_total', meter.counts.leaseLosses];
  yield ['n3x_fence_ready', Number(fenceWorks && (lease === undefined || lease.problem === null))];
  yield ['n3x_fenced_vm_stops_total', meter.counts.fencedStops];
  yield ['n3x_host_vms_frozen', meter.frozenVms];
  yield ['n3x_placements_total', seriesOf(meter.placements)];
  yield ['n3x_failovers_total', meter.counts.failovers];
  yield ['n3x_builds_total', seriesOf(meter.builds)];
  yield ['n3x_build_duration_seconds', meter.buildDurations];
  const host = state.host(hostId);
  if (host === undefined) return;
  const capacity = hostCapacity(host);
  const { vcpu, memoryMib } = state.load(hostId);
  yield ['n3x_host_vcpus_allocatable', capacity.vcpu];
  yield ['n3x_host_vcpus_allocated', vcpu];
  yield ['n3x_host_memory_allocatable_bytes', capacity.memoryMib * MIB];
  yield ['n3x_host_memory_allocated_bytes', memoryMib * MIB];
}

function stateOf(host: Host): (typeof HOST_STATES)[number] {
  if (!host.reachable || host.membership === 'lost') return 'unreachable';
  if (host.membership === 'joining' || host.membership === 'leaving') return host.membership;
  if (host.drain !== undefined) return 'draining';
  return host.cordonedSinceMs === undefined ? 'ready' : 'cordoned';
}

/** Yields the cluster-wide metrics, which only the leader reports. `wallMs` is the wall clock. */
export function* clusterFigures({ hostId, loop, meter }: MeteredMember, wallMs: number): Families {
  const { state, raft } = loop;
  const hosts = [...state.hosts()];
  const peers = hosts.filter(({ id }) => id !== hostId);
  const { voters } = raft.confState;
  const alive = voters.filter((id) => id === hostId || state.host(id)?.reachable === true);
  const states = tally(HOST_STATES);
  for (const host of hosts) states.add(stateOf(host));
  const lagOf = (id: number): number | undefined => {
    // The last index that the host has confirmed: to the leader, or for an agent to its relay.
    const match = raft.progress.get(id)?.match ?? loop.relayed.get(id);
    return match === undefined ? undefined : raft.lastIndex - match;
  };
  yield ['n3x_hosts', states.series()];
  yield ['n3x_voters', voters.length];
  yield ['n3x_spare_voters', Math.max(0, alive.length - Math.floor(voters.length / 2) - 1)];
  yield ['n3x_raft_peer_reachable', peers.map((peer) => [Number(stateOf(peer) !== 'unreachable'), peer.name])];
  const troubles = ({ name, trouble }: Host): Series[] =>
    hostTroubleSchema.options.map((cause) => [Number(trouble === cause), name, cause]);
  yield ['n3x_raft_peer_behind', peers.flatMap(troubles)];
  yield ['n3x_state_differs', hosts.map(({ name, divergence }) => [Number(divergence !== undefined), name])];
  yield ['n3x_raft_peer_lag_entries', peers.map(({ id, name }) => [lagOf(id), name])];
  yield ['n3x_raft_peer_round_trip_seconds', peers.map(({ id, name }) => [meter.roundTrips.get(id)?.durations, name])];
  yield [
    'n3x_credentials_expiring',
    [
      [keyExpiries(state, wallMs).length, 'key'],
      [certificateExpiries(state, wallMs).length, 'certificate'],
    ],
  ];
  yield* vmCounts(state, wallMs);
}

/** Yields all VMs in batches. Each batch uses a new iterator, because a change of the state invalidates the old one. */
function* batchesOf(state: ClusterState): Generator<Vm[]> {
  for (let from: string | undefined = ''; from !== undefined;) {
    const batch: Vm[] = [];
    // Read one VM too many. Its name is where the next batch begins.
    for (const vm of state.vms(from)) if (batch.push(vm) > BATCH_SIZE) break;
    from = batch.length > BATCH_SIZE ? batch.pop()?.name : undefined;
    yield batch;
  }
}

function* vmCounts(state: ClusterState, wallMs: number): Families {
  const phases = tally(vmPhaseSchema.options);
  const moves = tally([...moveCauseSchema.options, 'preempted', 'outgrown']);
  let oldestMs = wallMs;
  for (const batch of batchesOf(state)) {
    for (const vm of batch) {
      const phase = effectivePhase(vm, state.host(vm.assignment?.hostId));
      phases.add(phase);
      if (vm.moving !== undefined) moves.add(vm.moving.cause);
      if (phase === 'pending') oldestMs = Math.min(oldestMs, vm.status.sinceMs);
    }
    yield null;
  }
  yield ['n3x_vms', phases.series()];
  yield ['n3x_moves', moves.series()];
  yield ['n3x_vm_oldest_pending_seconds', (wallMs - oldestMs) / 1000];
}

/**
 * The value of `n3x_vm_up`. Undefined for a VM that is not meant to run, including one that has exited as its restart
 * policy allows. Fencing is read from the meter, because without a quorum the state does not show it.
 */
function upOf({ name, power, deleting, status: { phase }, overQuota }: Vm, meter: LoopMeter): number | undefined {
  if (power !== 'running' || deleting || (phase === 'stopped' && overQuota === undefined)) return undefined;
  return Number(phase === 'running' && !meter.isFenced(name));
}

/** Seconds without a new backup or replica. Undefined unless regular ones are configured. */
function ageOf(copy: Copy | undefined): number | undefined {
  return copy?.asked && copy.asked.withoutMs / 1000;
}

/**
 * Yields the metrics of those VMs of this host that `isVisible` accepts. Without `usage`, it yields only the metrics for
 * alerts.
 */
export function* vmFigures(
  { hostId, loop, meter }: MeteredMember,
  isVisible: (vm: string) => boolean,
  usage: ReadonlyMap<string, VmSample> | undefined,
  wallMs: number,
): Families {
  const rows = [...loop.state.vmsOnHost(hostId)]
    .filter(({ name }) => isVisible(name))
    .map((vm) => {
      const sample = usage?.get(vm.name);
      const used = sample?.uid === vm.uid ? sample : undefined;
      return {
        vm,
        used,
        ...copiesOf(loop.state, vm, wallMs),
        project: projectOf(vm.name),
        name: localName(vm.name),
      };
    });
  // One series for each VM. `direction` is ignored by metrics without that label.
  const perVm = (read: (row: (typeof rows)[number]) => Series[0], direction = ''): Series[] =>
    rows.map((row) => [read(row), row.project, row.name, direction]);
  const counterSeries = (counter: keyof VmSample['total'], direction?: string): Series[] =>
    perVm(({ used }) => used?.total[counter], direction);
  yield ['n3x_vm_up', perVm(({ vm }) => upOf(vm, meter))];
  yield ['n3x_vm_restarts_total', perVm(({ vm }) => meter.restarts.get(vm.uid) ?? 0)];
  yield ['n3x_vm_ready_hosts', perVm(({ vm }) => standbyView(loop.state, vm)?.ready.length)];
  yield ['n3x_vm_replica_age_seconds', perVm(({ replica }) => ageOf(replica))];
  yield ['n3x_vm_replica_interval_seconds', perVm(({ vm }) => replicaPlan(loop.state, vm)?.everySeconds)];
  yield ['n3x_vm_snapshots_failing', perVm(({ snapshot }) => snapshot?.asked?.failures)];
  yield ['n3x_vm_backup_age_seconds', perVm(({ backup }) => ageOf(backup))];
  yield ['n3x_vm_backup_failing', perVm(({ backup }) => backup?.asked?.failures)];
  yield ['n3x_vm_backup_partial', perVm(({ vm }) => vm.backups?.good[0] && Number(hasPartialBackup(vm)))];
  if (usage === undefined) return;
  const hypervisorOf = ({ spec: { source } }: Vm): string => (source.kind === 'inline' ? source.hypervisor : 'unknown');
  yield ['n3x_vm_info', rows.map(({ vm, project, name }) => [1, project, name, hypervisorOf(vm)])];
  yield ['n3x_vm_cpu_seconds_total', counterSeries('cpuSeconds')];
  yield ['n3x_vm_memory_bytes', perVm(({ used }) => used?.memoryBytes)];
  yield [
    'n3x_vm_disk_bytes_total',
    [...counterSeries('diskReadBytes', 'read'), ...counterSeries('diskWrittenBytes', 'write')],
  ];
  const network = [
    ...counterSeries('networkReceivedBytes', 'receive'),
    ...counterSeries('networkSentBytes', 'transmit'),
  ];
  yield ['n3x_vm_network_bytes_total', network];
}
