package config

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// Config is an agent's configuration. Keys lists the file key, environment variable and flag of each setting. Load
// builds a Config and Validate checks it. It is passed by value and is not modified after the agent has opened.
type Config struct {
	Name       string // node name, also ${node.unique.name}; defaults to the host name
	Datacenter string
	Region     string
	DataDir    string // absolute; may be empty with Dev until MakeDataDir is called
	BindAddr   string // IP address to listen on, unless Addresses overrides it
	LogLevel   string // trace, debug, info, warn, error
	LogJSON    bool
	Dev        bool // single-node cluster on loopback, with short Raft timeouts
	Insecure   bool // allows unencrypted traffic on addresses that other hosts can reach
	Secure     bool // agents use mutual TLS; detected by the agent, not configured

	// JoinToken lets an agent that has no keys yet join a secure cluster. JoinTokenFile is a file that contains it.
	JoinToken, JoinTokenFile string

	LeaveOnInterrupt bool // leave the cluster on SIGINT instead of only exiting
	LeaveOnTerminate bool // leave the cluster on SIGTERM instead of only exiting

	Site, PublicAddress string // "" keeps the value of the previous start; see Location

	RemoteUpgrade string // "allow", "refuse" or ""; see RefusesUpgrades

	Addresses Addrs // IP addresses to listen on; "" means BindAddr
	Advertise Addrs // IP address or host name with optional port; "" means the bind address
	Ports     Ports
	NomadAddr string // IP:port or :port of the Nomad-compatible API; "" disables it

	Server    Server
	Client    Client
	Drivers   Drivers
	Telemetry Telemetry
	Network   Network
	Ingress   Ingress
	Limits    Limits
	ACL       ACL
	UI        UI
	TLS       TLS

	ConsulCatalog ConsulCatalog

	block  string            // label of the registry block being decoded
	origin map[string]string // where each key was set, for error messages
}

// Addrs holds an address for each of the three listeners.
type Addrs struct {
	HTTP string // HTTP API
	RPC  string // Raft and other agent-to-agent requests
	Serf string // gossip, TCP and UDP
}

// Ports holds the ports of the three listeners. Port 0 selects a free port and is allowed only with Dev.
type Ports struct {
	HTTP, RPC, Serf int
}

// Server is the server block.
type Server struct {
	Enabled         bool
	BootstrapExpect int    // number of servers that bootstrap the cluster; 0 joins an existing one
	Encrypt         string // gossip key: 16, 24 or 32 bytes in base64; "" disables encryption
	RetryJoin       []string
	RetryInterval   time.Duration
	RetryMax        int // maximum number of join attempts; 0 means unlimited
	RaftTimeout     time.Duration
	LostAfter       time.Duration // how long a node may be disconnected before it is marked down
	EvictionHold    time.Duration // pause in rescheduling when much of a pool becomes unreachable
	LeaseOnly       bool          // for simulations; see Keys and liveness.byLease
	Algorithm       string        // initial scheduler algorithm: "binpack", "spread" or "" for the default
	Oversubscribe   bool          // initially allow tasks to use memory_max
	RejectJobs      bool          // initially reject new and updated jobs
	Preemption      state.PreemptionConfig
	Snapshots       Snapshots
	Webhook         string // URL that receives health alerts; "" disables them
	OIDCIssuer      string // the iss claim of workload identities; "" omits it and disables discovery

	RemoveDownAfter time.Duration // how long a worker may be down before it is removed; 0 means forever
}

// Snapshots is the snapshots block, which configures scheduled snapshots.
type Snapshots struct {
	Interval  time.Duration // 0 disables scheduled snapshots
	Retain    int           // number of snapshots to keep
	Directory string        // absolute; "" means "snapshots" in the data directory
}

// Client is the client block.
type Client struct {
	Enabled        bool
	Servers        []string // peer addresses of servers, in addition to those found by gossip
	NodeClass      string
	NodePool       string
	Meta           map[string]string
	Reserved       Reserved
	MinDynamicPort int           // inclusive
	MaxDynamicPort int           // inclusive
	MaxKillTimeout time.Duration // 0 for no limit
	Devices        []Device
	HostVolumes    map[string]state.HostVolume // directories that jobs may mount
	HostNetworks   map[string]HostNetwork      // networks on which ports may be published
	DetectDevices  bool                        // also offer automatically detected devices
	GCInterval     time.Duration               // time between garbage collections
	GCDiskPercent  int                         // disk usage above which unused images are removed; 0 disables this
	GCMaxAllocs    int                         // number of stopped allocations whose directories are kept
	StoragePool    StoragePool

	DisableRemoteExec bool // refuse `drover exec` and actions
}

// StoragePool is the storage_pool block, which configures where a node keeps its pool volumes.
type StoragePool struct {
	Path            string // "" for the data directory
	SizeMB          int    // 0 derives the size from the free space
	ReplicationRate int    // MiB per second; 0 for no limit
}

// ClientDisabled reports whether client.enabled is set to false, as opposed to being omitted.
func (c Config) ClientDisabled() bool { return !c.Client.Enabled && c.origin["client.enabled"] != "" }

// ServerDisabled reports whether server.enabled is set to false, as opposed to being omitted.
func (c Config) ServerDisabled() bool { return !c.Server.Enabled && c.origin["server.enabled"] != "" }

// StoragePoolDir returns the directory of the node's storage pool.
func (c Config) StoragePoolDir() string {
	return filepath.Join(cmp.Or(c.Client.StoragePool.Path, c.DataDir), "pool")
}

// HostNetwork is a host_network block. It selects one of the node's addresses by CIDR range, interface or both.
type HostNetwork struct {
	CIDR      string
	Interface string
}

// Reserved lists the resources that are not offered to tasks.
type Reserved struct {
	CPU      int    // MHz
	Cores    string // such as "0-1": no task runs on these
	MemoryMB int    // MiB
	DiskMB   int    // MiB
	Ports    []int
}

// Drivers is the drivers block.
type Drivers struct {
	Enabled           []string // empty means all drivers that work on this node
	ContainerdAddress string   // socket; "" means the system's containerd if running, else the embedded one
	RuncPath          string   // "" means runc in the daemon's PATH
	PlainHTTP         []string // registries to contact without TLS, in addition to those on loopback
	ExecIsolation     string   // "namespaces", "none", or "" for the strongest available
	Containers        Containers

	DisableRawExec  bool
	ExecUser        string   // for exec tasks that name none; "" means the agent's
	ExecDeniedUsers []string // names or IDs
}

// Values of Network.Transport.
const (
	TransportOverlay = "overlay"
	TransportRouted  = "routed"
)

// Network is the network block, which configures the pod network.
type Network struct {
	Range     string // address range of a new cluster; "" selects one that this node does not use
	Transport string // TransportOverlay, or TransportRouted if the underlying network routes pod addresses

	AllowOverlap bool // join even if a route of this machine overlaps the range
}

// Telemetry is the telemetry block.
type Telemetry struct {
	PrometheusMetrics bool // serve /v1/metrics?format=prometheus
	NomadMetrics      bool // also serve metrics under Nomad's names
}

// TLS is the tls block. It sets a certificate that the HTTP API presents to users instead of the cluster's own.
type TLS struct {
	CertFile, KeyFile string // PEM; read again for each connection
}

// ACL is the acl block.
type ACL struct {
	Enabled bool // rejected in an open cluster; a secure cluster always has ACLs
}

// Default returns the default configuration for a multi-node cluster. It enables neither the server nor the client and
// has no data directory.
func Default() Config {
	return Config{
		Datacenter: "dc1",
		Region:     "global",
		BindAddr:   "0.0.0.0",
		LogLevel:   "info",
		Ports:      Ports{HTTP: state.DefaultHTTPPort, RPC: state.DefaultRPCPort, Serf: state.DefaultSerfPort},
		Server: Server{
			RetryInterval: 30 * time.Second, RaftTimeout: 1500 * time.Millisecond, LostAfter: 5 * time.Minute,
			EvictionHold: 15 * time.Minute, Preemption: state.DefaultPreemption(),
			Snapshots: Snapshots{Interval: time.Hour, Retain: 24},
		},
		Client: Client{
			NodePool: "default", MinDynamicPort: 20000, MaxDynamicPort: 32000,
			DetectDevices: true,
			GCInterval:    time.Minute, GCDiskPercent: 80, GCMaxAllocs: 50,
			StoragePool: StoragePool{ReplicationRate: 100},
		},
		Drivers:   Drivers{Containers: defaultContainers()},
		Telemetry: Telemetry{PrometheusMetrics: true},
		Network:   Network{Transport: TransportOverlay},
		Limits:    defaultLimits(),
		origin:    map[string]string{},

		ConsulCatalog: ConsulCatalog{Enabled: true, HTTPPort: 8500, DNSPort: 8600},
	}
}

// Dev returns the configuration of a single-node cluster that listens only on loopback. Call MakeDataDir to give it a
// data directory.
func Dev() Config {
	c := Default()
	c.Dev, c.BindAddr = true, "127.0.0.1"
	c.Server.Enabled = true
	c.Server.BootstrapExpect = 1
	c.Client.Enabled = true
	c.Server.RaftTimeout = 200 * time.Millisecond
	return c
}

// BackupDir returns the directory for scheduled snapshots.
func (c Config) BackupDir() string {
	return cmp.Or(c.Server.Snapshots.Directory, filepath.Join(c.DataDir, "snapshots"))
}

// EncryptKey returns the gossip encryption key, or nil if gossip is unencrypted. The configuration must have passed
// Validate.
func (c Config) EncryptKey() []byte {
	key, err := decodeKey(c.Server.Encrypt)
	if err != nil {
		return nil
	}
	return key
}

func decodeKey(text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	key, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("is not base64 (%w); generate a key with `openssl rand -base64 32`", err)
	}
	if !slices.Contains([]int{16, 24, 32}, len(key)) {
		return nil,
			fmt.Errorf("is %d bytes long but must be 16, 24 or 32; generate a key with `openssl rand -base64 32`",
				len(key))
	}
	return key, nil
}
