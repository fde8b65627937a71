package config

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// Config is what an agent is told. Its names in files, in the environment and as flags, with their meanings, are the
// table of Keys. Load fills it; Validate checks it. It is passed by value and not changed once an agent is open.
type Config struct {
	Name       string // of the node, in lists and in ${node.unique.name}; default the host name
	Datacenter string
	Region     string
	DataDir    string // absolute; "" only with Dev, until MakeDataDir has made one
	BindAddr   string // IP to listen on where Addresses says nothing else
	LogLevel   string // trace, debug, info, warn, error
	LogJSON    bool
	Dev        bool // one agent that is everything, on the loopback interface, with short raft time-outs
	Insecure   bool // traffic in the clear on an address that others can reach is accepted
	Secure     bool // agents know each other, and encrypt what they say; the agent finds out by itself

	// by which the agent becomes a member of a secure cluster when it has no keys yet, and a file with it
	JoinToken, JoinTokenFile string

	LeaveOnInterrupt bool // SIGINT makes the agent leave the cluster, instead of only ending
	LeaveOnTerminate bool // the same for SIGTERM

	Addresses Addrs // IPs to listen on; "" means BindAddr
	Advertise Addrs // IPs or names, with or without port, that others reach this agent at; "" means where it listens
	Ports     Ports
	NomadAddr string // IP:port, or :port, to answer Nomad's clients at; "" means not at all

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

	block  string            // name of the block that is being read
	origin map[string]string // by key: where it was set, for error messages
}

// Addrs are one string for each of the three listeners.
type Addrs struct {
	HTTP string // the API
	RPC  string // raft and all that agents say to each other
	Serf string // gossip, TCP and UDP
}

// Ports are the ports of the three listeners. 0, with Dev only, takes a free one.
type Ports struct {
	HTTP, RPC, Serf int
}

// Server is the server block.
type Server struct {
	Enabled         bool
	BootstrapExpect int    // servers that found a cluster together; 0: join one that exists
	Encrypt         string // key of the gossip, base64 of 16, 24 or 32 bytes; "" means in the clear
	RetryJoin       []string
	RetryInterval   time.Duration
	RetryMax        int // attempts to join before the agent gives up; 0 means for ever
	RaftTimeout     time.Duration
	LostAfter       time.Duration // a node that is disconnected for so long is down
	EvictionHold    time.Duration // how long no work is moved when much of a pool falls silent at once
	LeaseOnly       bool          // simulations: see Keys and watchkeeper.byLease
	Algorithm       string        // "binpack" or "spread"; this and the next: until an operator sets them
	Oversubscribe   bool          // grants tasks their memory_max
	RejectJobs      bool          // refuses new and changed jobs
	Preemption      state.PreemptionConfig
	Snapshots       Snapshots
	Webhook         string // URL that is told of problems; "" means nobody
}

// Snapshots is the snapshots block: what a server saves by itself.
type Snapshots struct {
	Interval  time.Duration // 0 means never
	Retain    int           // files that are kept
	Directory string        // absolute; "" means snapshots in the data directory
}

// Client is the client block.
type Client struct {
	Enabled        bool
	Servers        []string // peer addresses of servers, beside those that gossip knows
	NodeClass      string
	NodePool       string
	Meta           map[string]string
	Reserved       Reserved
	MinDynamicPort int // first port that tasks get, inclusive
	MaxDynamicPort int // last, inclusive
	MaxKillTimeout time.Duration
	Devices        []Device
	HostVolumes    map[string]state.HostVolume // directories that jobs may mount
	HostNetworks   map[string]HostNetwork      // that ports may be opened on
	DetectDevices  bool                        // offer what is found on the machine too
	GCInterval     time.Duration               // between looks at what nobody needs any more
	GCDiskPercent  int                         // of the disk's use, above which unused images go at once; 0 means never
	GCMaxAllocs    int                         // directories of ended allocations that are kept
}

// HostNetwork is a host_network block: it names an address of the machine by its network, its interface or both.
type HostNetwork struct {
	CIDR      string
	Interface string
}

// Reserved is what the machine keeps from its tasks.
type Reserved struct {
	CPU      int    // MHz
	Cores    string // such as "0-1": no task runs on these
	MemoryMB int    // MiB
	DiskMB   int    // MiB
	Ports    []int
}

// Drivers is the drivers block.
type Drivers struct {
	Enabled           []string // empty means all that work on this machine
	ContainerdAddress string   // socket of the daemon; "" means the host's where one answers, else our own
	RuncPath          string   // "" means runc in the daemon's PATH
	PlainHTTP         []string // registry hosts spoken to without TLS, besides those on loopback
	ExecIsolation     string   // "namespaces", "none" or "", the best that works
	Containers        Containers
}

// Transports of a Network.
const (
	TransportOverlay = "overlay"
	TransportRouted  = "routed"
)

// Network is the network block: the addresses that allocations and services have.
type Network struct {
	Range     string // of a cluster that has none yet; "" means one that this node does not use otherwise
	Transport string // TransportOverlay, or TransportRouted where the network knows the way to pods by itself
}

// Telemetry is the telemetry block.
type Telemetry struct {
	PrometheusMetrics bool // serve /v1/metrics?format=prometheus
}

// TLS is the tls block: a certificate of one's own to answer users with, instead of the cluster's.
type TLS struct {
	CertFile, KeyFile string // PEM; read anew for each connection
}

// ACL is the acl block.
type ACL struct {
	Enabled bool // refused in an open cluster; secure ones always have access control
}

// Default returns the settings of an agent of a cluster of machines. It is neither server nor client, and has no data
// directory.
func Default() Config {
	return Config{
		Datacenter: "dc1",
		Region:     "global",
		BindAddr:   "0.0.0.0",
		LogLevel:   "info",
		Ports:      Ports{HTTP: 4646, RPC: 4647, Serf: 4648},
		Server: Server{
			RetryInterval: 30 * time.Second, RaftTimeout: 1500 * time.Millisecond, LostAfter: 5 * time.Minute,
			EvictionHold: 15 * time.Minute, Algorithm: "binpack", Preemption: state.DefaultPreemption(),
			Snapshots: Snapshots{Retain: 24},
		},
		Client: Client{
			NodePool: "default", MinDynamicPort: 20000, MaxDynamicPort: 32000, MaxKillTimeout: 30 * time.Second,
			DetectDevices: true,
			GCInterval:    time.Minute, GCDiskPercent: 80, GCMaxAllocs: 50,
		},
		Drivers:   Drivers{Containers: defaultContainers()},
		Telemetry: Telemetry{PrometheusMetrics: true},
		Network:   Network{Transport: TransportOverlay},
		Limits:    defaultLimits(),
		origin:    map[string]string{},
	}
}

// Dev returns the settings of a cluster of one agent that nobody else can reach. MakeDataDir gives it a data directory.
func Dev() Config {
	c := Default()
	c.Dev, c.BindAddr = true, "127.0.0.1"
	c.Server.Enabled = true
	c.Server.BootstrapExpect = 1
	c.Client.Enabled = true
	c.Server.RaftTimeout = 200 * time.Millisecond
	return c
}

// MakeDataDir gives a Dev agent without a data directory one that lasts until remove is called. With a data directory
// it does nothing.
func (c *Config) MakeDataDir() (remove func() error, err error) {
	if c.DataDir != "" || !c.Dev {
		return func() error { return nil }, nil
	}
	dir, err := os.MkdirTemp("", "drover-dev-")
	if err != nil {
		return nil, fmt.Errorf("make a data directory: %w", err)
	}
	c.DataDir = dir
	return func() error { return os.RemoveAll(dir) }, nil
}

// BackupDir is where scheduled snapshots are kept.
func (c Config) BackupDir() string {
	return cmp.Or(c.Server.Snapshots.Directory, filepath.Join(c.DataDir, "snapshots"))
}

// EncryptKey is the key of the gossip; nil means in the clear. Validate has checked it.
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
		return nil, fmt.Errorf("is not base64 (%w): make a key with `openssl rand -base64 32`", err)
	}
	if !slices.Contains([]int{16, 24, 32}, len(key)) {
		return nil, fmt.Errorf("holds %d bytes, want 16, 24 or 32: make a key with `openssl rand -base64 32`", len(key))
	}
	return key, nil
}
