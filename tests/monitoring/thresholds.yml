# For `promtool test rules`. The job "bad" is just beyond each threshold, and the job "fine" just within.
rule_files: [../../packages/agent/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'n3x_raft_has_leader{job="bad",host="a"}', values: 1 0 0 1x40 }
      - { series: 'n3x_raft_has_leader{job="fine",host="a"}', values: 1 0 1x40 }
      # The leader changes while the host is down.
      - { series: 'n3x_raft_peer_reachable{job="bad",host="a",peer="c"}', values: 0 0 0 stale }
      - { series: 'n3x_raft_peer_reachable{job="bad",host="b",peer="c"}', values: _ _ _ 0 0 0 1 }
      - { series: 'n3x_raft_peer_reachable{job="fine",host="a",peer="c"}', values: 0 0 0 0 1 }
      - { series: 'up{job="fine",instance="not-n3x"}', values: 0+0x40 }
      - { series: 'n3x_raft_peer_behind{job="bad",host="a",peer="c",cause="disk"}', values: 0 1 1 1 0x30 }
      - { series: 'n3x_raft_peer_behind{job="fine",host="a",peer="c",cause="disk"}', values: 0 1 1 0x30 }
      - { series: 'n3x_state_differs{job="bad",host="a",peer="c"}', values: 0 1 0x30 }
      - { series: 'n3x_state_differs{job="fine",host="a",peer="c"}', values: 0x30 }
      - { series: 'n3x_host_vms_frozen{job="bad",host="a"}', values: 0 2 2 0x30 }
      - { series: 'n3x_host_vms_frozen{job="fine",host="a"}', values: 0 2 0x30 }
      - { series: 'n3x_spare_voters{job="bad"}', values: 0+0x15 1 }
      - { series: 'n3x_voters{job="bad"}', values: 3x40 }
      - { series: 'n3x_spare_voters{job="fine"}', values: 0+0x40 }
      - { series: 'n3x_voters{job="fine"}', values: 1x40 }
      - { series: 'n3x_raft_leader_changes_total{job="bad"}', values: 0+0x15 1 2 3 4x20 }
      - { series: 'n3x_raft_leader_changes_total{job="fine"}', values: 0+0x15 1 2 3x20 }
      - { series: 'n3x_store_sync_duration_seconds_bucket{job="bad",le="0.1"}', values: 0+980x40 }
      - { series: 'n3x_store_sync_duration_seconds_bucket{job="bad",le="0.25"}', values: 0+1000x40 }
      - { series: 'n3x_store_sync_duration_seconds_bucket{job="bad",le="+Inf"}', values: 0+1000x40 }
      # An idle host has a single slow write.
      - { series: 'n3x_store_sync_duration_seconds_bucket{job="fine",le="0.1"}', values: 5x40 }
      - { series: 'n3x_store_sync_duration_seconds_bucket{job="fine",le="0.25"}', values: 5 5 6x38 }
      - { series: 'n3x_store_sync_duration_seconds_bucket{job="fine",le="+Inf"}', values: 5 5 6x38 }
      # One scrape falls into an election.
      - { series: 'n3x_hosts_uncovered{job="bad"}', values: 1x10 stale 1x19 0 }
      - { series: 'n3x_hosts_uncovered{job="fine"}', values: 1x28 0 }
      - { series: 'n3x_fence_ready{job="bad"}', values: 0+0x5 1 }
      - { series: 'n3x_fence_ready{job="fine"}', values: 0+0x3 1 }
      - { series: 'n3x_vm_up{job="bad",vm="a"}', values: 0+0x15 1 }
      - { series: 'n3x_vm_up{job="fine",vm="a"}', values: 0+0x13 1 }
      - { series: 'n3x_vm_oldest_pending_seconds{job="bad"}', values: 0+60x40 }
      - { series: 'n3x_vm_oldest_pending_seconds{job="fine"}', values: 2x40 }
      - { series: 'n3x_vm_restarts_total{job="bad",vm="a"}', values: 0+0x10 1 2 3x20 }
      - { series: 'n3x_vm_restarts_total{job="fine",vm="a"}', values: 0+0x10 1 2x20 }
      - { series: 'n3x_pool_size_bytes{job="bad",pool="filling"}', values: 1000x40 }
      - { series: 'n3x_pool_free_bytes{job="bad",pool="filling"}', values: 190-1x40 }
      - { series: 'n3x_pool_size_bytes{job="bad",pool="full"}', values: 1000x40 }
      - { series: 'n3x_pool_free_bytes{job="bad",pool="full"}', values: 0+0x40 }
      - { series: 'n3x_pool_size_bytes{job="fine",pool="steady"}', values: 1000x40 }
      - { series: 'n3x_pool_free_bytes{job="fine",pool="steady"}', values: 100x40 }
      - { series: 'n3x_pool_size_bytes{job="fine",pool="roomy"}', values: 1000x40 }
      - { series: 'n3x_pool_free_bytes{job="fine",pool="roomy"}', values: 900-10x40 }
      - { series: 'n3x_vm_replica_interval_seconds{job="bad",vm="a"}', values: 60x40 }
      - { series: 'n3x_vm_replica_age_seconds{job="bad",vm="a"}', values: 241x10 5 }
      - { series: 'n3x_vm_replica_interval_seconds{job="fine",vm="a"}', values: 60x40 }
      - { series: 'n3x_vm_replica_age_seconds{job="fine",vm="a"}', values: 240x40 }
      - { series: 'n3x_vm_ready_hosts{job="bad",vm="a"}', values: 0x30 1 }
      - { series: 'n3x_vm_ready_hosts{job="fine",vm="a"}', values: 0x28 1 }
      - { series: 'n3x_vm_snapshots_failing{job="bad",vm="a"}', values: 1x15 0 }
      - { series: 'n3x_vm_snapshots_failing{job="fine",vm="a"}', values: 1x13 0 }
      - { series: 'n3x_vm_backup_failing{job="bad",vm="a"}', values: 1x36 0 }
      - { series: 'n3x_vm_backup_age_seconds{job="bad",vm="b"}', values: 108001x40 }
      - { series: 'n3x_vm_backup_failing{job="fine",vm="a"}', values: 1x32 0 }
      - { series: 'n3x_vm_backup_age_seconds{job="fine",vm="b"}', values: 108000x40 }
    promql_expr_test:
      - expr: count by (job, alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples:
          - { labels: '{job="bad",alertname="N3xNoLeader"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xHostDown"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xHostBehind"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xStateDiffers"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xVmsFrozen"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xNoSpareVoter"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xLeaderChanges"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xSlowDisk"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xHostsUncovered"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xFenceNotReady"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xVmNotRunning"}', value: 2 }
          - { labels: '{job="bad",alertname="N3xVmRestarting"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xPoolFilling"}', value: 2 }
          - { labels: '{job="bad",alertname="N3xReplicaLate"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xNoStandby"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xSnapshotsFailing"}', value: 1 }
          - { labels: '{job="bad",alertname="N3xBackupsFailing"}', value: 2 }
