package metrics

import apiserver "github.com/drover-io/drover/api/server"

// Table is the list of everything that /v1/metrics serves, the Go runtime's and the process's own aside. What agents
// count is registered from it, and docs/reference/metrics.md is written from it.
func Table() []apiserver.Metric {
	list := append(agentMetrics(), serverMetrics()...)
	list = append(list, leaderMetrics()...)
	list = append(list, clientMetrics()...)
	return append(list, apiserver.Metrics()...)
}

func agentMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_build_info", Kind: apiserver.KindGauge, Labels: []string{"version"}, On: apiserver.OnAgent,
			Help: "Always 1; the label is the version of the agent."},
		{Name: "drover_config_reloads_total", Kind: apiserver.KindCounter, Labels: []string{"result"},
			On:   apiserver.OnAgent,
			Help: "Configuration reloads (SIGHUP): applied, or refused as invalid."},
		{Name: "drover_panics_total", Kind: apiserver.KindCounter, Labels: []string{"handler"}, On: apiserver.OnAgent,
			Help: "Panics that the agent recovered from: api, peer or gossip. Each is a bug; the log has the stack."},
		{Name: "drover_connections_rejected_total", Kind: apiserver.KindCounter, Labels: []string{"listener"},
			On:   apiserver.OnAgent,
			Help: "Connections closed because their client had too many: http or rpc."},
		{Name: "drover_members", Kind: apiserver.KindGauge, Labels: []string{"status"}, On: apiserver.OnAgent,
			Help: "Agents known to gossip, this one included: alive, dead (stopped answering) or left (said so)."},
	}
}

func serverMetrics() []apiserver.Metric {
	status := []string{"status"}
	return []apiserver.Metric{
		{Name: "drover_raft_leader", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "1 while this server leads."},
		{Name: "drover_raft_term", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Raft's term; each election raises it."},
		{Name: "drover_raft_applied_index", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Newest log entry applied on this server."},
		{Name: "drover_raft_commit_index", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Newest log entry that this server knows to be committed."},
		{Name: "drover_raft_last_contact_seconds", Kind: apiserver.KindGauge, Unit: "seconds", On: apiserver.OnServer,
			Help: "Time since this server last heard from the leader; 0 on the leader."},
		{Name: "drover_raft_log_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnServer,
			Help: "Size of the log on disk."},
		{Name: "drover_raft_applied_bytes_total", Kind: apiserver.KindCounter, Labels: []string{"kind"},
			On:   apiserver.OnServer,
			Help: "Bytes of log entries applied since the agent started, replay included, by kind of command."},
		{Name: "drover_raft_servers", Kind: apiserver.KindGauge, Labels: []string{"suffrage"}, On: apiserver.OnServer,
			Help: "Servers in the Raft configuration: voter or nonvoter."},
		{Name: "drover_raft_commits_total", Kind: apiserver.KindCounter, Labels: []string{"result"},
			On: apiserver.OnServer,
			Help: "Commands proposed by this server as the leader: applied, refused (by the state, with a reason) " +
				"or failed (not committed, or outcome unknown)."},
		{Name: "drover_raft_commit_seconds", Kind: apiserver.KindHistogram, Unit: "seconds", On: apiserver.OnServer,
			Help: "Time from proposing a command on the leader until it is applied there."},
		{Name: "drover_state_divergence_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Comparisons in which the state of a server differed from the others'. Alert on anything but 0."},
		{Name: "drover_state_level", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "The cluster's level, see upgrading.md."},
		{Name: "drover_state_restore_generation", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Rises when a snapshot is restored or the cluster is recovered."},
		{Name: "drover_snapshot_last_success_timestamp_seconds", Kind: apiserver.KindGauge, Unit: "seconds",
			On: apiserver.OnServer,
			Help: "Unix time at which this server's newest scheduled snapshot was taken or found unchanged; 0 " +
				"without one."},
		{Name: "drover_snapshot_failures_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Failed scheduled snapshots; the log has the reasons."},
		{Name: "drover_snapshot_files", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Scheduled snapshots kept by this server."},
		{Name: "drover_snapshot_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnServer,
			Help: "Total size of these snapshots."},
		{Name: "drover_jobs", Kind: apiserver.KindGauge, On: apiserver.OnServer, Help: "Jobs in the state."},
		{Name: "drover_jobs_blocked", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Jobs with allocations that cannot be placed; `drover job why` explains them."},
		{Name: "drover_allocations", Kind: apiserver.KindGauge, Labels: status, On: apiserver.OnServer,
			Help: "Allocations in the state: pending, running, complete, failed, lost (node down) or unknown (node " +
				"disconnected)."},
		{Name: "drover_nodes", Kind: apiserver.KindGauge, Labels: status, On: apiserver.OnServer,
			Help: "Nodes: initializing, ready, disconnected or down."},
	}
}

func leaderMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_raft_terms_led_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Terms led by this server since its agent started."},
		{Name: "drover_eviction_guard_holding", Kind: apiserver.KindGauge, On: apiserver.OnServer,
			Help: "Node pools in which the eviction guard holds; known on the leader, 0 elsewhere."},
		{Name: "drover_sched_pass_seconds", Kind: apiserver.KindHistogram, Unit: "seconds", On: apiserver.OnServer,
			Help: "Duration of one scheduling pass of the leader, deciding and committing; idle passes included."},
		{Name: "drover_sched_copies_placed_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Allocations placed by this leader's plans."},
		{Name: "drover_sched_copies_stopped_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Allocations stopped by this leader's plans."},
		{Name: "drover_sched_refused_total", Kind: apiserver.KindCounter, On: apiserver.OnServer,
			Help: "Parts of plans refused because the state had changed; they are planned again."},
	}
}

func clientMetrics() []apiserver.Metric {
	return []apiserver.Metric{
		{Name: "drover_client_healthy", Kind: apiserver.KindGauge, On: apiserver.OnClient,
			Help: "1 while this node gets its orders from the servers."},
		{Name: "drover_client_last_orders_seconds", Kind: apiserver.KindGauge, Unit: "seconds", On: apiserver.OnClient,
			Help: "Time since this node last got orders, or since its agent started."},
		{Name: "drover_client_allocations", Kind: apiserver.KindGauge, On: apiserver.OnClient,
			Help: "Allocations on this node, ended ones included."},
		{Name: "drover_client_allocations_running", Kind: apiserver.KindGauge, On: apiserver.OnClient,
			Help: "Allocations on this node with running tasks."},
		{Name: "drover_client_cpu_offered_mhz", Kind: apiserver.KindGauge, Unit: "MHz", On: apiserver.OnClient,
			Help: "CPU that this node offers to tasks, without reserved parts."},
		{Name: "drover_client_cpu_allocated_mhz", Kind: apiserver.KindGauge, Unit: "MHz", On: apiserver.OnClient,
			Help: "CPU held by allocations with running tasks."},
		{Name: "drover_client_memory_offered_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Memory that this node offers to tasks, without reserved parts."},
		{Name: "drover_client_memory_allocated_bytes", Kind: apiserver.KindGauge, Unit: "bytes", On: apiserver.OnClient,
			Help: "Memory held by allocations with running tasks."},
		{Name: "drover_edge_panics_total", Kind: apiserver.KindCounter, Labels: []string{"handler"},
			On:   apiserver.OnClient,
			Help: "Panics that the edge process recovered from: dns, ingress or edge. `edge/edge.log` has the stack."},
		{Name: "drover_edge_connections_rejected_total", Kind: apiserver.KindCounter, Labels: []string{"listener"},
			On:   apiserver.OnClient,
			Help: "Connections closed because their client had too many: dns or ingress."},
		{Name: "drover_ingress_requests_total", Kind: apiserver.KindCounter,
			Labels: []string{"namespace", "service", "code"}, On: apiserver.OnClient,
			Help: "Requests from outside that this node answered: 1xx to 5xx. At most 1000 services are told apart."},
		{Name: "drover_ingress_answer_seconds", Kind: apiserver.KindHistogram, Unit: "seconds",
			Labels: []string{"namespace", "service"}, On: apiserver.OnClient,
			Help: "Time from a request from outside until its answer begins."},
	}
}
