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
