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
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// Values of Options.Driver.
const (
	DriverContainerd = "containerd"
	DriverExec       = "exec"
)

// Options configures a Testbed.
type Options struct {
	Dir     string // holds the machines' disks and all other files of the testbed
	Drover  string // path of the drover binary
	Servers int    // number of servers, which come first and also run allocations
	Clients int    // number of workers
	Driver  string // DriverContainerd or DriverExec

	// HostContainerd is the socket of the host's containerd. If it is set, all machines share that daemon and have only
	// a network namespace. Otherwise each machine has its own daemon.
	HostContainerd string
	// Containerd is the path of a containerd binary to start on each machine before its agent, which uses it as
	// the nodes of earlier releases do. If it is empty, the agent uses its embedded containerd.
	Containerd string
	// OwnDisks puts each data directory on a separate file system, which a test can break. It needs root and machines
	// with their own mounts. Use Machine.Path to reach the files.
	OwnDisks bool
	// OwnBinaries gives each machine a copy of Drover, which `drover upgrade` may replace.
	OwnBinaries bool
	// ServersOnly makes the servers run no allocations.
	ServersOnly bool
	// Loopback runs all agents on the host's loopback interface, each with its own ports, instead of on machines. It is
	// for hosts without namespaces, where a node failure can only be simulated with `drover node lost`.
	Loopback bool
	// Open creates an open cluster, without TLS or tokens. The default is a secure cluster, created by `drover up` and
	// `drover join`, which the testbed's API clients use over HTTPS with a management token.
	Open bool
	// WireGuardGo runs wireguard-go on each machine if the kernel has no WireGuard. Releases up to 0.7 need that to
	// encrypt.
	WireGuardGo bool
	// AllowAnonymous lets users, such as a browser, access a secure cluster over plain HTTP and without a token.
	AllowAnonymous bool
	// DetectAddress omits bind_addr, so that agents follow their machines to new addresses.
	DetectAddress bool
	// Config is additional configuration for every agent, in HCL.
	Config string
	// ConfigFor, if set, is used instead of Config. It is passed this program's address on the bridge, so that agents
	// can be pointed at servers that the program runs.
	ConfigFor func(host net.IP) string
	// Sites puts machines behind routers. Node.API and Node.Drover still reach them, even while their site is cut off.
	Sites []SiteOptions
	// Prepare, when set, is called for each machine after its first boot and before its agent is started.
	Prepare func(*Node) error
}

// firstPort is the API port of every agent or, with Options.Loopback, the base from which their ports are counted.
const firstPort = 4646

// Testbed is a cluster of agents, each on its own machine.
type Testbed struct {
	Options
	Wire  *Bridge
	Nodes []*Node

	kernelWireGuard func() bool
}

// Node is a machine with an agent.
type Node struct {
	*Machine
	Server bool
	API    *api.Client
	Binary string // path of the agent's binary; defaults to Options.Drover

	bed           *Testbed
	cluster       *cluster
	basePort      int // API port; RPC and gossip use the next two
	agentPID      int // PID of the agent on the machine; 0 when none was started
	containerdPID int
	firstCommand  []string // starts the agent during ReinstallWith
}

// New boots the machines and starts their agents. Use WaitReady to wait until the nodes are ready.
func New(o Options) (*Testbed, error) {
	tb := &Testbed{Options: o, Wire: &Bridge{}, kernelWireGuard: sync.OnceValue(kernelHasWireGuard)}
	if !o.Loopback {
		w, err := NewBridge()
		if err != nil {
			return nil, err
		}
		tb.Wire = w
	}
	if _, err := tb.AddCluster(o.Servers, o.Clients); err != nil {
		return nil, errors.Join(err, tb.Close())
	}
	return tb, nil
}

// With creates a cluster, waits up to timeout until it is ready, calls do and destroys the cluster.
func With(ctx context.Context, o Options, timeout time.Duration, do func(*Testbed) error) (err error) {
	tb, err := New(o)
	if err != nil {
		return errors.Join(err, RemoveTraces(o.Dir))
	}
	defer func() { err = errors.Join(err, tb.Destroy()) }()

	if _, err := tb.WaitReady(ctx, timeout); err != nil {
		return fmt.Errorf("wait for the cluster: %w", err)
	}
	return do(tb)
}

// AddCluster boots the machines of another cluster on the same bridge and starts their agents.
func (tb *Testbed) AddCluster(servers, clients int) ([]*Node, error) {
	c := &cluster{}
	for i := range servers + clients {
		if err := tb.addNode(c, i < servers); err != nil {
			return nil, err
		}
	}
	for i, n := range c.nodes {
		if tb.Prepare != nil {
			if err := tb.Prepare(n); err != nil {
				return nil, err
			}
		}
		if err := n.StartAgent(); err != nil {
			return nil, err
		}
		if i == 0 && !tb.Open {
			if err := c.createCredentials(); err != nil {
				return nil, n.WithLog(err)
			}
		}
	}
	if tb.Open {
		return c.nodes, nil
	}
	return c.nodes, c.waitJoined()
}

func (tb *Testbed) addNode(c *cluster, server bool) error {
	name := fmt.Sprintf("m%d", len(tb.Nodes)+1)
	m, err := tb.Wire.NewMachine(name, filepath.Join(tb.Dir, name), tb.HostContainerd != "")
	if err != nil {
		return err
	}
	n := &Node{Machine: m, Server: server, bed: tb, cluster: c, basePort: firstPort}
	if tb.Loopback {
		n.basePort += 10 * (len(tb.Nodes) + 1)
		m.IP, m.local = net.IPv4(127, 0, 0, 1), newLocalMachine()
		tb.Wire.machines = append(tb.Wire.machines, m)
	}
	if err := errors.Join(tb.place(m), n.connect(), n.installBinary()); err != nil {
		return err
	}
	tb.Nodes, c.nodes = append(tb.Nodes, n), append(c.nodes, n)
	return n.Boot()
}

// Close powers off every machine and removes the bridge. It does not remove the disks.
func (tb *Testbed) Close() error { return tb.Wire.Close() }

// Detach lets the machines outlive this program.
func (tb *Testbed) Detach() error {
	var errs []error
	for _, n := range tb.Nodes {
		if n.InitPID() != 0 {
			errs = append(errs, n.detach())
		}
	}
	return errors.Join(errs...)
}

// Addr returns the URL of the agent's API.
func (n *Node) Addr() string {
	if n.bed.Open || n.bed.AllowAnonymous {
		return "http://" + n.HostPort()
	}
	return "https://" + n.HostPort()
}

// HostPort returns the host and port of the agent's API. In a site, they are valid only on the machine.
func (n *Node) HostPort() string {
	if n.Site != nil {
		return fmt.Sprintf("127.0.0.1:%d", n.basePort)
	}
	return fmt.Sprintf("%s:%d", n.IP, n.basePort)
}

// runsAllocs reports whether the node runs allocations.
func (n *Node) runsAllocs() bool { return !n.Server || !n.bed.ServersOnly }

// Move assigns a new IP address to the machine. A running agent follows only in a site or with DetectAddress.
func (n *Node) Move() error {
	if err := n.Readdress(); err != nil {
		return err
	}
	return n.connect()
}

// StartAgent starts the machine's agent. It first starts wireguard-go and containerd if the machine needs them.
func (n *Node) StartAgent() error {
	file := filepath.Join(n.Dir, "agent.hcl")
	if err := os.WriteFile(file, []byte(n.config()), 0o644); err != nil {
		return err
	}
	if err := n.startWireGuard(); err != nil {
		return err
	}
	if n.bed.Containerd != "" {
		if alive, _, err := n.Status(n.containerdPID); err != nil || n.containerdPID == 0 || !alive {
			if err := errors.Join(n.StartContainerd(), n.adoptContainerd()); err != nil {
				return err
			}
		}
	}
	args := slices.Concat([]string{cmp.Or(n.Binary, n.bed.Drover)}, n.command(), []string{"--config", file})
	pid, err := n.Start("agent.log", []string{"DROVER_ALLOW_FILES=/"}, args...) // tests refer to images by file:// URLs
	if err != nil {
		return err
	}
	n.agentPID = pid
	return nil
}

// ContainerdSocket is the socket of the daemon started for Options.Containerd, as seen from inside the machine.
const ContainerdSocket = "/run/containerd/containerd.sock"

// StartContainerd starts the machine's own containerd and waits until it accepts connections.
func (n *Node) StartContainerd() error {
	root := filepath.Join(n.Dir, "containerd")
	pid, err := n.Start("containerd.log", nil, n.bed.Containerd, "--root", root, "--state", "/run/containerd",
		"--address", ContainerdSocket)
	if err != nil {
		return err
	}
	n.containerdPID = pid
	_, err = waitfor.Poll(context.Background(), 30*time.Second, 10*time.Millisecond, func(context.Context) error {
		c, err := net.Dial("unix", n.Path(ContainerdSocket))
		if err != nil {
			return err
		}
		return c.Close()
	})
	return err
}

// KillContainerd sends SIGKILL to the machine's own containerd and waits for it to exit.
func (n *Node) KillContainerd(ctx context.Context) error {
	if err := n.Signal(n.containerdPID, syscall.SIGKILL); err != nil {
		return err
	}
	_, err := n.waitExit(ctx, n.containerdPID, 5*time.Second)
	return err
}

// SignalAgent sends a signal to the agent. Use StartAgent to restart an agent that has exited.
func (n *Node) SignalAgent(sig syscall.Signal) error { return n.Signal(n.agentPID, sig) }

// ReserveCore keeps the agent off one core, so that a load generator does not take its CPU time.
func (n *Node) ReserveCore(ctx context.Context) error {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil || allowed.Count() < 2 {
		return err
	}

	var cores []string
	for core := 0; len(cores) < allowed.Count()-1; core++ {
		if allowed.IsSet(core) {
			cores = append(cores, strconv.Itoa(core))
		}
	}
	_, err := n.Run(ctx, "taskset", "-a", "-c", "-p", strings.Join(cores, ","), strconv.Itoa(n.agentPID))
	return err
}

// AgentAlive reports whether the agent's process is running.
func (n *Node) AgentAlive() bool {
	alive, _, err := n.Status(n.agentPID)
	return err == nil && alive
}

// KillAgent sends SIGKILL to the agent and waits for it to exit.
func (n *Node) KillAgent(ctx context.Context) error {
	return n.StopAgent(ctx, syscall.SIGKILL, 5*time.Second)
}

// StopAgent sends a signal to the agent and waits for it to exit.
func (n *Node) StopAgent(ctx context.Context, sig syscall.Signal, timeout time.Duration) error {
	if err := n.SignalAgent(sig); err != nil {
		return err
	}
	_, err := n.WaitAgentExit(ctx, timeout)
	return err
}

// PowerOn boots the machine and starts its agent.
func (n *Node) PowerOn() error {
	if err := n.Boot(); err != nil {
		return err
	}
	return n.StartAgent()
}

// Reboot powers the machine off and on.
func (n *Node) Reboot() error { return errors.Join(n.PowerOff(), n.PowerOn()) }

// NoDocker is the environment variable that keeps a first apply from consulting the host's Docker.
const NoDocker = "DOCKER_HOST=unix:///nonexistent/docker.sock"

// Drover runs the CLI on the host against this node's agent and returns its combined output.
func (n *Node) Drover(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, n.bed.Drover, args...)
	if n.Site != nil {
		cmd = exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + n.NetNS()}, cmd.Args...)...)
	}
	cmd.Env = append(append(os.Environ(), NoDocker), n.Env()...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Do is like Drover for a command that must succeed. The error contains the command and its output.
func (n *Node) Do(ctx context.Context, args ...string) error {
	if out, err := n.Drover(ctx, args...); err != nil {
		return fmt.Errorf("drover %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// WaitAgentExit waits for the agent to exit and returns its exit code.
func (n *Node) WaitAgentExit(ctx context.Context, timeout time.Duration) (code int, err error) {
	return n.waitExit(ctx, n.agentPID, timeout)
}

// waitExit waits for a process that was started on the machine to exit and returns its exit code.
func (n *Node) waitExit(ctx context.Context, pid int, timeout time.Duration) (code int, err error) {
	_, err = waitfor.Poll(ctx, timeout, time.Millisecond, func(context.Context) error {
		alive, c, err := n.Status(pid)
		code = c
		if err == nil && alive {
			err = fmt.Errorf("process %d on %s is still running", pid, n.Name)
		}
		return err
	})
	return code, err
}

// Node returns the node with a name, or nil.
func (tb *Testbed) Node(name string) *Node {
	for _, n := range tb.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Except returns all nodes but one.
func (tb *Testbed) Except(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(tb.Nodes), func(other *Node) bool { return other == n })
}

// RunningNodes returns the nodes whose machine is on and whose agent is running.
func (tb *Testbed) RunningNodes() []*Node {
	var up []*Node
	for _, n := range tb.Nodes {
		if n.InitPID() != 0 && n.AgentAlive() {
			up = append(up, n)
		}
	}
	return up
}

// WaitReady waits until the cluster has a leader and every running node is ready. It returns how long that took.
func (tb *Testbed) WaitReady(ctx context.Context, timeout time.Duration) (time.Duration, error) {
	return tb.WaitNodesReady(ctx, timeout, tb.Nodes)
}

// WaitNodesReady is like WaitReady for the given nodes, which must belong to one cluster.
func (tb *Testbed) WaitNodesReady(ctx context.Context, timeout time.Duration, members []*Node) (time.Duration, error) {
	return waitfor.Poll(ctx, timeout, 20*time.Millisecond, func(ctx context.Context) error {
		up := slices.DeleteFunc(tb.RunningNodes(), func(n *Node) bool { return !slices.Contains(members, n) })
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
			if n.runsAllocs() && !ready[n.Name] {
				return fmt.Errorf("node %s is not ready", n.Name)
			}
		}
		return nil
	})
}

// Leader returns the node whose agent is the Raft leader.
func (tb *Testbed) Leader(ctx context.Context) (*Node, error) {
	for _, n := range tb.RunningNodes() {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		addr, err := n.API.StatusLeader(ctx)
		cancel()
		if err != nil || addr == "" {
			continue
		}
		for _, l := range tb.Nodes {
			if addr == fmt.Sprintf("%s:%d", l.ExternalIP(), l.basePort+1) && l.AgentAlive() {
				return l, nil
			}
		}
	}
	return nil, errors.New("no leader")
}
