# Alerting rules for a Drover cluster. Add this file to rule_files in the Prometheus configuration.
groups:
  - name: drover
    rules:
      - alert: DroverNoLeader
        expr: max(drover_raft_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader: tasks keep running, but changes are rejected"
      - alert: DroverServerBehind
        expr: max(drover_raft_last_contact_seconds) > 10
        labels: { severity: warning }
        annotations:
          summary: A server has lost contact with the leader
      - alert: DroverStateDivergence
        expr: increase(drover_state_divergence_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: A server exited because its state diverged
      - alert: DroverNodeDown
        expr: max(drover_nodes{status="down"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A node is down
      - alert: DroverNodeWithoutOrders
        expr: min(drover_client_healthy) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node cannot reach any server
      - alert: DroverEvictionsHeld
        expr: max(drover_eviction_guard_holding) > 0
        labels: { severity: critical }
        annotations:
          summary: "Rescheduling is paused because many nodes of a pool are unreachable; run: drover operator evictions status"
      - alert: DroverJobsBlocked
        expr: max(drover_jobs_blocked) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Allocations cannot be placed; run: drover health"
      - alert: DroverSnapshotFailed
        expr: increase(drover_snapshot_failures_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: A scheduled snapshot failed
      - alert: DroverBackupOverdue
        expr: max(drover_backup_overdue) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An off-site backup is overdue; run: drover backup status"
      - alert: DroverBackupPartial
        expr: max(drover_backup_partial) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The newest off-site backup lacks a volume or an image; run: drover backup status"
      - alert: DroverBackupDamaged
        expr: max(drover_backup_damaged_repositories) > 0
        labels: { severity: critical }
        annotations:
          summary: "Off-site backups failed verification; run: drover health"
      - alert: DroverGroupDegraded
        expr: >-
          max by (namespace, job_id, task_group) (drover_group_ready_allocations{job_type=~"service|system"})
          < max by (namespace, job_id, task_group) (drover_group_desired_allocations)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Job {{ $labels.job_id }} in {{ $labels.namespace }} has too few ready allocations; run: drover health"
      - alert: DroverTaskRestarting
        expr: max by (namespace, job_id, task) (increase(drover_task_restarts_total[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "Task {{ $labels.task }} of job {{ $labels.job_id }} in {{ $labels.namespace }} keeps restarting"
      - alert: DroverTaskOutOfMemory
        expr: sum by (namespace, job_id, task) (increase(drover_task_oom_kills_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Task {{ $labels.task }} of job {{ $labels.job_id }} in {{ $labels.namespace }} ran out of memory"
      - alert: DroverHostMemoryLow
        expr: drover_host_memory_available_bytes / drover_host_memory_size_bytes < 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Less than 5% of the memory of {{ $labels.instance }} is available"
      - alert: DroverHostDiskLow
        expr: drover_host_disk_available_bytes / drover_host_disk_size_bytes < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Less than 10% of the data directory's file system on {{ $labels.instance }} is available"
