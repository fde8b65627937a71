package config

import (
	"strings"
)

// Key describes one configuration setting.
type Key struct {
	Path    string // dotted path in a file, such as "server.retry_join"
	Env     string // environment variable; "" means none
	Flag    string // flag of `drover agent` without dashes; "" means none
	Meaning string // one-line description
	// field returns a pointer to the setting's value. The pointer's type determines which values are accepted.
	field func(c *Config) any
}

// IsBool reports whether the flag needs no value.
func (k Key) IsBool() bool { _, ok := k.field(&Config{}).(*bool); return ok }

// IsList reports whether the flag may be repeated.
func (k Key) IsList() bool {
	switch k.field(&Config{}).(type) {
	case *[]string, *[]int, *map[string]string:
		return true
	}
	return false
}

// name returns the last element of the path.
func (k Key) name() string { return k.Path[strings.LastIndexByte(k.Path, '.')+1:] }

// Keys returns all configuration settings, with their names in files, in the environment and as flags.
func Keys() []Key {
	var keys []Key
	for _, part := range [][]Key{agentKeys(), networkKeys(), siteKeys(), consulCatalogKeys(), acmeKeys(), limitKeys(),
		serverKeys(), clientKeys(), driverKeys(), containerKeys()} {
		keys = append(keys, part...)
	}
	return keys
}

func agentKeys() []Key {
	return []Key{
		{"name", "DROVER_NODE_NAME", "node", "node name (default: host name)", func(c *Config) any { return &c.Name }},
		{"datacenter", "DROVER_DATACENTER", "dc", "datacenter of this node",
			func(c *Config) any { return &c.Datacenter }},
		{"region", "DROVER_REGION", "region", "region of a new cluster, which machines that join inherit",
			func(c *Config) any { return &c.Region }},
		{"data_dir", "DROVER_DATA_DIR", "data-dir", "absolute path of the directory in which the agent stores its data",
			func(c *Config) any { return &c.DataDir }},
		{"log_level", "DROVER_LOG_LEVEL", "log-level", "log level: trace, debug, info, warn or error",
			func(c *Config) any { return &c.LogLevel }},
		{"log_json", "DROVER_LOG_JSON", "log-json", "write logs as JSON", func(c *Config) any { return &c.LogJSON }},
		{"insecure", "DROVER_INSECURE", "insecure", "allow unencrypted traffic on addresses that other hosts can reach",
			func(c *Config) any { return &c.Insecure }},
		{"join_token", "", "",
			"token with which the agent joins or bootstraps its cluster; see `drover invite --offline`",
			func(c *Config) any { return &c.JoinToken }},
		{"join_token_file", "", "", "file that contains the join token", func(c *Config) any {
			return &c.JoinTokenFile
		}},
		{"leave_on_interrupt", "", "",
			"leave the cluster on SIGINT, like `drover agent leave --force` (default false: only stop the agent)",
			func(c *Config) any { return &c.LeaveOnInterrupt }},
		{"leave_on_terminate", "", "",
			"leave the cluster on SIGTERM, which service managers also send on restart (default false)",
			func(c *Config) any { return &c.LeaveOnTerminate }},
		{"remote_upgrade", "", "",
			"whether `drover upgrade` may replace this agent: allow or refuse (default: refuse if exec or raw_exec " +
				"is disabled)",
			func(c *Config) any { return &c.RemoteUpgrade }},
		{"acl.enabled", "", "",
			"has no effect in a secure cluster, which always requires tokens; must be false in an open cluster",
			func(c *Config) any { return &c.ACL.Enabled }},
		{"tls.cert_file", "", "",
			"PEM certificate that the HTTP API presents to users (default: one signed by the cluster's CA)",
			func(c *Config) any { return &c.TLS.CertFile }},
		{"tls.key_file", "", "", "PEM private key for tls.cert_file", func(c *Config) any { return &c.TLS.KeyFile }},
		{"ui.label", "", "", "label that identifies this cluster in the web UI, such as \"production\"",
			func(c *Config) any { return &c.UI.Label }},
		{"ui.label.text", "", "", "alias of ui.label", func(c *Config) any { return &c.UI.Label }},
		{"ui.color", "", "", "color of the label: red, yellow, green, blue, purple or gray",
			func(c *Config) any { return &c.UI.Color }},
		{"telemetry.prometheus_metrics", "", "", "serve /v1/metrics?format=prometheus; JSON is always served",
			func(c *Config) any { return &c.Telemetry.PrometheusMetrics }},
		{"telemetry.nomad_metrics", "", "", "also serve metrics with Nomad's names and labels (default false)",
			func(c *Config) any { return &c.Telemetry.NomadMetrics }},
	}
}

func networkKeys() []Key {
	return []Key{
		{"bind_addr", "DROVER_BIND_ADDR", "bind", "IP address to listen on",
			func(c *Config) any { return &c.BindAddr }},
		{"addresses.http", "", "", "IP address for the HTTP API (default: bind_addr)",
			func(c *Config) any { return &c.Addresses.HTTP }},
		{"addresses.rpc", "", "", "IP address for agent-to-agent traffic (default: bind_addr)",
			func(c *Config) any { return &c.Addresses.RPC }},
		{"addresses.serf", "", "", "IP address for gossip (default: bind_addr)",
			func(c *Config) any { return &c.Addresses.Serf }},
		{"advertise.http", "DROVER_ADVERTISE_HTTP", "", "address to advertise for the HTTP API",
			func(c *Config) any { return &c.Advertise.HTTP }},
		{"advertise.rpc", "DROVER_ADVERTISE_RPC", "", "address to advertise for agent-to-agent traffic",
			func(c *Config) any { return &c.Advertise.RPC }},
		{"advertise.serf", "DROVER_ADVERTISE_SERF", "", "address to advertise for gossip",
			func(c *Config) any { return &c.Advertise.Serf }},
		{"ports.http", "DROVER_HTTP_PORT", "http-port", "port for the HTTP API",
			func(c *Config) any { return &c.Ports.HTTP }},
		{"ports.rpc", "DROVER_RPC_PORT", "rpc-port", "port for agent-to-agent traffic",
			func(c *Config) any { return &c.Ports.RPC }},
		{"ports.serf", "DROVER_SERF_PORT", "serf-port", "port for gossip",
			func(c *Config) any { return &c.Ports.Serf }},
		{"ingress.address", "", "",
			"floating IP for ingress traffic; of all nodes that set it, one live node holds it at a time",
			func(c *Config) any { return &c.Ingress.Address }},
		{"ingress.trusted_proxies", "", "",
			"addresses and CIDR ranges of load balancers whose X-Forwarded headers and PROXY protocol are trusted",
			func(c *Config) any { return &c.Ingress.TrustedProxies }},
		{"network.range", "", "",
			"IPv4 range (/8 to /15) for allocations and services in a new cluster (default: an unused range)",
			func(c *Config) any { return &c.Network.Range }},
		{"network.transport", "", "",
			"pod network transport: overlay, or routed if the underlying network routes allocation addresses",
			func(c *Config) any { return &c.Network.Transport }},
		{"network.allow_overlap", "", "",
			"join even if a route overlaps the cluster's range, which leaves this node without a pod network",
			func(c *Config) any { return &c.Network.AllowOverlap }},
		{"nomad_addr", "DROVER_NOMAD_ADDR", "nomad-addr",
			"IP:PORT or :PORT on which to serve the Nomad-compatible API (default: disabled)",
			func(c *Config) any { return &c.NomadAddr }},
	}
}

func serverKeys() []Key {
	join := func(c *Config) any { return &c.Server.RetryJoin }
	interval := func(c *Config) any { return &c.Server.RetryInterval }
	attempts := func(c *Config) any { return &c.Server.RetryMax }
	return []Key{
		{"server.enabled", "DROVER_SERVER", "server", "run as a server, which replicates the cluster's state",
			func(c *Config) any { return &c.Server.Enabled }},
		{"server.bootstrap_expect", "DROVER_BOOTSTRAP_EXPECT", "bootstrap-expect",
			"number of servers to wait for before bootstrapping the cluster",
			func(c *Config) any { return &c.Server.BootstrapExpect }},
		{"server.encrypt", "DROVER_ENCRYPT", "encrypt", "gossip encryption key, 32 bytes in base64",
			func(c *Config) any { return &c.Server.Encrypt }},
		{"server.retry_join", "DROVER_RETRY_JOIN", "retry-join", "addresses of agents to join", join},
		{"server.retry_interval", "", "retry-interval", "time between join attempts", interval},
		{"server.retry_max", "", "retry-max", "maximum number of join attempts; 0 means unlimited", attempts},
		{"server.server_join.retry_join", "", "", "alias of server.retry_join", join},
		{"server.server_join.retry_interval", "", "", "alias of server.retry_interval", interval},
		{"server.server_join.retry_max", "", "", "alias of server.retry_max", attempts},
		{"client.server_join.retry_join", "", "", "alias of server.retry_join", join},
		{"client.server_join.retry_interval", "", "", "alias of server.retry_interval", interval},
		{"client.server_join.retry_max", "", "", "alias of server.retry_max", attempts},
		{"server.raft_timeout", "", "",
			"time without contact from the leader after which the servers start an election",
			func(c *Config) any { return &c.Server.RaftTimeout }},
		{"server.lost_after", "", "", "time after which a disconnected node is marked down",
			func(c *Config) any { return &c.Server.LostAfter }},
		{"server.remove_down_after", "", "",
			"time after which a worker that is down is removed permanently; set it on all servers (default 0: never)",
			func(c *Config) any { return &c.Server.RemoveDownAfter }},
		{"server.eviction_hold", "", "",
			"how long to pause rescheduling when many nodes of a pool become unreachable at the same time",
			func(c *Config) any { return &c.Server.EvictionHold }},
		{"server.lease_only", "", "",
			"detect node failures by leases only, without gossip or probes; for simulated nodes (default false)",
			func(c *Config) any { return &c.Server.LeaseOnly }},
		{"server.webhook", "DROVER_WEBHOOK", "",
			"URL to notify when a problem in `drover health` appears or is resolved, unless one is stored",
			func(c *Config) any { return &c.Server.Webhook }},
		{"server.oidc_issuer", "", "",
			"URL of the API, as the issuer of workload identities; enables OIDC discovery; set it on all servers",
			func(c *Config) any { return &c.Server.OIDCIssuer }},
		{"server.snapshots.interval", "", "",
			"time between scheduled snapshots of the cluster's state; \"0s\" turns them off (default \"1h\")",
			func(c *Config) any { return &c.Server.Snapshots.Interval }},
		{"server.snapshots.retain", "", "", "number of scheduled snapshots to keep (default 24)",
			func(c *Config) any { return &c.Server.Snapshots.Retain }},
		{"server.snapshots.directory", "", "",
			"absolute path of the directory for scheduled snapshots (default: snapshots in data_dir)",
			func(c *Config) any { return &c.Server.Snapshots.Directory }},
		{"server.default_scheduler_config.scheduler_algorithm", "", "",
			"algorithm of a new cluster: spread (if unset) or binpack; change it with " +
				"`drover operator scheduler set-config`",
			func(c *Config) any { return &c.Server.Algorithm }},
		{"server.default_scheduler_config.memory_oversubscription_enabled", "", "",
			"allow tasks to use up to memory_max in a new cluster",
			func(c *Config) any { return &c.Server.Oversubscribe }},
		{"server.default_scheduler_config.reject_job_registration", "", "",
			"reject new and updated jobs in a new cluster",
			func(c *Config) any { return &c.Server.RejectJobs }},
		{"server.default_scheduler_config.preemption_config.system_scheduler_enabled", "", "",
			"enable preemption for system jobs in a new cluster (default true)",
			func(c *Config) any { return &c.Server.Preemption.SystemSchedulerEnabled }},
		{"server.default_scheduler_config.preemption_config.sysbatch_scheduler_enabled", "", "",
			"enable preemption for sysbatch jobs in a new cluster",
			func(c *Config) any { return &c.Server.Preemption.SysBatchSchedulerEnabled }},
		{"server.default_scheduler_config.preemption_config.batch_scheduler_enabled", "", "",
			"enable preemption for batch jobs in a new cluster",
			func(c *Config) any { return &c.Server.Preemption.BatchSchedulerEnabled }},
		{"server.default_scheduler_config.preemption_config.service_scheduler_enabled", "", "",
			"enable preemption for service jobs in a new cluster",
			func(c *Config) any { return &c.Server.Preemption.ServiceSchedulerEnabled }},
	}
}

func clientKeys() []Key {
	return []Key{
		{"client.enabled", "DROVER_CLIENT", "client", "run as a client (worker), which runs tasks",
			func(c *Config) any { return &c.Client.Enabled }},
		{"client.servers", "DROVER_SERVERS", "servers", "addresses of servers to register with",
			func(c *Config) any { return &c.Client.Servers }},
		{"client.node_class", "DROVER_NODE_CLASS", "node-class", "class of this node",
			func(c *Config) any { return &c.Client.NodeClass }},
		{"client.node_pool", "DROVER_NODE_POOL", "node-pool", "node pool of this node",
			func(c *Config) any { return &c.Client.NodePool }},
		{"client.meta", "", "meta", "node metadata as key=value, for use in constraints", func(c *Config) any {
			return &c.Client.Meta
		}},
		{"client.reserved.cpu", "", "", "CPU not offered to tasks, in MHz or with a unit",
			func(c *Config) any { return (*mhz)(&c.Client.Reserved.CPU) }},
		{"client.reserved.cores", "", "", "cores not offered to tasks, such as \"0-1,4\"",
			func(c *Config) any { return &c.Client.Reserved.Cores }},
		{"client.reserved.memory", "", "", "memory not offered to tasks, in MiB or with a unit",
			func(c *Config) any { return (*mib)(&c.Client.Reserved.MemoryMB) }},
		{"client.reserved.disk", "", "", "disk space not offered to tasks, in MiB or with a unit",
			func(c *Config) any { return (*mib)(&c.Client.Reserved.DiskMB) }},
		{"client.reserved.reserved_ports", "", "", "ports not offered to tasks, such as \"22,8000-8010\"",
			func(c *Config) any { return &c.Client.Reserved.Ports }},
		{"client.min_dynamic_port", "", "", "lowest port for dynamic port assignment",
			func(c *Config) any { return &c.Client.MinDynamicPort }},
		{"client.max_dynamic_port", "", "", "highest port for dynamic port assignment",
			func(c *Config) any { return &c.Client.MaxDynamicPort }},
		{"client.detect_devices", "", "", "offer detected devices such as GPUs, in addition to those in device blocks",
			func(c *Config) any { return &c.Client.DetectDevices }},
		{"client.max_kill_timeout", "", "", "upper limit for kill_timeout; none by default",
			func(c *Config) any { return &c.Client.MaxKillTimeout }},
		{"client.disable_remote_exec", "", "", "refuse `drover exec` and actions in this node's tasks (default false)",
			func(c *Config) any { return &c.Client.DisableRemoteExec }},
		{"client.gc_interval", "", "", "time between garbage collections",
			func(c *Config) any { return &c.Client.GCInterval }},
		{"client.gc_disk_usage_threshold", "", "",
			"disk usage in percent above which finished allocations and unused images are deleted; 0 disables this",
			func(c *Config) any { return &c.Client.GCDiskPercent }},
		{"client.gc_max_allocs", "", "", "number of stopped allocations whose directories are kept",
			func(c *Config) any { return &c.Client.GCMaxAllocs }},
		{"client.storage_pool.path", "", "",
			"existing directory in which to keep pool volumes, instead of the data directory",
			func(c *Config) any { return &c.Client.StoragePool.Path }},
		{"client.storage_pool.size", "", "",
			"disk space that the storage pool may use, in MiB or with a unit; 0 derives it from the free space",
			func(c *Config) any { return (*mib)(&c.Client.StoragePool.SizeMB) }},
		{"client.storage_pool.replication_rate", "", "",
			"data that the node may send to replicas per second, in MiB or with a unit; 0 removes the limit",
			func(c *Config) any { return (*mib)(&c.Client.StoragePool.ReplicationRate) }},
	}
}

func driverKeys() []Key {
	return []Key{
		{"drivers.enabled", "DROVER_DRIVERS", "drivers", "task drivers to enable (default: all that work on this node)",
			func(c *Config) any { return &c.Drivers.Enabled }},
		{"drivers.containerd.address", "DROVER_CONTAINERD_ADDRESS", "containerd-address",
			"path of the containerd socket",
			func(c *Config) any { return &c.Drivers.ContainerdAddress }},
		{"drivers.containerd.runc", "", "", "path of the runc binary", func(c *Config) any {
			return &c.Drivers.RuncPath
		}},
		{"drivers.containerd.plain_http", "", "", "registries to connect to without TLS",
			func(c *Config) any { return &c.Drivers.PlainHTTP }},
		{"drivers.exec.isolation", "", "", "isolation of exec tasks: namespaces or none",
			func(c *Config) any { return &c.Drivers.ExecIsolation }},
		{"drivers.exec.disable_raw_exec", "", "", "refuse raw_exec tasks (default false)",
			func(c *Config) any { return &c.Drivers.DisableRawExec }},
		{"drivers.exec.default_user", "", "", "user of exec tasks that name none (default: the agent's user)",
			func(c *Config) any { return &c.Drivers.ExecUser }},
		{"drivers.exec.denied_users", "", "", "names or IDs of users that exec tasks may not run as",
			func(c *Config) any { return &c.Drivers.ExecDeniedUsers }},
	}
}
