package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

// Trace is a host resource that a node has created, such as a process, mount or network interface, and that
// uninstalling must clean up.
type Trace struct {
	Kind, Name string
	Runs       bool                        // the resource is a running task
	Remove     func(context.Context) error // removes the resource; the agent must be stopped
	Kept       string                      // reason to keep the resource; if set, Remove does nothing
}

// KindOtherAgent is the Kind of a kept Trace that represents another agent on the machine. Its Name is that agent's
// data directory, if known.
const KindOtherAgent = "other agent"

func keptTrace(kind, name, reason string) Trace {
	return Trace{Kind: kind, Name: name, Kept: reason, Remove: func(context.Context) error { return nil }}
}

// Traces lists the host resources of this data directory's node in removal order. It changes nothing and may be called
// while the agent is running. Resources that agents share are omitted if the machine has another agent.
func (c Config) Traces(ctx context.Context) (all []Trace, release func() error, err error) {
	s, err := c.takeInventory(ctx)
	if err != nil {
		return nil, func() error { return nil }, err
	}
	if len(s.others) > 0 {
		return slices.Concat(s.own, s.others), s.release, nil
	}
	pods, err := c.networkTraces()
	if err != nil {
		return nil, func() error { return nil }, errors.Join(err, s.release())
	}
	return slices.Concat(s.own, pods, s.shared, pathTraces(runDir), cgroupRootTraces(s.nodeID)), s.release, nil
}

// inventory lists Drover's resources on a machine, except for the pod network.
type inventory struct {
	nodeID      string
	own, shared []Trace
	others      []Trace // other agents
	release     func() error
}

func (c Config) takeInventory(ctx context.Context) (*inventory, error) {
	s := &inventory{nodeID: c.NodeID, release: func() error { return nil }}
	execDriver, err := exec.Look(exec.Config{Dir: filepath.Join(c.DataDir, "exec")})
	if err != nil {
		return nil, err
	}
	if s.own, err = taskTraces(ctx, execDriver, "program"); err != nil {
		return nil, err
	}
	s.addProcesses(c.DataDir, findProcesses())
	if os.Geteuid() != 0 {
		return s, nil
	}
	inv, err := containerd.Inspect(ctx, containerd.Config{Address: c.Drivers.ContainerdAddress, NodeID: s.nodeID,
		DataDir: c.DataDir, Volume: volumes.Open(filepath.Join(c.DataDir, "volumes")).Path, Logger: c.Logger})
	if err != nil {
		return nil, err
	}
	if err := s.addContainers(ctx, inv); err != nil {
		return nil, errors.Join(err, s.release())
	}
	paths := inv.Paths
	if s.nodeID != "" {
		paths = append(paths, filepath.Join(netnode.PodsDir, s.nodeID))
	}
	mounts, err := dataMountTraces(c.DataDir)
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	s.shared = append(s.shared, addressTraces(netip.MustParseAddr(state.ResolverAddr))...)
	s.own = slices.Concat(s.own, addressTraces(c.floatingIPs()...), mounts, c.poolTraces(), pathTraces(paths...))
	return s, nil
}

func (s *inventory) addContainers(ctx context.Context, inv *containerd.Inventory) error {
	s.nodeID = inv.NodeID
	if inv.Driver != nil {
		s.release = inv.Driver.Close
		containers, err := taskTraces(ctx, inv.Driver, "container")
		if err != nil {
			return err
		}
		s.own = append(containers, s.own...)
	}
	for _, item := range inv.Items {
		t := Trace{Kind: item.Kind, Name: item.Name, Runs: item.Runs, Remove: item.Remove, Kept: item.Kept}
		if item.Shared {
			s.shared = append(s.shared, t)
		} else {
			s.own = append(s.own, t)
		}
	}
	if inv.Others && len(s.others) == 0 {
		s.others = append(s.others, keptTrace(KindOtherAgent, "",
			"containerd has containers of another data directory; see `ctr --namespace drover containers list`"))
	}
	return nil
}

// taskTraces returns the tasks of a driver.
func taskTraces(ctx context.Context, d runtime.Driver, kind string) ([]Trace, error) {
	found, err := d.List(ctx)
	var out []Trace
	for _, f := range found {
		name := cmp.Or(f.Labels[runtime.LabelJob], f.ID.Task) + " (" + f.ID.AllocID[:min(8, len(f.ID.AllocID))] + ")"
		out = append(out, Trace{Kind: kind, Name: name, Runs: f.Running,
			Remove: func(ctx context.Context) error { return d.Remove(ctx, f.ID) }})
	}
	return out, err
}

// networkTraces returns the pod network and the kernel setting that it requires.
func (c Config) networkTraces() ([]Trace, error) {
	var subnet api.PodNetwork
	text, err := os.ReadFile(filepath.Join(c.DataDir, "client", "network.json"))
	if err == nil {
		_ = json.Unmarshal(text, &subnet) // the network can be found without its range
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the cached pod subnet: %w", err)
	}
	parts, err := network.Traces(subnet.Range)
	var out []Trace
	for _, p := range parts {
		out = append(out, Trace{Kind: p.Kind, Name: p.Name, Remove: func(context.Context) error { return p.Remove() }})
	}
	return append(out, forwardingTraces(filepath.Join(c.DataDir, "client"))...), err
}

// floatingIPs returns the addresses that this node may hold. It also consults the cached table, in case the agent ran
// with different configuration files.
func (c Config) floatingIPs() []netip.Addr {
	configured, _ := netip.ParseAddr(c.Ingress.Address) // invalid if there is none
	addrs := []netip.Addr{configured}
	if table := netnode.CachedTable(c.tableFile()); table != nil {
		for _, n := range table.Nodes {
			if n.ID == c.NodeID && n.Holds != configured {
				addrs = append(addrs, n.Holds)
			}
		}
	}
	return addrs
}

// addressTraces returns a Trace for each of the addresses that is configured on this machine.
func addressTraces(addrs ...netip.Addr) (out []Trace) {
	for _, addr := range addrs {
		if addr.IsValid() && network.Holds(addr) {
			out = append(out, Trace{Kind: "address", Name: addr.String(),
				Remove: func(context.Context) error { return network.GiveUp(addr) }})
		}
	}
	return out
}

// removeTraces cleans up the machine after the last task has stopped. Images in a system containerd are kept for the
// next agent.
func (c *Client) removeTraces(ctx context.Context) error {
	s, err := c.cfg.takeInventory(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = s.release() }() // only closes connections
	all := s.own
	if c.hasUnusedNetwork() {
		pods, err := c.cfg.networkTraces()
		if err != nil {
			return err
		}
		all = append(all, pods...)
	}
	var errs []error
	for _, t := range all {
		if err := t.Remove(ctx); err != nil {
			errs = append(errs, fmt.Errorf("remove %s %s: %w", t.Kind, t.Name, err))
		}
	}
	if len(s.others) == 0 && os.Geteuid() == 0 {
		for _, t := range slices.Concat(s.shared, cgroupRootTraces(s.nodeID)) {
			if t.Kind != "daemon" {
				_ = t.Remove(ctx) // fails if another agent has started to use it
			}
		}
		for _, dir := range []string{netnode.PodsDir, filepath.Join(runDir, "netns"), runDir} {
			_ = os.Remove(dir) // fails if another agent has started to use it
		}
	}
	return errors.Join(errs...)
}

// hasUnusedNetwork reports whether this agent owns the machine's pod network and no stopped agent has pods in it.
func (c *Client) hasUnusedNetwork() bool {
	if c.pods == nil {
		return false
	}
	n, err := c.pods.Network()
	return err == nil && !n.HasPodLinks()
}

// retry calls f until it succeeds, for up to two seconds. The kernel releases the resources of a killed process with a
// short delay.
func retry(ctx context.Context, f func() error) error {
	err := f()
	for try := 0; err != nil && try < 100 && pause.For(ctx, 20*time.Millisecond) == nil; try++ {
		err = f()
	}
	return err
}
