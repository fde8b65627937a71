package soak

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/state"
)

// Cluster is a running cluster under test. Nodes are numbered from 0. The model tracks the state of each node and never
// makes an invalid call, such as killing an agent twice. The methods that change no machine are called
// concurrently.
type Cluster interface {
	// Nodes returns the names of the nodes.
	Nodes() []string
	// API returns a client with full permissions for a node's agent.
	API(node int) *api.Client
	// Driver returns the driver and the config block of a task that runs the workload, in a container or as a native
	// process.
	Driver(container bool) string
	// Workload returns the image and the command of the workload, for the drivers docker and exec.
	Workload() (image, command string)
	// CSIPlugin returns the driver, config and env of a task that runs the test plugin, and the plugin's storage.
	CSIPlugin() (task string, storage *csiplugin.Storage)
	// RestartJob is the equivalent of `drover job restart`.
	RestartJob(ctx context.Context, node int, namespace, id string) error
	// Health is the equivalent of `drover health`. It returns the problems.
	Health(ctx context.Context, node int) ([]state.Problem, error)

	// Processes returns the workload's processes on all machines, without querying an agent.
	Processes() []Process
	// Backends returns the IDs of the allocations to which a node routes a service's traffic, for each path that the
	// node has, such as "DNS" or "ingress". expected is the number of backends to look for on a path that picks one per
	// request.
	Backends(ctx context.Context, node int, s Service, expected int) (map[string][]string, error)
	// IP returns the address of a node.
	IP(node int) string
	// Resolve returns the addresses that a node's DNS server has for a fully qualified name.
	Resolve(ctx context.Context, node int, name string) ([]string, error)
	// FromNode returns a transport that connects from a node to the address of a node, an allocation or a service.
	FromNode(node int, addr string) http.RoundTripper
	// Ingress returns a transport that sends requests to port 80 of a node from outside the cluster.
	Ingress(node int) http.RoundTripper
	// Catalog returns a transport that sends requests from a node to its agent's Consul-compatible catalog.
	Catalog(node int) http.RoundTripper
	// Resources returns the resources on a machine that belong to allocations.
	Resources(node int) ([]Resource, error)
	// Exited returns an error if an agent has exited unexpectedly.
	Exited(node int) error

	KillAgent(ctx context.Context, node int) error
	StartAgent(node int) error
	// Freeze stops or resumes an agent, as SIGSTOP and SIGCONT do.
	Freeze(node int, frozen bool) error
	// StopTasks is the equivalent of `drover agent shutdown` on a machine whose agent is running. It is followed by
	// PowerOff.
	StopTasks(ctx context.Context, node int) error
	PowerOff(node int) error
	// PowerOn boots a machine and starts its agent.
	PowerOn(node int) error
	// Reinstall boots a powered-off machine with an empty disk, and joins it with a new invitation that specifies no
	// role.
	Reinstall(ctx context.Context, node int) error
	// Cut blocks or restores all traffic between two running machines. It is idempotent.
	Cut(a, b int, cut bool) error
	// BlockPorts drops the packets for the given ports that a machine receives from, or sends to, the other machines.
	BlockPorts(node int, d Direction, ports []int) (unblock func() error, err error)
	// BreakDisk breaks the disk of a machine's data directory. repair is nil if that takes a reboot.
	BreakDisk(node int, how DiskFault) (repair func() error, err error)
	// Readdress gives a machine a new IP address. Without a Kernel, the machine must be off. No other method is called
	// meanwhile.
	Readdress(node int) error
}

// Direction is the direction of a packet, as seen from a machine.
type Direction int

// Directions.
const (
	Inbound Direction = iota
	Outbound
)

// DiskFault is a way in which a disk fails.
type DiskFault int

// Disk faults.
const (
	DiskReadOnly DiskFault = iota
	DiskFull
	DiskHanging // only with a Kernel
)

// Kernel is implemented by a Cluster whose machines have a kernel. Without it the job mix uses the host network, and
// the faults and rules that need these methods are skipped.
type Kernel interface {
	// KillDaemon kills "containerd" or "edge" on a machine. The agent must restart it. KillDaemon returns ErrNotRunning
	// if the process does not exist, as may be the case right after another fault.
	KillDaemon(node int, name string) error
	// KillShims kills the shims of all containers on a machine. It returns ErrNotRunning if there are none.
	KillShims(node int) error
	// FlushFirewall deletes a machine's nftables rules.
	FlushFirewall(node int) error
	// LoadFirewall replaces them with rules that refuse the pod network's traffic by default.
	LoadFirewall(node int) error
	// DamageNetwork removes a random part of the links, routes, addresses and sysctls that the agent has configured.
	DamageNetwork(node int, r *rand.Rand) error
	// LosePackets drops a part of the packets between a machine and the others, in both directions.
	LosePackets(node, percent int) (restore func() error, err error)
	// Responders returns the IDs of the allocations that respond to requests for a host on a port of a node's ingress.
	// expected is the number of allocations to look for.
	Responders(ctx context.Context, node, port int, host string, expected int) ([]string, error)
	// FromOutside returns a transport that connects to a port of a node from outside the cluster.
	FromOutside(node, port int) http.RoundTripper
	// FromTask returns a transport that connects to an address from the network of a process.
	FromTask(p Process, addr string) http.RoundTripper
	// RunAction is the equivalent of `drover job action` in the default namespace. It returns the output.
	RunAction(ctx context.Context, node int, job, action string) (string, error)
	// PodPackets returns the number of pod network packets sent between machines since the start.
	PodPackets() (encrypted, plaintext int, err error)
	// Usage returns a node's resource counts by name, such as "goroutines".
	Usage(ctx context.Context, node int) (map[string]int, error)
	// Upgrade runs `drover upgrade` with a new binary, and then finalizes the upgrade or rolls it back. It returns an
	// error unless every agent then runs the expected binary.
	Upgrade(ctx context.Context, node int, rollBack bool) error
	// ImportLinkedImage imports an image of the workload in which /alloc is a symbolic link into /local.
	ImportLinkedImage(ctx context.Context, name string) error
	// ImportVolumeImage imports an image of the workload that declares a VOLUME.
	ImportVolumeImage(ctx context.Context, name, volume string) error
	// Path translates an absolute path of a machine to one of this program. Each machine has its own /run.
	Path(node int, name string) string
	// FreeBytes returns the free space in a machine's data directory. It fails unless the test created that disk.
	FreeBytes(node int) (int64, error)
	// BackupLocation returns a location for off-site backups that no fault affects.
	BackupLocation() string
	// Restore boots a powered-off machine with an empty disk, and runs `drover up --restore --lost-nodes` on it.
	Restore(node int, backupID, recoveryCode string) error
}

// ErrNotRunning is returned by Kernel.KillDaemon.
var ErrNotRunning = errors.New("the daemon is not running")

// Process is a running process of the workload.
type Process struct {
	Node      int
	ID        string // unique for this run of the task
	Env       map[string]string
	Transport http.RoundTripper // connects to the process, even on a partitioned machine

	IP   func() string            // returns its own address, that of its node, or "" if it has no network
	Path func(name string) string // translates an absolute path of the task to one of this program
}

func (p Process) node() int       { return p.Node }
func (p Process) allocID() string { return p.Env["NOMAD_ALLOC_ID"] }
func (p Process) task() string    { return p.Env["NOMAD_TASK_NAME"] }

// Service is a service of a job.
type Service struct {
	Namespace, Name string
	Host            string // host of the ingress route; "" if there is none
}

// ServicePort is the port of every service, and of its allocations in a bridge network.
const ServicePort = 8080

// Resource is an object on a machine, such as a mount or a link, that belongs to an allocation.
type Resource struct {
	Name    string // for messages: "mount /run/…"
	AllocID string // "" if it has no owner
	UntilGC bool   // may remain after the allocation stops, until it is garbage-collected
}
