package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// Drivers of a herd.
const (
	DriverContainerd = "containerd"
	DriverExec       = "exec"
)

// Options say what herd to make.
type Options struct {
	Dir     string // disks of the machines and everything else the herd writes
	Drover  string // the binary
	Servers int    // machines 1 … Servers are servers that also run work
	Clients int    // further machines only run work
	Driver  string // DriverContainerd or DriverExec

	// HostContainerd is the socket of the host's daemon, shared by all machines: they then have their network only.
	// "" gives each machine a daemon of its own.
	HostContainerd string
	// Containerd is a containerd binary to start on each machine before its agent; "" leaves it to the agent to bring
	// its own.
	Containerd string
	// ServersOnly makes servers that run no work.
	ServersOnly bool
	// Loopback makes no machines: the agents share this one's loopback interface, each with ports of its own. For
	// where the kernel gives no namespaces; a machine's death can then only be declared.
	Loopback bool
	// Open makes an open cluster: no TLS, no tokens. The default is a secure cluster, created by `drover up` and
	// `drover join`, which the herd's clients use over HTTPS with a management token.
	Open bool
	// NoWireGuardGo leaves the pod network unencrypted where the kernel has no WireGuard. By default each machine of a
	// secure cluster then runs wireguard-go.
	NoWireGuardGo bool
	// Invited lets users of a secure cluster in over plain HTTP and without a token, for a browser.
	Invited bool
	// Config is further configuration for every agent, in HCL.
	Config string
	// ConfigFor makes that from this program's own address on the bridge, for what the agents are to find there.
	ConfigFor func(host net.IP) string
	// Prepare, when set, is called for each machine after its first boot and before its agent is started.
	Prepare func(*Node) error
}

// firstPort is the API's port of the first, and outside Loopback of every, agent.
const firstPort = 4646

// Testbed is a cluster of agents, each on its own machine.
type Testbed struct {
	Options
	Wire  *Wire
	Nodes []*Node

	kernelWireGuard func() bool
}

// Node is a machine with an agent.
type Node struct {
	*Machine
	Server bool
	API    *api.Client
	Binary string // of its agent; "" means the herd's

	bed        *Testbed
	cluster    *cluster
	base       int // port of the API; peers and gossip have the next two
	agent      int // PID of the agent on the machine; 0 when none was started
	containerd int
	join       []string // arguments of `drover join`, during Reinstall
}

// New boots the machines and starts their agents. It does not wait until nodes are ready: see WaitReady.
func New(o Options) (*Testbed, error) {
	h := &Testbed{Options: o, Wire: &Wire{}, kernelWireGuard: sync.OnceValue(kernelHasWireGuard)}
	if !o.Loopback {
		w, err := OpenWire()
		if err != nil {
			return nil, err
		}
		h.Wire = w
	}
	if _, err := h.AddCluster(o.Servers, o.Clients); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

// AddCluster boots the machines of another cluster on the same wire and starts their agents.
func (h *Testbed) AddCluster(servers, clients int) ([]*Node, error) {
	c := &cluster{}
	for i := range servers + clients {
		if err := h.addNode(c, i < servers); err != nil {
			return nil, err
		}
	}
	for i, n := range c.nodes {
		if h.Prepare != nil {
			if err := h.Prepare(n); err != nil {
				return nil, err
			}
		}
		if err := n.StartAgent(); err != nil {
			return nil, err
		}
		if i == 0 && !h.Open {
			if err := c.createCredentials(); err != nil {
				return nil, n.withLog(err)
			}
		}
	}
	if h.Open {
		return c.nodes, nil
	}
	return c.nodes, c.waitJoined()
}

func (h *Testbed) addNode(c *cluster, server bool) error {
	name := fmt.Sprintf("m%d", len(h.Nodes)+1)
	m, err := h.Wire.NewMachine(name, filepath.Join(h.Dir, name), h.HostContainerd != "")
	if err != nil {
		return err
	}
	n := &Node{Machine: m, Server: server, bed: h, cluster: c, base: firstPort}
	if h.Loopback {
		n.base += 10 * (len(h.Nodes) + 1)
		m.IP, m.local = net.IPv4(127, 0, 0, 1), newLocalMachine()
		h.Wire.machines = append(h.Wire.machines, m)
	}
	if err := n.connect(); err != nil {
		return err
	}
	h.Nodes, c.nodes = append(h.Nodes, n), append(c.nodes, n)
	return n.Boot()
}

// Close powers every machine off and removes the bridge. The disks stay.
func (h *Testbed) Close() error { return h.Wire.Close() }

// Keep lets the herd outlive this program.
func (h *Testbed) Keep() error {
	var errs []error
	for _, n := range h.Nodes {
		if n.InitPID() != 0 {
			errs = append(errs, n.keep())
		}
	}
	return errors.Join(errs...)
}

// Addr is where the node's agent answers.
func (n *Node) Addr() string {
	if n.bed.Open || n.bed.Invited {
		return "http://" + n.HostPort()
	}
	return "https://" + n.HostPort()
}

// HostPort is the same without the scheme.
func (n *Node) HostPort() string { return fmt.Sprintf("%s:%d", n.IP, n.base) }

// works reports whether the machine runs work.
func (n *Node) works() bool { return !n.Server || !n.bed.ServersOnly }

// Move gives the machine another address. Its agent must be stopped, and told of the new one by starting it again.
func (n *Node) Move() error {
	if err := n.Readdress(); err != nil {
		return err
	}
	return n.connect()
}

// StartAgent starts the machine's agent, and before it wireguard-go and its own containerd where it has them.
func (n *Node) StartAgent() error {
	file := filepath.Join(n.Dir, "agent.hcl")
	if err := os.WriteFile(file, []byte(n.config()), 0o644); err != nil {
		return err
	}
	if err := n.StartWireGuard(); err != nil {
		return err
	}
	if n.bed.Containerd != "" {
		if alive, _, err := n.Status(n.containerd); err != nil || n.containerd == 0 || !alive {
			if err := n.StartContainerd(); err != nil {
				return err
			}
		}
	}
	args := slices.Concat([]string{cmp.Or(n.Binary, n.bed.Drover)}, n.command(), []string{"--config", file})
	pid, err := n.Start("agent.log", []string{"DROVER_ALLOW_FILES=/"}, args...) // tests name images by file://
	if err != nil {
		return err
	}
	n.agent = pid
	return nil
}

// ContainerdSocket is where the machine's own containerd of Options.Containerd listens, by the machine's paths.
const ContainerdSocket = "/run/containerd/containerd.sock"

// StartContainerd starts the machine's own containerd and waits until it takes connections.
func (n *Node) StartContainerd() error {
	root := filepath.Join(n.Dir, "containerd")
	pid, err := n.Start("containerd.log", nil, n.bed.Containerd, "--root", root, "--state", "/run/containerd",
		"--address", ContainerdSocket)
	if err != nil {
		return err
	}
	n.containerd = pid
	_, err = waitfor.True(context.Background(), 30*time.Second, 10*time.Millisecond, func(context.Context) error {
		c, err := net.Dial("unix", n.Path(ContainerdSocket))
		if err != nil {
			return err
		}
		return c.Close()
	})
	return err
}

// KillContainerd kills the machine's own containerd -9 and waits until its process is gone.
func (n *Node) KillContainerd(ctx context.Context) error {
	if err := n.Signal(n.containerd, syscall.SIGKILL); err != nil {
		return err
	}
	_, err := n.end(ctx, n.containerd, 5*time.Second)
	return err
}

// SignalAgent sends the agent a signal; a killed agent is started again with StartAgent.
func (n *Node) SignalAgent(sig syscall.Signal) error { return n.Signal(n.agent, sig) }

// AgentAlive reports whether the agent's process is there.
func (n *Node) AgentAlive() bool {
	alive, _, err := n.Status(n.agent)
	return err == nil && alive
}

// KillAgent kills the agent -9 and waits until its process is gone.
func (n *Node) KillAgent(ctx context.Context) error {
	if err := n.SignalAgent(syscall.SIGKILL); err != nil {
		return err
	}
	_, err := n.AgentEnd(ctx, 5*time.Second)
	return err
}

// Drover runs the command line on the wire, asking this node's agent, and returns its output.
func (n *Node) Drover(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, n.bed.Drover, args...)
	cmd.Env = append(os.Environ(), n.Env()...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// AgentEnd waits until the agent's process has ended, and returns its exit code.
func (n *Node) AgentEnd(ctx context.Context, timeout time.Duration) (code int, err error) {
	return n.end(ctx, n.agent, timeout)
}

// end waits until a process that was started on the machine has ended.
func (n *Node) end(ctx context.Context, pid int, timeout time.Duration) (code int, err error) {
	_, err = waitfor.True(ctx, timeout, time.Millisecond, func(context.Context) error {
		alive, c, err := n.Status(pid)
		code = c
		if err == nil && alive {
			err = fmt.Errorf("process %d of %s is still there", pid, n.Name)
		}
		return err
	})
	return code, err
}

// Up are the nodes whose machine is on.
func (h *Testbed) Up() []*Node {
	var up []*Node
	for _, n := range h.Nodes {
		if n.InitPID() != 0 && n.AgentAlive() {
			up = append(up, n)
		}
	}
	return up
}

// WaitReady waits until there is a leader and every machine that is on is a ready node.
func (h *Testbed) WaitReady(ctx context.Context, timeout time.Duration) (time.Duration, error) {
	return h.WaitReadyAt(ctx, timeout, h.Nodes)
}

// WaitReadyAt is WaitReady for the nodes of one cluster.
func (h *Testbed) WaitReadyAt(ctx context.Context, timeout time.Duration, of []*Node) (time.Duration, error) {
	return waitfor.True(ctx, timeout, 20*time.Millisecond, func(ctx context.Context) error {
		up := slices.DeleteFunc(h.Up(), func(n *Node) bool { return !slices.Contains(of, n) })
		if len(up) == 0 {
			return errors.New("no agent is running")
		}
		nodes, _, err := up[0].API.Nodes(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		ready := map[string]bool{}
		for _, x := range nodes {
			ready[x.Name] = x.Status == "ready"
		}
		for _, n := range up {
			if n.works() && !ready[n.Name] {
				return fmt.Errorf("node %s is not ready", n.Name)
			}
		}
		return nil
	})
}

// Leader is the node whose agent leads.
func (h *Testbed) Leader(ctx context.Context) (*Node, error) {
	for _, n := range h.Up() {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		addr, err := n.API.StatusLeader(ctx)
		cancel()
		if err != nil || addr == "" {
			continue
		}
		for _, l := range h.Nodes {
			if addr == fmt.Sprintf("%s:%d", l.IP, l.base+1) && l.AgentAlive() {
				return l, nil
			}
		}
	}
	return nil, errors.New("no leader")
}
