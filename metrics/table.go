package metrics

import "github.com/drover-io/drover/apiserver"

// Table returns all metrics that /v1/metrics serves, except those of the Go runtime and the process. Metrics are
// registered from it, and docs/reference/metrics.md is generated from it.
func Table() []apiserver.Metric {
	list := append(agentMetrics(), serverMetrics()...)
	list = append(list, leaderMetrics()...)
	list = append(list, backupMetrics()...)
	list = append(list, describe(groupSeries(), apiserver.OnServer, groupLabels())...)
	list = append(list, clientMetrics()...)
	list = append(list, describe(hostSeries(), apiserver.OnClient, nil)...)
	list = append(list, describe(taskSeries(), apiserver.OnClient, taskLabels())...)
	return append(list, apiserver.Metrics()...)
}

func agentMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_build_info", Kind: apiserver.KindGauge, Labels: []string{"version"}, On: apiserver.OnAgent,
			Help: "Always 1; the label is the version of the agent."},
		{Name: "drover_config_reloads_total", Kind: apiserver.KindCounter, Labels: []string{"result"},
			On: apiserver.OnAgent,
			Help: "Configuration reloads (SIGHUP) by result: applied, or refused because the configuration was " +
				"invalid."},
		{Name: "drover_panics_total", Kind: apiserver.KindCounter, Labels: []string{"handler"}, On: apiserver.OnAgent,
			Help: "Recovered panics by handler: api, peer or gossip. Each is a bug; the log has the stack trace."},
		{Name: "drover_conditions", Kind: apiserver.KindGauge, Labels: []string{"code"}, On: apiserver.OnAgent,
			Help: "Conditions that this agent has raised, by code, such as DiskFailing."},
		{Name: "drover_peer_handshakes_total", Kind: apiserver.KindCounter, Labels: []string{"result"},
			On:   apiserver.OnAgent,
			Help: "TLS handshakes on the peer port, by result: ok or failed."},
		{Name: "drover_connections_rejected_total", Kind: apiserver.KindCounter, Labels: []string{"listener"},
			On:   apiserver.OnAgent,
			Help: "Connections rejected by the per-client limit, by listener: http or rpc."},
		{Name: "drover_members", Kind: apiserver.KindGauge, Labels: []string{"status"}, On: apiserver.OnAgent,
			Help: "Gossip members, including this agent, by status: alive, dead (unreachable) or left (left " +
				"gracefully)."},
	}
}

func serverMetrics() []apiserver.Metric {
	status := []string{"status"}
	return []apiserver.Metric{
		{Name: "drover_raft_leader", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "1 if this server is the leader, otherwise 0."},
		{Name: "drover_raft_term", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Current Raft term. Each election increases it."},
		{Name: "drover_raft_applied_index", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Index of the last Raft log entry applied on this server."},
		{Name: "drover_raft_commit_index", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Index of the last Raft log entry that this server knows to be committed."},
		{Name: "drover_raft_last_contact_seconds", Kind: apiserver.KindGauge, Unit: "seconds", On: apiserver.OnServer,
			Help: "Time since this server's last contact with the leader; 0 on the leader."},
		{Name: "drover_raft_log_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnServer,
			Help: "Size of the Raft log on disk."},
		{Name: "drover_raft_applied_bytes_total", Kind: apiserver.KindCounter, Labels: []string{"kind"},
			On:   apiserver.OnServer,
			Help: "Bytes of log entries applied since the agent started, including replay, by command type."},
		{Name: "drover_raft_servers", Kind: apiserver.KindGauge, Labels: []string{"suffrage"}, On: apiserver.OnServer,
			Help: "Servers in the Raft configuration: voter or nonvoter."},
		{Name: "drover_raft_commits_total", Kind: apiserver.KindCounter, Labels: []string{"result"},
			On: apiserver.OnServer,
			Help: "Commands proposed by this server as leader, by result: applied, refused (rejected by the state " +
				"machine) or failed (not committed, or outcome unknown)."},
		{Name: "drover_raft_commit_seconds", Kind: apiserver.KindHistogram, Unit: "seconds", On: apiserver.OnServer,
			Help: "Time from proposing a command on the leader until it is applied there."},
		{Name: "drover_state_divergence_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "State hash comparisons in which a server differed from the others. Alert on any value above 0."},
		{Name: "drover_state_level", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Feature level of the cluster; see docs/operate/upgrading.md."},
		{Name: "drover_state_restore_generation", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Increases when a snapshot is restored or the cluster is recovered."},
		{Name: "drover_snapshot_last_success_timestamp_seconds", Kind: apiserver.KindGauge, Unit: "seconds",
			On: apiserver.OnServer,
			Help: "Unix time of this server's last successful scheduled snapshot, including runs that found no " +
				"change; 0 if there was none."},
		{Name: "drover_snapshot_failures_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Failed scheduled snapshots; the log has the reasons."},
		{Name: "drover_snapshot_files", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Scheduled snapshots stored on this server."},
		{Name: "drover_snapshot_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnServer,
			Help: "Total size of the scheduled snapshots on this server."},
		{Name: "drover_jobs", Kind: apiserver.KindGauge, On: apiserver.OnServer, Help: "Jobs in the cluster."},
		{Name: "drover_jobs_blocked", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Jobs with allocations that cannot be placed; `drover job why` explains them."},
		{Name: "drover_allocations", Kind: apiserver.KindGauge, Labels: status, On: apiserver.OnServer,
			Help: "Allocations by status: pending, running, complete, failed, lost (node down) or unknown (node " +
				"disconnected)."},
		{Name: "drover_nodes", Kind: apiserver.KindGauge, Labels: status, On: apiserver.OnServer,
			Help: "Nodes by status: initializing, ready, disconnected or down."},
	}
}

func leaderMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_raft_terms_led_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Terms in which this server was the leader since its agent started."},
		{Name: "drover_eviction_guard_holding", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Node pools in which the eviction guard has paused rescheduling; always 0 on followers."},
		{Name: "drover_pool_volumes", Kind: apiserver.KindGauge, Labels: []string{"status"}, On: apiserver.OnServer,
			Help: "Pool volumes by status: healthy, degraded (a replica is missing or lags) or unavailable."},
		{Name: "drover_pool_volume_max_loss_seconds", Kind: apiserver.KindGauge, Unit: "seconds",
			On:   apiserver.OnServer,
			Help: "Longest period of writes that a failover of any replicated volume would lose now; 0 on followers."},
		{Name: "drover_pool_volume_changes_total", Kind: apiserver.KindCounter, Labels: []string{"operation"},
			On: apiserver.OnServer,
			Help: "This leader's decisions about pool volumes by operation, such as switch (a completed move) or " +
				"failover (an automatic one)."},
		{Name: "drover_sched_pass_seconds", Kind: apiserver.KindHistogram, Unit: "seconds", On: apiserver.OnServer,
			Help: "Duration of a scheduling pass on the leader, including the commit. Idle passes are included."},
		{Name: "drover_sched_copies_placed_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Allocations placed by this leader's plans."},
		{Name: "drover_sched_copies_stopped_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Allocations stopped by this leader's plans."},
		{Name: "drover_sched_refused_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Parts of plans rejected because the state had changed; they are planned again."},
	}
}

func clientMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_client_healthy", Kind: apiserver.KindGauge, On: apiserver.OnClient,
			Help: "1 if this node's last poll of the servers succeeded, otherwise 0."},
		{Name: "drover_client_last_orders_seconds", Kind: apiserver.KindGauge, Unit: "seconds", On: apiserver.OnClient,
			Help: "Time since this node's last successful poll of the servers, or since its agent started."},
		{Name: "drover_client_allocations", Kind: apiserver.KindGauge, On: apiserver.OnClient,
			Help: "Allocations on this node, including stopped ones."},
		{Name: "drover_client_allocations_running", Kind: apiserver.KindGauge, On: apiserver.OnClient,
			Help: "Allocations on this node with running tasks."},
		{Name: "drover_client_cpu_offered_mhz", Kind: apiserver.KindGauge, Unit: "MHz", On: apiserver.OnClient,
			Help: "CPU that this node offers to tasks, excluding reserved CPU."},
		{Name: "drover_client_cpu_allocated_mhz", Kind: apiserver.KindGauge, Unit: "MHz", On: apiserver.OnClient,
			Help: "CPU allocated to allocations with running tasks."},
		{Name: "drover_client_memory_offered_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Memory that this node offers to tasks, excluding reserved memory."},
		{Name: "drover_client_memory_allocated_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Memory allocated to allocations with running tasks."},
		{Name: "drover_log_forward_lines_total", Kind: apiserver.KindCounter, On: apiserver.OnClient,
			Labels: []string{"result"}, Help: "Lines of task output that the OTLP receiver has accepted or rejected."},
		{Name: "drover_log_forward_lost_bytes_total", Kind: apiserver.KindCounter, On: apiserver.OnClient,
			Help: "Bytes of task output that were deleted before they could be forwarded."},
		{Name: "drover_log_forward_backlog_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Task output that has not been forwarded yet."},
		{Name: "drover_pool_capacity_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Sum of the capacities of the volumes that this node's storage pool can hold."},
		{Name: "drover_pool_size_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Current size of the storage pool, or 0 until it has a volume."},
		{Name: "drover_pool_free_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Free space in the storage pool."},
		{Name: "drover_pool_replica_age_seconds", Kind: apiserver.KindGauge, Unit: "seconds", On: apiserver.OnClient,
			Help: "Age of the oldest replica on this node that has been updated since the agent started."},
		{Name: "drover_pool_replication_bytes_total", Kind: apiserver.KindCounter,
			Labels: []string{"direction"}, On: apiserver.OnClient,
			Help: "Bytes of compressed replication traffic by direction: sent or received."},
		{Name: "drover_pool_events_total", Kind: apiserver.KindCounter, Labels: []string{"event"},
			On:   apiserver.OnClient,
			Help: "Events in the storage pool: transfer_failed, or snapshot_reclaimed to free space."},
		{Name: "drover_edge_panics_total", Kind: apiserver.KindCounter, Labels: []string{"handler"},
			On: apiserver.OnClient,
			Help: "Recovered panics in the edge process by handler: dns, ingress or edge. `edge/edge.log` has the " +
				"stack trace."},
		{Name: "drover_edge_connections_rejected_total", Kind: apiserver.KindCounter, Labels: []string{"listener"},
			On:   apiserver.OnClient,
			Help: "Connections rejected by the per-client limit, by listener: dns or ingress."},
		{Name: "drover_ingress_requests_total", Kind: apiserver.KindCounter,
			Labels: []string{"namespace", "service", "code"}, On: apiserver.OnClient,
			Help: "Ingress requests served by this node, by status class (1xx to 5xx). At most 1000 services are " +
				"tracked separately."},
		{Name: "drover_ingress_answer_seconds", Kind: apiserver.KindHistogram, Unit: "seconds",
			Labels: []string{"namespace", "service"}, On: apiserver.OnClient,
			Help: "Time from receiving an ingress request to the start of its response."},
	}
}

func backupMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_backups", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Off-site backups at the location."},
		{Name: "drover_backup_last_success_timestamp_seconds", Kind: apiserver.KindGauge, Unit: "seconds",
			On: apiserver.OnServer, Help: "Unix time of the newest complete off-site backup; 0 if there is none."},
		{Name: "drover_backup_overdue", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "1 if a scheduled off-site backup is overdue."},
		{Name: "drover_backup_partial", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "1 if the newest off-site backup could not save an image, or a volume consistently."},
		{Name: "drover_backup_last_verification_timestamp_seconds", Kind: apiserver.KindGauge, Unit: "seconds",
			On: apiserver.OnServer, Help: "Unix time of the last verification of backups; 0 if there was none."},
		{Name: "drover_backup_damaged_repositories", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Damaged repositories that the newest backup needs."},
		{Name: "drover_backup_failures_total", Kind: apiserver.KindCounter, Labels: []string{"operation"},
			On:   apiserver.OnServer,
			Help: "This leader's failures at the backup location by operation: backup, prune, verify or rekey."},
	}
}
