package config

import (
	"strings"
)

// Key is one thing that an agent can be told.
type Key struct {
	Path    string // blocks and attribute in a file: "server.retry_join"
	Env     string // environment variable; "" means none
	Flag    string // of `drover agent`, without dashes; "" means none
	Meaning string // one line
	// field points to the value in a configuration; its type decides what is accepted.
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

// name is the last part of the path.
func (k Key) name() string { return k.Path[strings.LastIndexByte(k.Path, '.')+1:] }

// Keys is the table of everything that an agent can be told: names of files, environment and flags come from it.
func Keys() []Key {
	var keys []Key
	for _, part := range [][]Key{agentKeys(), networkKeys(), limitKeys(), serverKeys(), clientKeys(), driverKeys(),
		containerKeys()} {
		keys = append(keys, part...)
	}
	return keys
}

func agentKeys() []Key {
	return []Key{
		{"name", "DROVER_NODE_NAME", "node", "node name (default: host name)", func(c *Config) any { return &c.Name }},
		{"datacenter", "DROVER_DATACENTER", "dc", "datacenter of this node",
			func(c *Config) any { return &c.Datacenter }},
		{"region", "DROVER_REGION", "region", "region of the cluster", func(c *Config) any { return &c.Region }},
		{"data_dir", "DROVER_DATA_DIR", "data-dir", "directory for everything this agent stores, absolute",
			func(c *Config) any { return &c.DataDir }},
		{"log_level", "DROVER_LOG_LEVEL", "log-level", "trace, debug, info, warn or error",
			func(c *Config) any { return &c.LogLevel }},
		{"log_json", "DROVER_LOG_JSON", "log-json", "log in JSON", func(c *Config) any { return &c.LogJSON }},
		{"insecure", "DROVER_INSECURE", "insecure", "allow unencrypted traffic on addresses that other hosts can reach",
			func(c *Config) any { return &c.Insecure }},
		{"join_token", "", "", "token by which this agent joins or founds its cluster: see `drover invite --offline`",
			func(c *Config) any { return &c.JoinToken }},
		{"join_token_file", "", "", "file that holds it", func(c *Config) any { return &c.JoinTokenFile }},
		{"leave_on_interrupt", "", "",
			"on SIGINT leave the cluster, like `drover agent leave --force` (default false: just stop)",
			func(c *Config) any { return &c.LeaveOnInterrupt }},
		{"leave_on_terminate", "", "",
			"the same on SIGTERM, which service managers also send for a restart (default false)",
			func(c *Config) any { return &c.LeaveOnTerminate }},
		{"acl.enabled", "", "",
			"secure clusters ask users for tokens, whatever it says; open ones refuse true",
			func(c *Config) any { return &c.ACL.Enabled }},
		{"tls.cert_file", "", "", "certificate to answer users with, PEM (default: one that the cluster signs)",
			func(c *Config) any { return &c.TLS.CertFile }},
		{"tls.key_file", "", "", "its private key, PEM", func(c *Config) any { return &c.TLS.KeyFile }},
		{"ui.label", "", "", "what the web UI calls this cluster, such as \"production\"",
			func(c *Config) any { return &c.UI.Label }},
		{"ui.label.text", "", "", "the same as ui.label", func(c *Config) any { return &c.UI.Label }},
		{"ui.color", "", "", "color of the label: red, yellow, green, blue, purple or gray",
			func(c *Config) any { return &c.UI.Color }},
		{"telemetry.prometheus_metrics", "", "", "serve /v1/metrics?format=prometheus; JSON is always served",
			func(c *Config) any { return &c.Telemetry.PrometheusMetrics }},
	}
}

func networkKeys() []Key {
	return []Key{
		{"bind_addr", "DROVER_BIND_ADDR", "bind", "IP address to listen on",
			func(c *Config) any { return &c.BindAddr }},
		{"addresses.http", "", "", "IP address of the API, instead of bind_addr",
			func(c *Config) any { return &c.Addresses.HTTP }},
		{"addresses.rpc", "", "", "IP address for agent-to-agent traffic, instead of bind_addr",
			func(c *Config) any { return &c.Addresses.RPC }},
		{"addresses.serf", "", "", "IP address for gossip, instead of bind_addr",
			func(c *Config) any { return &c.Addresses.Serf }},
		{"advertise.http", "DROVER_ADVERTISE_HTTP", "", "address at which others reach the API",
			func(c *Config) any { return &c.Advertise.HTTP }},
		{"advertise.rpc", "DROVER_ADVERTISE_RPC", "", "address at which other agents reach this one",
			func(c *Config) any { return &c.Advertise.RPC }},
		{"advertise.serf", "DROVER_ADVERTISE_SERF", "", "address at which others reach this agent's gossip",
			func(c *Config) any { return &c.Advertise.Serf }},
		{"ports.http", "DROVER_HTTP_PORT", "http-port", "port of the API",
			func(c *Config) any { return &c.Ports.HTTP }},
		{"ports.rpc", "DROVER_RPC_PORT", "rpc-port", "port for agent-to-agent traffic",
			func(c *Config) any { return &c.Ports.RPC }},
		{"ports.serf", "DROVER_SERF_PORT", "serf-port", "port for gossip",
			func(c *Config) any { return &c.Ports.Serf }},
		{"ingress.address", "", "",
			"address that one live node at a time answers at, of all clients that name it",
			func(c *Config) any { return &c.Ingress.Address }},
		{"ingress.trusted_proxies", "", "",
			"addresses and networks of load balancers whose X-Forwarded headers and PROXY protocol say who a client is",
			func(c *Config) any { return &c.Ingress.TrustedProxies }},
		{"ingress.acme.email", "", "", "whom the authority that signs certificates may write to; for all servers",
			func(c *Config) any { return &c.Ingress.ACME.Email }},
		{"ingress.acme.directory", "", "", "URL of that authority (default: Let's Encrypt); for all servers",
			func(c *Config) any { return &c.Ingress.ACME.Directory }},
		{"ingress.acme.ca_file", "", "", "PEM by which a private authority's own HTTPS is believed; for all servers",
			func(c *Config) any { return &c.Ingress.ACME.CAFile }},
		{"network.range", "", "",
			"addresses of allocations and services, for a new cluster; IPv4, /8 to /15 (default: a free one)",
			func(c *Config) any { return &c.Network.Range }},
		{"network.transport", "", "",
			"overlay, or routed if the network between the nodes routes the addresses of allocations by itself",
			func(c *Config) any { return &c.Network.Transport }},
		{"nomad_addr", "DROVER_NOMAD_ADDR", "nomad-addr",
			"IP:PORT, or :PORT, at which to answer clients made for Nomad (default: none)",
			func(c *Config) any { return &c.NomadAddr }},
	}
}

func serverKeys() []Key {
	join := func(c *Config) any { return &c.Server.RetryJoin }
	interval := func(c *Config) any { return &c.Server.RetryInterval }
	attempts := func(c *Config) any { return &c.Server.RetryMax }
	return []Key{
		{"server.enabled", "DROVER_SERVER", "server", "run as a server: replicate the cluster's state",
			func(c *Config) any { return &c.Server.Enabled }},
		{"server.bootstrap_expect", "DROVER_BOOTSTRAP_EXPECT", "bootstrap-expect",
			"number of servers that form the cluster",
			func(c *Config) any { return &c.Server.BootstrapExpect }},
		{"server.encrypt", "DROVER_ENCRYPT", "encrypt", "gossip encryption key, 32 bytes in base64",
			func(c *Config) any { return &c.Server.Encrypt }},
		{"server.retry_join", "DROVER_RETRY_JOIN", "retry-join", "addresses of agents to join", join},
		{"server.retry_interval", "", "retry-interval", "time between attempts to join", interval},
		{"server.retry_max", "", "retry-max", "number of attempts to join, 0 for unlimited", attempts},
		{"server.server_join.retry_join", "", "", "the same as server.retry_join", join},
		{"server.server_join.retry_interval", "", "", "the same as server.retry_interval", interval},
		{"server.server_join.retry_max", "", "", "the same as server.retry_max", attempts},
		{"client.server_join.retry_join", "", "", "the same as server.retry_join", join},
		{"client.server_join.retry_interval", "", "", "the same as server.retry_interval", interval},
		{"client.server_join.retry_max", "", "", "the same as server.retry_max", attempts},
		{"server.raft_timeout", "", "", "time without a word from the leader after which servers elect another",
			func(c *Config) any { return &c.Server.RaftTimeout }},
		{"server.lost_after", "", "", "time after which a disconnected node counts as down",
			func(c *Config) any { return &c.Server.LostAfter }},
		{"server.eviction_hold", "", "", "how long to move nothing when many nodes of a pool fall silent at once",
			func(c *Config) any { return &c.Server.EvictionHold }},
		{"server.lease_only", "", "",
			"for simulated nodes only (default false): judge nodes by their leases alone, without gossip and probes",
			func(c *Config) any { return &c.Server.LeaseOnly }},
		{"server.webhook", "DROVER_WEBHOOK", "",
			"URL of a chat or pager to tell when a problem of `drover health` appears or is over; for all servers",
			func(c *Config) any { return &c.Server.Webhook }},
		{"server.snapshots.interval", "", "",
			"time between scheduled snapshots of the cluster's state, such as \"1h\" (default 0: none)",
			func(c *Config) any { return &c.Server.Snapshots.Interval }},
		{"server.snapshots.retain", "", "", "number of scheduled snapshots to keep (default 24)",
			func(c *Config) any { return &c.Server.Snapshots.Retain }},
		{"server.snapshots.directory", "", "",
			"directory for scheduled snapshots, absolute (default: snapshots in data_dir)",
			func(c *Config) any { return &c.Server.Snapshots.Directory }},
		{"server.default_scheduler_config.scheduler_algorithm", "", "",
			"binpack or spread, for a new cluster; change it later with `drover operator scheduler set-config`",
			func(c *Config) any { return &c.Server.Algorithm }},
		{"server.default_scheduler_config.memory_oversubscription_enabled", "", "",
			"let tasks use up to memory_max, for a new cluster",
			func(c *Config) any { return &c.Server.Oversubscribe }},
		{"server.default_scheduler_config.reject_job_registration", "", "",
			"refuse new and changed jobs, for a new cluster",
			func(c *Config) any { return &c.Server.RejectJobs }},
		{"server.default_scheduler_config.preemption_config.system_scheduler_enabled", "", "",
			"let system jobs preempt, for a new cluster (default true)",
			func(c *Config) any { return &c.Server.Preemption.SystemSchedulerEnabled }},
		{"server.default_scheduler_config.preemption_config.sysbatch_scheduler_enabled", "", "",
			"let sysbatch jobs preempt, for a new cluster",
			func(c *Config) any { return &c.Server.Preemption.SysBatchSchedulerEnabled }},
		{"server.default_scheduler_config.preemption_config.batch_scheduler_enabled", "", "",
			"let batch jobs preempt, for a new cluster",
			func(c *Config) any { return &c.Server.Preemption.BatchSchedulerEnabled }},
		{"server.default_scheduler_config.preemption_config.service_scheduler_enabled", "", "",
			"let service jobs preempt, for a new cluster",
			func(c *Config) any { return &c.Server.Preemption.ServiceSchedulerEnabled }},
	}
}

func clientKeys() []Key {
	return []Key{
		{"client.enabled", "DROVER_CLIENT", "client", "run as a client: run tasks",
			func(c *Config) any { return &c.Client.Enabled }},
		{"client.servers", "DROVER_SERVERS", "servers", "addresses of servers",
			func(c *Config) any { return &c.Client.Servers }},
		{"client.node_class", "DROVER_NODE_CLASS", "node-class", "class of this node",
			func(c *Config) any { return &c.Client.NodeClass }},
		{"client.node_pool", "DROVER_NODE_POOL", "node-pool", "node pool of this node",
			func(c *Config) any { return &c.Client.NodePool }},
		{"client.meta", "", "meta", "key=value, for constraints", func(c *Config) any { return &c.Client.Meta }},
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
		{"client.min_dynamic_port", "", "", "first dynamic port",
			func(c *Config) any { return &c.Client.MinDynamicPort }},
		{"client.max_dynamic_port", "", "", "last dynamic port",
			func(c *Config) any { return &c.Client.MaxDynamicPort }},
		{"client.detect_devices", "", "", "offer detected devices such as GPUs, besides those of device blocks",
			func(c *Config) any { return &c.Client.DetectDevices }},
		{"client.max_kill_timeout", "", "", "upper limit for kill_timeout",
			func(c *Config) any { return &c.Client.MaxKillTimeout }},
		{"client.gc_interval", "", "", "time between garbage collections",
			func(c *Config) any { return &c.Client.GCInterval }},
		{"client.gc_disk_usage_threshold", "", "",
			"disk usage in percent above which unused images are removed at once, 0 for never",
			func(c *Config) any { return &c.Client.GCDiskPercent }},
		{"client.gc_max_allocs", "", "", "number of ended allocations whose directories are kept",
			func(c *Config) any { return &c.Client.GCMaxAllocs }},
	}
}

func driverKeys() []Key {
	return []Key{
		{"drivers.enabled", "DROVER_DRIVERS", "drivers", "task drivers to use (default: all that work on this node)",
			func(c *Config) any { return &c.Drivers.Enabled }},
		{"drivers.containerd.address", "DROVER_CONTAINERD_ADDRESS", "containerd-address",
			"socket of the containerd to use",
			func(c *Config) any { return &c.Drivers.ContainerdAddress }},
		{"drivers.containerd.runc", "", "", "path of runc", func(c *Config) any { return &c.Drivers.RuncPath }},
		{"drivers.containerd.plain_http", "", "", "registries to use without TLS",
			func(c *Config) any { return &c.Drivers.PlainHTTP }},
		{"drivers.exec.isolation", "", "", "namespaces or none",
			func(c *Config) any { return &c.Drivers.ExecIsolation }},
	}
}
