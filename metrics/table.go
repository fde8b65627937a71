package metrics

// Table returns all metrics that /v1/metrics serves, except those of the Go runtime and the process. Metrics are
// registered from it, and docs/reference/metrics.md is generated from it.
func Table() []Metric {
	list := append(agentMetrics(), serverMetrics()...)
	list = append(list, leaderMetrics()...)
	list = append(list, backupMetrics()...)
	list = append(list, describe(groupSeries(), OnServer, groupLabels())...)
	list = append(list, clientMetrics()...)
	list = append(list, describe(hostSeries(), OnClient, nil)...)
	list = append(list, describe(taskSeries(), OnClient, taskLabels())...)
	return append(list, HTTP()...)
}

func agentMetrics() []Metric {
	return []Metric{
		{Name: "drover_build_info", Kind: KindGauge, Labels: []string{"version"}, On: OnAgent,
			Help: "Always 1; the label is the version of the agent."},
		{Name: "drover_config_reloads_total", Kind: KindCounter, Labels: []string{"result"},
			On: OnAgent,
			Help: "Configuration reloads (SIGHUP) by result: applied, or refused because the configuration was " +
				"invalid."},
		{Name: "drover_panics_total", Kind: KindCounter, Labels: []string{"handler"}, On: OnAgent,
			Help: "Recovered panics by handler: api, peer or gossip. Each is a bug; the log has the stack trace."},
		{Name: "drover_conditions", Kind: KindGauge, Labels: []string{"code"}, On: OnAgent,
			Help: "Conditions that this agent has raised, by code, such as DiskFailing."},
		{Name: "drover_peer_handshakes_total", Kind: KindCounter, Labels: []string{"result"},
			On:   OnAgent,
			Help: "TLS handshakes on the peer port, by result: ok or failed."},
		{Name: "drover_connections_rejected_total", Kind: KindCounter, Labels: []string{"listener"},
			On:   OnAgent,
			Help: "Connections rejected by the per-client limit, by listener: http or rpc."},
		{Name: "drover_members", Kind: KindGauge, Labels: []string{"status"}, On: OnAgent,
			Help: "Gossip members, including this agent, by status: alive, dead (unreachable) or left (left " +
				"gracefully)."},
	}
}

func serverMetrics() []Metric {
	status := []string{"status"}
	return []Metric{
		{Name: "drover_raft_leader", Kind: KindGauge, On: OnServer,
			Help: "1 if this server is the leader, otherwise 0."},
		{Name: "drover_raft_term", Kind: KindGauge, On: OnServer,
			Help: "Current Raft term. Each election increases it."},
		{Name: "drover_raft_applied_index", Kind: KindGauge, On: OnServer,
			Help: "Index of the last Raft log entry applied on this server."},
		{Name: "drover_raft_commit_index", Kind: KindGauge, On: OnServer,
			Help: "Index of the last Raft log entry that this server knows to be committed."},
		{Name: "drover_raft_last_contact_seconds", Kind: KindGauge, Unit: "seconds", On: OnServer,
			Help: "Time since this server's last contact with the leader; 0 on the leader."},
		{Name: "drover_raft_log_bytes", Kind: KindGauge, Unit: "bytes", On: OnServer,
			Help: "Size of the Raft log on disk."},
		{Name: "drover_raft_applied_bytes_total", Kind: KindCounter, Labels: []string{"kind"},
			On:   OnServer,
			Help: "Bytes of log entries applied since the agent started, including replay, by command type."},
		{Name: "drover_raft_servers", Kind: KindGauge, Labels: []string{"suffrage"}, On: OnServer,
			Help: "Servers in the Raft configuration: voter or nonvoter."},
		{Name: "drover_raft_commits_total", Kind: KindCounter, Labels: []string{"result"},
			On: OnServer,
			Help: "Commands proposed by this server as leader, by result: applied, refused (rejected by the state " +
				"machine) or failed (not committed, or outcome unknown)."},
		{Name: "drover_raft_commit_seconds", Kind: KindHistogram, Unit: "seconds", On: OnServer,
			Help: "Time from proposing a command on the leader until it is applied there."},
		{Name: "drover_state_divergence_total", Kind: KindCounter, On: OnServer,
			Help: "State hash comparisons in which a server differed from the others. Alert on any value above 0."},
		{Name: "drover_state_level", Kind: KindGauge, On: OnServer,
			Help: "Feature level of the cluster; see docs/operate/upgrading.md."},
		{Name: "drover_state_restore_generation", Kind: KindGauge, On: OnServer,
			Help: "Increases when a snapshot is restored or the cluster is recovered."},
		{Name: "drover_snapshot_last_success_timestamp_seconds", Kind: KindGauge, Unit: "seconds",
			On: OnServer,
			Help: "Unix time of this server's last successful scheduled snapshot, including runs that found no " +
				"change; 0 if there was none."},
		{Name: "drover_snapshot_failures_total", Kind: KindCounter, On: OnServer,
			Help: "Failed scheduled snapshots; the log has the reasons."},
		{Name: "drover_snapshot_files", Kind: KindGauge, On: OnServer,
			Help: "Scheduled snapshots stored on this server."},
		{Name: "drover_snapshot_bytes", Kind: KindGauge, Unit: "bytes", On: OnServer,
			Help: "Total size of the scheduled snapshots on this server."},
		{Name: "drover_jobs", Kind: KindGauge, On: OnServer, Help: "Jobs in the cluster."},
		{Name: "drover_jobs_blocked", Kind: KindGauge, On: OnServer,
			Help: "Jobs with allocations that cannot be placed; `drover job why` explains them."},
		{Name: "drover_allocations", Kind: KindGauge, Labels: status, On: OnServer,
			Help: "Allocations by status: pending, running, complete, failed, lost (node down) or unknown (node " +
				"disconnected)."},
		{Name: "drover_nodes", Kind: KindGauge, Labels: status, On: OnServer,
			Help: "Nodes by status: initializing, ready, disconnected or down."},
	}
}

func leaderMetrics() []Metric {
	return []Metric{
		{Name: "drover_raft_terms_led_total", Kind: KindCounter, On: OnServer,
			Help: "Terms in which this server was the leader since its agent started."},
		{Name: "drover_eviction_guard_holding", Kind: KindGauge, On: OnServer,
			Help: "Node pools in which the eviction guard has paused rescheduling; always 0 on followers."},
		{Name: "drover_pool_volumes", Kind: KindGauge, Labels: []string{"status"}, On: OnServer,
			Help: "Pool volumes by status: healthy, degraded (a replica is missing or lags) or unavailable."},
		{Name: "drover_pool_volume_max_loss_seconds", Kind: KindGauge, Unit: "seconds",
			On:   OnServer,
			Help: "Longest period of writes that a failover of any replicated volume would lose now; 0 on followers."},
		{Name: "drover_pool_volume_changes_total", Kind: KindCounter, Labels: []string{"operation"},
			On: OnServer,
			Help: "This leader's decisions about pool volumes by operation, such as switch (a completed move) or " +
				"failover (an automatic one)."},
		{Name: "drover_sched_pass_seconds", Kind: KindHistogram, Unit: "seconds", On: OnServer,
			Help: "Duration of a scheduling pass on the leader, including the commit. Idle passes are included."},
		{Name: "drover_sched_copies_placed_total", Kind: KindCounter, On: OnServer,
			Help: "Allocations placed by this leader's plans."},
		{Name: "drover_sched_copies_stopped_total", Kind: KindCounter, On: OnServer,
			Help: "Allocations stopped by this leader's plans."},
		{Name: "drover_sched_refused_total", Kind: KindCounter, On: OnServer,
			Help: "Parts of plans rejected because the state had changed; they are planned again."},
	}
}

func clientMetrics() []Metric {
	return []Metric{
		{Name: "drover_client_healthy", Kind: KindGauge, On: OnClient,
			Help: "1 if this node's last poll of the servers succeeded, otherwise 0."},
		{Name: "drover_client_last_orders_seconds", Kind: KindGauge, Unit: "seconds", On: OnClient,
			Help: "Time since this node's last successful poll of the servers, or since its agent started."},
		{Name: "drover_client_allocations", Kind: KindGauge, On: OnClient,
			Help: "Allocations on this node, including stopped ones."},
		{Name: "drover_client_allocations_running", Kind: KindGauge, On: OnClient,
			Help: "Allocations on this node with running tasks."},
		{Name: "drover_client_cpu_offered_mhz", Kind: KindGauge, Unit: "MHz", On: OnClient,
			Help: "CPU that this node offers to tasks, excluding reserved CPU."},
		{Name: "drover_client_cpu_allocated_mhz", Kind: KindGauge, Unit: "MHz", On: OnClient,
			Help: "CPU allocated to allocations with running tasks."},
		{Name: "drover_client_memory_offered_bytes", Kind: KindGauge, Unit: "bytes", On: OnClient,
			Help: "Memory that this node offers to tasks, excluding reserved memory."},
		{Name: "drover_client_memory_allocated_bytes", Kind: KindGauge, Unit: "bytes", On: OnClient,
			Help: "Memory allocated to allocations with running tasks."},
		{Name: "drover_log_forward_lines_total", Kind: KindCounter, On: OnClient,
			Labels: []string{"result"}, Help: "Lines of task output that the OTLP receiver has accepted or rejected."},
		{Name: "drover_log_forward_lost_bytes_total", Kind: KindCounter, On: OnClient,
			Help: "Bytes of task output that were deleted before they could be forwarded."},
		{Name: "drover_log_forward_backlog_bytes", Kind: KindGauge, Unit: "bytes", On: OnClient,
			Help: "Task output that has not been forwarded yet."},
		{Name: "drover_pool_capacity_bytes", Kind: KindGauge, Unit: "bytes", On: OnClient,
			Help: "Sum of the capacities of the volumes that this node's storage pool can hold."},
		{Name: "drover_pool_size_bytes", Kind: KindGauge, Unit: "bytes", On: OnClient,
			Help: "Current size of the storage pool, or 0 until it has a volume."},
		{Name: "drover_pool_free_bytes", Kind: KindGauge, Unit: "bytes", On: OnClient,
			Help: "Free space in the storage pool."},
		{Name: "drover_pool_replica_age_seconds", Kind: KindGauge, Unit: "seconds", On: OnClient,
			Help: "Age of the oldest replica on this node that has been updated since the agent started."},
		{Name: "drover_pool_replication_bytes_total", Kind: KindCounter,
			Labels: []string{"direction"}, On: OnClient,
			Help: "Bytes of compressed replication traffic by direction: sent or received."},
		{Name: "drover_pool_events_total", Kind: KindCounter, Labels: []string{"event"},
			On:   OnClient,
			Help: "Events in the storage pool: transfer_failed, or snapshot_reclaimed to free space."},
		{Name: "drover_edge_panics_total", Kind: KindCounter, Labels: []string{"handler"},
			On: OnClient,
			Help: "Recovered panics in the edge process by handler: dns, ingress or edge. `edge/edge.log` has the " +
				"stack trace."},
		{Name: "drover_edge_connections_rejected_total", Kind: KindCounter, Labels: []string{"listener"},
			On:   OnClient,
			Help: "Connections rejected by the per-client limit, by listener: dns or ingress."},
		{Name: "drover_ingress_requests_total", Kind: KindCounter,
			Labels: []string{"namespace", "service", "code"}, On: OnClient,
			Help: "Ingress requests served by this node, by status class (1xx to 5xx). At most 1000 services are " +
				"tracked separately."},
		{Name: "drover_ingress_answer_seconds", Kind: KindHistogram, Unit: "seconds",
			Labels: []string{"namespace", "service"}, On: OnClient,
			Help: "Time from receiving an ingress request to the start of its response."},
	}
}

func backupMetrics() []Metric {
	return []Metric{
		{Name: "drover_backups", Kind: KindGauge, On: OnServer,
			Help: "Off-site backups at the location."},
		{Name: "drover_backup_last_success_timestamp_seconds", Kind: KindGauge, Unit: "seconds",
			On: OnServer, Help: "Unix time of the newest complete off-site backup; 0 if there is none."},
		{Name: "drover_backup_overdue", Kind: KindGauge, On: OnServer,
			Help: "1 if a scheduled off-site backup is overdue."},
		{Name: "drover_backup_partial", Kind: KindGauge, On: OnServer,
			Help: "1 if the newest off-site backup could not save an image, or a volume consistently."},
		{Name: "drover_backup_last_verification_timestamp_seconds", Kind: KindGauge, Unit: "seconds",
			On: OnServer, Help: "Unix time of the last verification of backups; 0 if there was none."},
		{Name: "drover_backup_damaged_repositories", Kind: KindGauge, On: OnServer,
			Help: "Damaged repositories that the newest backup needs."},
		{Name: "drover_backup_failures_total", Kind: KindCounter, Labels: []string{"operation"},
			On:   OnServer,
			Help: "This leader's failures at the backup location by operation: backup, prune, verify or rekey."},
	}
}

// HTTP returns the part of the table that the API server registers.
func HTTP() []Metric {
	route := []string{"route"}
	return []Metric{
		{"drover_http_requests_total", KindCounter, "", []string{"route", "code"}, OnAgent,
			"HTTP requests served, by route and HTTP status; the status is aborted if the connection was interrupted."},
		{"drover_http_request_seconds", KindHistogram, "seconds", route, OnAgent,
			"Time to serve a request, including blocking queries and streams."},
		{"drover_http_forwarded_total", KindCounter, "", route, OnAgent, "HTTP requests forwarded to another agent."},
		{"drover_http_panics_total", KindCounter, "", nil, OnAgent,
			"Handlers that panicked; each is a bug in Drover."},
		{"drover_http_slow_readers_total", KindCounter, "", nil, OnAgent,
			"Event stream clients that were disconnected because they fell behind."},
		{"drover_http_watchers", KindGauge, "", nil, OnAgent, "Blocking queries that are currently waiting."},
	}
}
