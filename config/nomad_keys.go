package config

// nomadOnlyKey is a key of Nomad's agent configuration that Drover does not support.
type nomadOnlyKey struct {
	path    string
	labels  []string // block labels
	ignored bool     // safe to ignore: causes a warning instead of an error
	reason  string
}

// nomadOnlyKeys returns all unsupported Nomad keys, so that a migrated file gets a specific message for each.
func nomadOnlyKeys() []nomadOnlyKey {
	keys := append(rejectedKeys(), nomadOnlyContainerKeys()...)
	for reason, paths := range ignoredKeys() {
		for _, path := range paths {
			keys = append(keys, nomadOnlyKey{path: path, ignored: true, reason: reason})
		}
	}
	return keys
}

// rejectedKeys returns the keys that are errors, because ignoring them would change behavior that the user relies on,
// such as a security control.
func rejectedKeys() []nomadOnlyKey {
	nameLabel := []string{"name"}
	const encrypted = "clusters created with `drover up` and `drover join` always use TLS; remove it"
	return []nomadOnlyKey{
		{path: "tls.http", reason: encrypted}, {path: "tls.rpc", reason: encrypted},
		{path: "tls.ca_file", reason: encrypted},
		{path: "tls.verify_server_hostname", reason: encrypted},
		{path: "tls.verify_https_client", reason: "clients authenticate with ACL tokens; remove it"},
		{path: "vault", reason: "Vault is not supported; remove the block"},
		{path: "consul", reason: "agents discover each other through gossip, without Consul; remove the block, and " +
			"see consul_catalog for programs that read Consul's catalog"},
		{path: "plugin_dir", reason: "drivers are built in; remove it"},
		{path: "audit", reason: "servers always keep an audit log (see `drover audit`); remove the block"},
		{path: "keyring", labels: nameLabel,
			reason: "the cluster manages the encryption keys for variables; remove the block"},
		{path: "sentinel", reason: "Sentinel policies are not supported; remove the block"},
		{path: "vault_retry", reason: "Vault is not supported; remove it"},
		{path: "enable_syslog", reason: "logs are written to standard error, where systemd collects them; remove it"},
		{path: "log_file", reason: "logs are written to standard error, where systemd collects them; remove it"},
		{path: "server.authoritative_region", reason: "regions do not replicate ACLs; remove it"},
		{path: "server.license_path", reason: "no license is needed; remove it"},
		{path: "server.redundancy_zone", reason: "redundancy zones are not supported; remove it"},
		{path: "server.start_join", reason: "use retry_join"},
		{path: "server.data_dir", reason: "set data_dir at the top level; it also holds the server's data"},
		{path: "server.server_join.start_join", reason: "use retry_join"},
		{path: "client.server_join.start_join", reason: "use retry_join"},
		{path: "server.default_scheduler_config.pause_eval_broker", reason: "remove it"},
		{path: "client.alloc_dir", reason: "set data_dir at the top level; it also holds the allocation directories"},
		{path: "client.state_dir", reason: "set data_dir at the top level; it also holds the client's state"},
		{path: "client.chroot_env", reason: "exec tasks use the node's file system, not a chroot; remove the block"},
		{path: "client.options", reason: "select drivers with drivers { enabled = [...] }"},
		{path: "client.network_interface",
			reason: "set advertise { rpc = \"IP\" } instead; task ports use that address too"},
		{path: "client.cpu_total_compute",
			reason: "capacity is detected automatically; use reserved { cpu = … } to withhold some from tasks"},
		{path: "client.memory_total_mb",
			reason: "capacity is detected automatically; use reserved { memory = … } to withhold some from tasks"},
		{path: "client.disk_total_mb",
			reason: "capacity is detected automatically; use reserved { disk = … } to withhold some from tasks"},
		{path: "client.drain_on_shutdown", reason: "tasks keep running when the agent stops; remove the block"},
		{path: "client.template", reason: "templates have no agent settings; remove the block"},
		{path: "client.artifact", reason: "artifact limits are not configurable; remove the block"},
	}
}

// ignoredKeys returns the keys that only cause a warning, grouped by the reason that the warning gives.
func ignoredKeys() map[string][]string {
	return map[string][]string{
		"each token has its own lifetime, and ACL changes take effect immediately": {
			"acl.token_ttl", "acl.policy_ttl", "acl.role_ttl", "acl.replication_token", "acl.token_min_expiration_ttl",
			"acl.token_max_expiration_ttl",
		},
		"a node that is down stays until it is removed; see server.remove_down_after": {
			"server.node_gc_threshold",
		},
		"this setting is specific to Nomad's internals": {
			"limits.https_handshake_timeout", "limits.rpc_handshake_timeout",
			"autopilot", "rpc", "server.raft_protocol", "server.raft_multiplier", "server.raft_boltdb",
			"server.raft_logstore",
			"server.raft_trailing_logs", "server.raft_snapshot_threshold", "server.raft_snapshot_interval",
			"server.protocol_version",
			"server.num_schedulers", "server.enabled_schedulers", "server.heartbeat_grace", "server.min_heartbeat_ttl",
			"server.max_heartbeats_per_second", "server.failover_heartbeat_ttl", "server.job_gc_interval",
			"server.job_gc_threshold",
			"server.eval_gc_threshold", "server.batch_eval_gc_threshold", "server.deployment_gc_threshold",
			"server.csi_volume_claim_gc_threshold", "server.csi_plugin_gc_threshold", "server.acl_token_gc_threshold",
			"server.root_key_gc_interval", "server.root_key_gc_threshold", "server.root_key_rotation_threshold",
			"server.rejoin_after_leave",
			"server.upgrade_version", "server.non_voting_server", "server.job_max_source_size",
			"server.job_tracked_versions",
			"server.job_max_priority", "server.job_default_priority", "server.event_buffer_size",
			"server.enable_event_broker",
			"server.plan_rejection_tracker", "server.search", "server.client_introduction",
			"client.gc_inode_usage_threshold",
			"client.gc_parallel_destroys", "client.min_dynamic_user", "client.max_dynamic_user", "client.users",
			"client.preferred_address_family", "client.network_speed", "client.no_host_uuid",
			"client.bridge_network_hairpin_mode",
			"client.host_volumes_dir", "client.host_volume_plugin_dir",
		},
		"Drover has a built-in pod network, configured in the network block": {
			"client.cni_path", "client.cni_config_dir", "client.bridge_network_name", "client.bridge_network_subnet",
			"client.bridge_network_subnet_ipv6",
		},
		"the web UI is always served at /ui/": {"ui.enabled"},
		"set the label's color by name, such as color = \"red\"": {"ui.label.background_color",
			"ui.label.text_color"},
		"the web UI has no such feature":                             {"ui.consul", "ui.vault", "ui.show_cli_hints"},
		"the web UI only sends requests to the agent that serves it": {"ui.content_security_policy"},
		"it has no effect in Drover": {
			"disable_update_check", "disable_anonymous_signature", "enable_debug", "http_api_response_headers",
			"reporting",
			"log_rotate_duration", "log_rotate_bytes", "log_rotate_max_files", "syslog_facility",
			"log_include_location",
		},
		"all metrics are served at /v1/metrics": {
			"telemetry.collection_interval", "telemetry.publish_allocation_metrics", "telemetry.publish_node_metrics",
			"telemetry.disable_hostname", "telemetry.use_node_name", "telemetry.filter_default",
			"telemetry.prefix_filter",
			"telemetry.statsite_address", "telemetry.statsd_address", "telemetry.datadog_address",
			"telemetry.in_memory_collection_interval",
			"telemetry.in_memory_retention_period", "telemetry.include_alloc_metadata_in_metrics",
		},
	}
}
