package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	// podsDir is where the namespaces of a node's allocations are pinned. It is empty after a reboot, as they are.
	podsDir = "/run/drover/pods"
	// podsAgain is how long a node that could not have its network waits before it tries again.
	podsAgain = 3 * time.Second
	// supportAgain replaces podsAgain on a machine that has never had the network, because its test is expensive.
	supportAgain = 30 * time.Second
	// ordinaryMTU is that of links that lead anywhere. A loopback interface, which takes more, does not.
	ordinaryMTU = 1500
)

// pods are the addresses of this node's allocations: from when the cluster has said which are this node's.
type pods struct {
	cfg     network.Config
	file    string // what the cluster said last
	log     hclog.Logger
	runner  *runtime.Runner
	look    func() // has the node described again
	given   chan api.PodNetwork
	reopen  chan struct{} // has something in it when the cluster has become secure or changed its settings
	secured func() bool
	never   bool // this node cannot have the network until its agent is restarted

	mu      sync.Mutex
	part    api.PodNetwork
	net     *network.Network // nil while there is none
	trouble string           // why
	failed  bool             // the node should have the network: trouble is no deliberate configuration
	capable bool             // the machine has passed lookAround
	noted   api.PodNetwork   // in file; zero on a machine that has never been capable
	table   *state.NetTable

	tellNames func(edge.View) // what they mean now; nil: nobody asks
}

// openPods takes over the network that is on this node, if the cluster has given it addresses before.
func (c *Client) openPods() *pods {
	p := &pods{
		file: filepath.Join(c.cfg.DataDir, "client", "network.json"), log: c.log.Named("network"), runner: c.runner,
		look: c.LookAgain, given: make(chan api.PodNetwork, 1),
		reopen: make(chan struct{}, 1), secured: c.cfg.Secured,
		trouble: "the cluster has not given this node any addresses yet", table: c.table.Now(),
	}
	p.cfg = network.Config{Routed: c.cfg.Network.Transport == config.TransportRouted,
		Dir: filepath.Join(podsDir, c.cfg.NodeID), Log: p.log, Event: p.tell,
		AgentPorts: c.agentPorts(), Busy: c.LookAgain}
	c.closers = append(c.closers, p.close)
	p.sweep()
	ip, err := netip.ParseAddr(c.cfg.HostIP)
	if ip = ip.Unmap(); err != nil || !ip.Is4() {
		err = fmt.Errorf("others reach this agent at %q, which is not an IPv4 address", c.cfg.HostIP)
		p.never = true
	} else {
		p.cfg.HostIP = ip
		err = p.lookAround()
		p.never = err != nil && os.Geteuid() != 0
	}
	if err != nil {
		p.trouble = err.Error()
		p.log.Warn("allocations cannot have addresses of their own on this node", "reason", err)
	}
	if p.never {
		return p
	}
	var part api.PodNetwork
	text, err := os.ReadFile(p.file)
	if err == nil {
		err = json.Unmarshal(text, &part)
	}
	switch {
	case err == nil:
		p.noted = part
		p.open(part)
	case !errors.Is(err, os.ErrNotExist):
		p.log.Warn("cannot read which addresses are this node's; the cluster will say", "error", err)
	}
	return p
}

// sweep removes the networks of allocations that have ended unseen: their files were lost.
func (p *pods) sweep() {
	entries, err := os.ReadDir(p.cfg.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	here := map[string]bool{}
	for _, a := range p.runner.Assigned() {
		here[a.ID] = true
	}
	for _, e := range entries {
		if !here[e.Name()] {
			err = errors.Join(err, network.Remove(p.path(e.Name())))
		}
	}
	if err != nil {
		p.log.Warn("cannot remove what is left of allocations that have ended", "error", err)
	}
}

// lookAround finds out where this node stands and whether it can have the network at all.
func (p *pods) lookAround() (err error) {
	if p.capable {
		return nil
	}
	if p.cfg.MTU, err = mtuOf(p.cfg.HostIP); err != nil {
		return err
	}
	err = network.Trouble()
	p.capable = err == nil
	return err
}

// open opens the network with the addresses that the cluster gave, in place of the one that is open. Nobody sees the
// node without a network in between.
func (p *pods) open(part api.PodNetwork) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net != nil {
		if err := p.net.Close(); err != nil {
			p.log.Warn("close the pod network", "error", err)
		}
	}
	n, err := p.connect(part)
	trouble := ""
	if err != nil {
		trouble = err.Error()
	}
	same := err != nil && p.part == part && p.trouble == trouble
	if err != nil && p.trouble != trouble {
		p.log.Error("allocations cannot have addresses of their own on this node", "reason", err)
	}
	p.part = part
	p.net = n
	p.trouble = trouble
	p.failed = errors.Is(err, network.ErrKernel) ||
		err != nil && p.noted.Node > 0 && !errors.Is(err, network.ErrClaimed)
	if !same {
		p.renamed()
		p.look()
	}
}

// connect makes one attempt to open the network. p.mu is held.
func (p *pods) connect(part api.PodNetwork) (*network.Network, error) {
	if err := p.lookAround(); err != nil {
		return nil, err
	}
	if p.noted != part {
		if err := p.remember(part); err != nil {
			p.log.Warn("cannot note which addresses are this node's", "error", err)
		}
		p.noted = part
	}
	cfg := p.cfg
	cfg.Range = part.Range
	cfg.Number = part.Node
	cfg.Table = p.table
	if p.secured() {
		cfg.KeyFile = filepath.Join(filepath.Dir(p.file), "network.key")
	}
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 {
			cfg.Pods = append(cfg.Pods, podOf(a.Alloc, a.Group))
		}
	}
	if err := noteForwarding(filepath.Dir(p.file)); err != nil {
		p.log.Warn("cannot record that IP forwarding was off; uninstall will leave it on", "error", err)
	}
	return network.Open(cfg)
}

// podOf is an allocation as the network knows it.
func podOf(a *state.Alloc, g *state.TaskGroup) network.Pod {
	p := network.Pod{AllocID: a.ID, Slot: int(a.Slot), Callers: g.Callers(a.Namespace),
		Ports: slices.DeleteFunc(slices.Clone(a.Ports),
			func(port state.AllocPort) bool { return port.AllocIP == "" })}
	for _, u := range g.Upstreams() {
		p.Upstreams = append(p.Upstreams, network.Upstream{Port: u.LocalBindPort, Service: u.Service(a.Namespace)})
	}
	return p
}

// close leaves the network on the node.
func (p *pods) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net == nil {
		return nil
	}
	err := p.net.Close()
	p.net, p.trouble = nil, "the agent ends"
	return err
}

// give takes over which addresses the cluster says are this node's.
func (p *pods) give(part api.PodNetwork) {
	if part.Node == 0 || p.never {
		return
	}
	select {
	case <-p.given:
	default:
	}
	p.given <- part
}

// run keeps the network as it should be until ctx ends. It stays on the node.
func (p *pods) run(ctx context.Context) error {
	for {
		p.mu.Lock()
		n := p.net
		p.mu.Unlock()
		life, end := context.WithCancel(ctx)
		var serving sync.WaitGroup
		if n != nil {
			serving.Go(func() { n.Run(life) })
		}
		part, again := p.next(ctx)
		end()
		serving.Wait()
		if !again {
			return ctx.Err()
		}
		p.open(part)
	}
}

// next waits until there is another network to open, or one that could not be opened is worth another try.
func (p *pods) next(ctx context.Context) (part api.PodNetwork, ok bool) {
	p.mu.Lock()
	now := p.part
	closed := p.net == nil
	wait := podsAgain
	if p.noted.Node == 0 {
		wait = supportAgain
	}
	p.mu.Unlock()
	var again <-chan time.Time
	if closed && now.Node > 0 {
		again = time.After(wait)
	}
	for {
		select {
		case <-ctx.Done():
			return now, false
		case <-again:
			return now, true
		case <-p.reopen:
			if !closed {
				return now, true
			}
		case part = <-p.given:
			if part != now {
				return part, true
			}
		}
	}
}

func (p *pods) remember(part api.PodNetwork) error {
	text, err := json.Marshal(part)
	if err != nil {
		return err
	}
	return os.WriteFile(p.file, text, 0o600)
}

// setTable takes over what is known of other nodes and of services.
func (p *pods) setTable(t *state.NetTable) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table = t
	if p.net != nil {
		p.net.SetTable(t)
		if p.net.Outdated(t) {
			p.openAgain()
		}
	}
	p.renamed()
}

// openAgain has run open the network again, with the current settings.
func (p *pods) openAgain() {
	select {
	case p.reopen <- struct{}{}:
	default:
	}
}

// FreePodRange is the range that a cluster takes which is founded on this node.
func FreePodRange(cfg config.Network) string {
	return network.FreeRange(cfg.Transport == config.TransportRouted)
}

// describe says whether allocations can have addresses here.
func (p *pods) describe(n *state.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net != nil {
		n.MTU = p.cfg.MTU
		describeTransport(n, p.net.Transport(), p.cfg.Routed)
		if busy := p.net.BusyPorts(); len(busy) > 0 {
			n.Attributes[state.AttrBusyPorts] = strings.Join(busy, ",")
		}
		describeCondition(n, p.net.Condition())
		return
	}
	n.Attributes[state.AttrNoPods] = p.trouble
	if p.failed {
		n.Attributes[state.AttrPodsFault] = p.trouble
	}
}

// tell has the allocations with addresses say what befell the network.
func (p *pods) tell(kind, message string) {
	p.log.Warn(message)
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 {
			p.runner.Remark(a.ID, kind, message)
		}
	}
}

// steps make and remove the network that an allocation has for itself.
func (p *pods) steps(in runtime.StepInput) []runtime.Step {
	if !hasNetwork(in) {
		return nil
	}
	id := in.Alloc.ID
	return []runtime.Step{{
		Name: "network",
		Ensure: func(ctx context.Context) error {
			if in.Alloc.Slot == 0 {
				return network.MakeAlone(p.path(id))
			}
			n, err := p.opened()
			if err != nil {
				return err
			}
			return n.AddPod(ctx, podOf(in.Alloc, in.Group))
		},
		Remove: func(ctx context.Context) error {
			if n, err := p.opened(); err == nil {
				return n.RemovePod(ctx, id)
			}
			return network.Remove(p.path(id))
		},
	}}
}

// hasNetwork reports whether an allocation has a network namespace of its own.
func hasNetwork(in runtime.StepInput) bool {
	alone := len(in.Group.Networks) > 0 && in.Group.Networks[0].Mode == state.NetworkNone
	return in.Alloc.Slot > 0 || alone
}

func (p *pods) opened() (*network.Network, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.net == nil {
		return nil, fmt.Errorf("this node has no pod network: %s", p.trouble)
	}
	return p.net, nil
}

func (p *pods) path(allocID string) string { return filepath.Join(p.cfg.Dir, allocID) }

// complete has a task join the network of its allocation, under a name of its own, and gives a container what its group
// says of names.
func (p *pods) complete(in runtime.StepInput, spec *runtime.TaskSpec) {
	t := in.Group.Task(spec.ID.Task)
	name := ""
	if hasNetwork(in) && in.Group.Shares(t) {
		spec.NetNS, name = p.path(in.Alloc.ID), in.Alloc.ID[:8]
		if in.Alloc.Slot > 0 {
			spec.Address = p.addr(in.Alloc)
		}
	}
	if state.DriverOf(t) != "containerd" {
		return
	}
	given := map[string]any{}
	if len(in.Group.Networks) > 0 {
		n := &in.Group.Networks[0]
		name = cmp.Or(n.Hostname, name)
		if n.DNS != nil {
			given["dns_servers"] = anyOf(n.DNS.Servers)
			given["dns_search_domains"] = anyOf(n.DNS.Searches)
			given["dns_options"] = anyOf(n.DNS.Options)
		}
	}
	given["hostname"] = name
	if spec.Config["uts_mode"] == "host" {
		delete(given, "hostname")
	}
	config := maps.Clone(spec.Config)
	for key, value := range given {
		if _, own := config[key]; !own && value != nil && value != "" {
			config[key] = value
		}
	}
	spec.Config = config
}

// anyOf is a list as a config block holds it; nil for an empty one.
func anyOf(words []string) any {
	if len(words) == 0 {
		return nil
	}
	out := make([]any, len(words))
	for i, w := range words {
		out[i] = w
	}
	return out
}

// addr is the address of an allocation.
func (p *pods) addr(a *state.Alloc) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return state.PodAddr(p.part.Range, p.part.Node, int(a.Slot)).String()
}
