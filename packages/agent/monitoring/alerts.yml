# Alerts for Prometheus. Each cluster needs its own scrape job. `help` is the command that prints the runbook.
# Figures of the leader are missing during an election. `last_over_time` bridges that, or `for` would begin again.
groups:
  - name: n3x
    rules:
      - alert: N3xNoLeader
        expr: max by (job, host) (n3x_raft_has_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Host {{ $labels.host }} has no leader with a quorum."
          description: It can change nothing, and its VMs that may fail over are frozen.
          runbook: docs/guides/alerts.md#n3xnoleader
          help: n3xctl manual docs/guides/alerts.md#n3xnoleader

      - alert: N3xHostDown
        # The second part also works without a leader.
        expr: |
          group by (job, host) (
            label_replace(max by (job, peer) (last_over_time(n3x_raft_peer_reachable[60s])) == 0, "host", "$1", "peer", "(.*)")
            or
            (last_over_time(n3x_build_info[7d]) and on (job, instance) up == 0)
          )
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Host {{ $labels.host }} is down."
          description: The leader cannot reach it, or Prometheus cannot scrape it.
          runbook: docs/guides/alerts.md#n3xhostdown
          help: n3xctl manual docs/guides/alerts.md#n3xhostdown

      - alert: N3xHostBehind
        expr: max by (job, peer, cause) (last_over_time(n3x_raft_peer_behind[60s])) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Host {{ $labels.peer }} does not keep up, because of its {{ $labels.cause }}."
          description: The leader hears it, but it cannot use its lease. Its VMs fail over if they may.
          runbook: docs/guides/alerts.md#n3xhostbehind
          help: n3xctl manual docs/guides/alerts.md#n3xhostbehind

      - alert: N3xStateDiffers
        expr: max by (job, peer) (last_over_time(n3x_state_differs[60s])) == 1
        labels:
          severity: critical
        annotations:
          summary: "The state of host {{ $labels.peer }} differs."
          description: It has applied the same log as other hosts, with another result. It may answer and act wrongly.
          runbook: docs/guides/alerts.md#n3xstatediffers
          help: n3xctl manual docs/guides/alerts.md#n3xstatediffers

      - alert: N3xVmsFrozen
        expr: max by (job, host) (n3x_host_vms_frozen) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "VMs are frozen on host {{ $labels.host }}."
          description: It has lost its lease. The VMs keep their memory, and go on when it has one again.
          runbook: docs/guides/alerts.md#n3xvmsfrozen
          help: n3xctl manual docs/guides/alerts.md#n3xvmsfrozen

      - alert: N3xNoSpareVoter
        # A cluster with one or two hosts has one voter, and never a spare one.
        expr: max by (job) (last_over_time(n3x_spare_voters[60s])) == 0 and max by (job) (last_over_time(n3x_voters[60s])) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The cluster needs every remaining voter for its quorum."
          description: It loses its quorum if one more voter fails.
          runbook: docs/guides/alerts.md#n3xnosparevoter
          help: n3xctl manual docs/guides/alerts.md#n3xnosparevoter

      - alert: N3xLeaderChanges
        expr: max by (job) (increase(n3x_raft_leader_changes_total[15m])) >= 4
        labels:
          severity: warning
        annotations:
          summary: "The leader changes often."
          description: It has changed at least 4 times in 15 minutes.
          runbook: docs/guides/alerts.md#n3xleaderchanges
          help: n3xctl manual docs/guides/alerts.md#n3xleaderchanges

      - alert: N3xSlowDisk
        expr: histogram_quantile(0.99, sum by (job, host, le) (rate(n3x_store_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of host {{ $labels.host }} is slow."
          description: More than 1 % of the writes to its log take over 100 ms.
          runbook: docs/guides/alerts.md#n3xslowdisk
          help: n3xctl manual docs/guides/alerts.md#n3xslowdisk

      - alert: N3xHostsUncovered
        expr: max by (job) (last_over_time(n3x_hosts_uncovered[60s])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The cluster has too little capacity for a failover."
          description: If the wrong host dies, some of its VMs fit nowhere else.
          runbook: docs/guides/alerts.md#n3xhostsuncovered
          help: n3xctl manual docs/guides/alerts.md#n3xhostsuncovered

      - alert: N3xFenceNotReady
        expr: max by (job, host) (n3x_fence_ready) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Host {{ $labels.host }} cannot arm its fencing watchdog."
          description: It cannot run VMs that may fail over.
          runbook: docs/guides/alerts.md#n3xfencenotready
          help: n3xctl manual docs/guides/alerts.md#n3xfencenotready

      - alert: N3xVmNotRunning
        expr: |
          max by (job, project, vm) (n3x_vm_up) == 0
          or
          max by (job) (last_over_time(n3x_vm_oldest_pending_seconds[60s])) > 60
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ if $labels.vm }}VM {{ $labels.vm }} of project {{ $labels.project }} does not run.{{ else }}A VM finds no host.{{ end }}"
          description: It has been pending, building, failed or unhealthy for 15 minutes.
          runbook: docs/guides/alerts.md#n3xvmnotrunning
          help: n3xctl manual docs/guides/alerts.md#n3xvmnotrunning

      - alert: N3xVmRestarting
        expr: sum by (job, project, vm) (increase(n3x_vm_restarts_total[10m])) >= 3
        labels:
          severity: warning
        annotations:
          summary: "VM {{ $labels.vm }} of project {{ $labels.project }} restarts often."
          description: It has exited or become unhealthy at least 3 times in 10 minutes.
          runbook: docs/guides/alerts.md#n3xvmrestarting
          help: n3xctl manual docs/guides/alerts.md#n3xvmrestarting

      - alert: N3xPoolFilling
        # A pool that is already full has no trend.
        expr: |
          (n3x_pool_free_bytes / n3x_pool_size_bytes < 0.2 and predict_linear(n3x_pool_free_bytes[6h], 86400) < 0)
          or
          n3x_pool_free_bytes / n3x_pool_size_bytes < 0.03
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Pool {{ $labels.pool }} of host {{ $labels.host }} is filling up."
          description: It is almost full, or will be full within a day. Then the writes of its guests fail.
          runbook: docs/guides/alerts.md#n3xpoolfilling
          help: n3xctl manual docs/guides/alerts.md#n3xpoolfilling

      - alert: N3xFileSystemFilling
        expr: |
          (n3x_filesystem_free_bytes / n3x_filesystem_size_bytes < 0.1 and n3x_filesystem_free_bytes < 5 * 2 ^ 30)
          or
          (n3x_filesystem_free_inodes / n3x_filesystem_inodes < 0.05 and n3x_filesystem_free_inodes < 100000)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The file system of the place {{ $labels.place }} on host {{ $labels.host }} is filling up."
          description: It is short of space or inodes. When it is full, builds, rollouts or the log fail.
          runbook: docs/guides/alerts.md#n3xfilesystemfilling
          help: n3xctl manual docs/guides/alerts.md#n3xfilesystemfilling

      - alert: N3xCredentialExpiring
        expr: max by (job, type) (max_over_time(n3x_credentials_expiring[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.type }} is about to expire, or has expired."
          description: The programs that use it then cannot reach the API.
          runbook: docs/guides/alerts.md#n3xcredentialexpiring
          help: n3xctl manual docs/guides/alerts.md#n3xcredentialexpiring

      - alert: N3xReplicaLate
        expr: n3x_vm_replica_age_seconds > 3 * n3x_vm_replica_interval_seconds + 60
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The replica of VM {{ $labels.vm }} of project {{ $labels.project }} is late."
          description: If its host dies, it loses more data than planned, or does not fail over.
          runbook: docs/guides/alerts.md#n3xreplicalate
          help: n3xctl manual docs/guides/alerts.md#n3xreplicalate

      - alert: N3xNoStandby
        expr: n3x_vm_ready_hosts == 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "No other host has the runner of VM {{ $labels.vm }} of project {{ $labels.project }}."
          description: If its host dies, it stays down until it is built again.
          runbook: docs/guides/alerts.md#n3xnostandby
          help: n3xctl manual docs/guides/alerts.md#n3xnostandby

      - alert: N3xSnapshotsFailing
        expr: n3x_vm_snapshots_failing > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Scheduled snapshots of VM {{ $labels.vm }} of project {{ $labels.project }} fail."
          description: One of its volumes gets no new snapshots.
          runbook: docs/guides/alerts.md#n3xsnapshotsfailing
          help: n3xctl manual docs/guides/alerts.md#n3xsnapshotsfailing

      - alert: N3xBackupsFailing
        expr: n3x_vm_backup_failing > 0 or n3x_vm_backup_age_seconds > 30 * 3600
        for: 35m
        labels:
          severity: warning
        annotations:
          summary: "Scheduled backups of VM {{ $labels.vm }} of project {{ $labels.project }} fail."
          description: All tries have failed, or it has had no good backup for 30 hours.
          runbook: docs/guides/alerts.md#n3xbackupsfailing
          help: n3xctl manual docs/guides/alerts.md#n3xbackupsfailing
