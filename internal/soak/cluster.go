package soak

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"

	"github.com/drover-io/drover/api"
)

// Cluster is a running cluster under test. Nodes are numbered from 0. The model tracks the state of each node and makes
// no call that does not fit it, such as killing an agent twice. API, Processes, RestartJob and Health are called
// concurrently with the other methods.
type Cluster interface {
	// Nodes returns the names of the nodes.
	Nodes() []string
	// API returns a client of a node's agent that is allowed to do everything.
	API(node int) *api.Client
	// Driver returns the driver and the config block of a task that runs the workload, in a container or as a native
	// process.
	Driver(container bool) string
	// RestartJob does what `drover job restart` does.
	RestartJob(ctx context.Context, node int, namespace, id string) error
	// Health does what `drover health` does. It returns the problems, or "" if there is none.
	Health(ctx context.Context, node int) (string, error)

	// Processes returns the workload's processes on all machines, without asking an agent.
	Processes() []Process
	// Backends returns the IDs of the allocations to which a node sends a service's traffic, for each path that it has:
	// "DNS", "ingress". expected says how many to look for on a path that picks one for each request.
	Backends(ctx context.Context, node int, s Service, expected int) (map[string][]string, error)
	// Resources returns what exists on a machine on behalf of allocations.
	Resources(node int) ([]Resource, error)
	// Exited returns an error if an agent has exited unexpectedly.
	Exited(node int) error

	KillAgent(ctx context.Context, node int) error
	StartAgent(node int) error
	// Freeze stops or resumes an agent, as SIGSTOP and SIGCONT do.
	Freeze(node int, frozen bool) error
	// StopTasks does what `drover agent shutdown` does on a machine whose agent is running. PowerOff follows.
	StopTasks(ctx context.Context, node int) error
	PowerOff(node int) error
	// PowerOn boots a machine and starts its agent.
	PowerOn(node int) error
	// Reinstall boots a machine that is off with an empty disk, and joins it by a new plain invitation.
	Reinstall(ctx context.Context, node int) error
	// Cut drops or delivers all packets between two machines that are on. Cutting or healing twice does nothing.
	Cut(a, b int, cut bool) error
}

// Kernel is implemented by a Cluster whose machines have a kernel. Without it jobs use the host network, and the faults
// that need these methods are skipped.
type Kernel interface {
	// KillDaemon kills "containerd" or "edge" on a machine. The agent must start it again. It returns
	// ErrNotRunning if there is no such process, as may be the case right after another fault.
	KillDaemon(node int, name string) error
	// FlushFirewall deletes a machine's nftables rules.
	FlushFirewall(node int) error
	// DamageNetwork removes a random part of the links, routes, addresses and sysctls that the agent has configured.
	DamageNetwork(node int, r *rand.Rand) error
	// PodPackets counts the packets of the pod network that have crossed the wire between machines since the start.
	PodPackets() (encrypted, plaintext int, err error)
	// Usage counts what a node holds, such as "goroutines".
	Usage(ctx context.Context, node int) (map[string]int, error)
}

// ErrNotRunning is returned by Kernel.KillDaemon.
var ErrNotRunning = errors.New("the daemon is not running")

// Process is a running process of the workload.
type Process struct {
	Node      int
	ID        string // unique for this run of the task
	Env       map[string]string
	Transport http.RoundTripper // reaches the process, also on a machine that is cut off
}

func (p Process) allocID() string { return p.Env["NOMAD_ALLOC_ID"] }
func (p Process) task() string    { return p.Env["NOMAD_TASK_NAME"] }

// Service is a service of a job.
type Service struct {
	Namespace, Name string
	Host            string // of its ingress route; "" if it has none
}

// ServicePort is the port of every service, and of its allocations in a bridge network.
const ServicePort = 8080

// Resource is something on a machine that belongs to an allocation.
type Resource struct {
	Name    string // for messages: "mount /run/…"
	AllocID string // "" if it has no owner
	Kept    bool   // it may exist until the allocation is garbage-collected, not only while it runs
}
