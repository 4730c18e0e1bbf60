/** All metrics. The text of a scrape follows this table, and a test checks dashboards, alerts and the manual against it. */

/** One metric. Each series also has the label `host`. */
export interface Metric {
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly labels: readonly string[];
}

const metricOfType =
  (type: Metric['type']) =>
  (help: string, ...labels: string[]): Metric => ({ type, help, labels });
const counter = metricOfType('counter');
const gauge = metricOfType('gauge');
const histogram = metricOfType('histogram');
const VM_LABELS = ['project', 'vm'];

/** The metrics by name. Names and labels are stable, because users' dashboards depend on them. */
export const METRICS = {
  n3x_build_info: gauge('Always 1. The label has the version of n3xd.', 'version'),
  n3x_api_request_duration_seconds: histogram('Time to answer an API request. Streams do not count.', 'tag', 'code'),
  n3x_trace_spans_total: counter('Spans that were sent or dropped.', 'result'),

  n3x_raft_has_leader: gauge('1 if this host knows a leader with a quorum.'),
  n3x_raft_is_leader: gauge('1 if this host is the leader and has a quorum.'),
  n3x_raft_leader_changes_total: counter('New leaders that this host has seen after its first.'),
  n3x_raft_commit_index: gauge('Index of the last log entry that this host knows to be committed.'),
  n3x_raft_applied_index: gauge('Index of the last log entry that this host has applied.'),
  n3x_raft_pending_requests: gauge('Changes and reads that wait on this host.'),
  n3x_raft_commit_duration_seconds: histogram('Time from appending a batch of entries on this host to applying it.'),
  n3x_raft_peer_lag_entries: gauge('Log entries that another host has not confirmed. Leader only.', 'peer'),
  n3x_raft_peer_reachable: gauge('1 if another host is reachable. Leader only.', 'peer'),
  n3x_raft_peer_behind: gauge(
    '1 if another host is heard but does not keep up: disk, link or load. Leader only.',
    'peer',
    'cause',
  ),
  n3x_state_differs: gauge('1 if the state of a host differs from the state of others. Leader only.', 'peer'),
  n3x_raft_peer_round_trip_seconds: histogram('Time until another host answers a heartbeat. Leader only.', 'peer'),
  n3x_store_sync_duration_seconds: histogram('Time until a write of the log is durable.'),
  n3x_store_size_bytes: gauge('Size of the database with the log and the state.'),
  n3x_loop_turn_duration_seconds: histogram('Time that the loop needs to act on the inputs of one turn.'),

  n3x_lease_remaining_seconds: gauge('Time until the lease of this host ends. Absent while no VM needs a lease.'),
  n3x_lease_losses_total: counter('Leases that ended while a VM needed them.'),
  n3x_fence_ready: gauge('1 if this host can arm its fencing watchdog.'),
  n3x_fenced_vm_stops_total: counter('VMs that the fencing watchdog has frozen or killed.'),
  n3x_host_vms_frozen: gauge('VMs that are frozen on this host, because it has lost its lease.'),

  n3x_vms: gauge('VMs of the cluster. Leader only.', 'phase'),
  n3x_vm_oldest_pending_seconds: gauge('Longest current wait of a VM for a host, or 0. Leader only.'),
  n3x_voters: gauge('Hosts that vote. Leader only.'),
  n3x_spare_voters: gauge('Further voters that may fail without a loss of the quorum. Leader only.'),
  n3x_hosts: gauge('Hosts that are ready, joining, cordoned, draining, leaving or unreachable. Leader only.', 'state'),
  n3x_hosts_uncovered: gauge('Hosts whose VMs would not all find capacity on other hosts. Leader only.'),
  n3x_moves: gauge('VMs that are moving to another host. Leader only.', 'cause'),
  n3x_credentials_expiring: gauge('Keys and certificates with a warning about their expiry. Leader only.', 'type'),
  n3x_placements_total: counter('Decisions of this host as leader: placed or unplaceable.', 'result'),
  n3x_failovers_total: counter('VMs that this host, as leader, has taken off a lost host.'),

  n3x_host_vcpus_allocatable: gauge('Virtual CPUs that VMs may have on this host.'),
  n3x_host_vcpus_allocated: gauge('Virtual CPUs that VMs have on this host.'),
  n3x_host_memory_allocatable_bytes: gauge('Memory that VMs may have on this host.'),
  n3x_host_memory_allocated_bytes: gauge('Memory that VMs have on this host.'),
  n3x_pool_size_bytes: gauge('Size of the storage of a pool.', 'pool'),
  n3x_pool_free_bytes: gauge('Space that VMs can still use in a pool.', 'pool'),
  n3x_filesystem_size_bytes: gauge('Size of the file system of a place: store, boot, data or state.', 'place'),
  n3x_filesystem_free_bytes: gauge('Free space of that file system, without the reserve of root.', 'place'),
  n3x_filesystem_inodes: gauge('Inodes of that file system. 0 if it has no fixed number.', 'place'),
  n3x_filesystem_free_inodes: gauge('Free inodes of that file system.', 'place'),
  n3x_volume_copy_bytes_total: counter('Data of volumes that this host has sent to other hosts.'),
  n3x_builds_total: counter('Builds of VMs that were ok, failed or cancelled.', 'result'),
  n3x_build_duration_seconds: histogram('Time of a successful build, with its wait in the queue.'),

  n3x_vm_up: gauge('1 if the VM is ready and healthy. Absent while it should not run.', ...VM_LABELS),
  n3x_vm_restarts_total: counter('Restarts after the VM had exited or was unhealthy.', ...VM_LABELS),
  n3x_vm_ready_hosts: gauge('Other hosts that hold its runner. Absent for a VM that cannot fail over.', ...VM_LABELS),
  n3x_vm_replica_age_seconds: gauge(
    "Writes that a failover would lose now. Without a replica, the VM's age.",
    ...VM_LABELS,
  ),
  n3x_vm_replica_interval_seconds: gauge(
    'Planned time between two replicas. Absent for a VM without them.',
    ...VM_LABELS,
  ),
  n3x_vm_snapshots_failing: gauge(
    'Volumes whose scheduled snapshots fail or are late. Absent without a schedule.',
    ...VM_LABELS,
  ),
  n3x_vm_backup_age_seconds: gauge(
    'Time since the last successful scheduled backup. Absent without a schedule.',
    ...VM_LABELS,
  ),
  n3x_vm_backup_failing: gauge('1 if the last backup to the target of a schedule has failed.', ...VM_LABELS),
  n3x_vm_backup_partial: gauge(
    '1 if the newest backup lacks data that is not excluded. Absent without a backup.',
    ...VM_LABELS,
  ),
  n3x_vm_info: gauge('Always 1. The hypervisor is unknown for a VM from a flake.', ...VM_LABELS, 'hypervisor'),
  n3x_vm_cpu_seconds_total: counter('CPU time of the VM and its hypervisor.', ...VM_LABELS),
  n3x_vm_memory_bytes: gauge('Memory of the host that the VM and its hypervisor occupy.', ...VM_LABELS),
  n3x_vm_disk_bytes_total: counter('Disk traffic of the VM: read or write.', ...VM_LABELS, 'direction'),
  n3x_vm_network_bytes_total: counter('Network traffic of the guest: receive or transmit.', ...VM_LABELS, 'direction'),

  process_cpu_seconds_total: counter('CPU time of n3xd.'),
  process_resident_memory_bytes: gauge('Resident memory of n3xd.'),
  process_open_fds: gauge('Open file descriptors of n3xd.'),
  process_start_time_seconds: gauge('Start of n3xd, in seconds since 1970.'),
} as const;

export type MetricName = keyof typeof METRICS;
