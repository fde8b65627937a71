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
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

// Trace is something that a node has on its machine, outside its data directory or for the sake of what runs.
type Trace struct {
	Kind, Name string
	Runs       bool                        // a task that runs
	Remove     func(context.Context) error // takes it off the node; no agent may be at work
	Kept       string                      // why it is not to be removed; Remove then does nothing
}

// KindOtherAgent is the kind of a kept Trace whose name is the data directory of another agent, if that is known.
const KindOtherAgent = "other agent"

func keptTrace(kind, name, why string) Trace {
	return Trace{Kind: kind, Name: name, Kept: why, Remove: func(context.Context) error { return nil }}
}

// Traces lists what the node of this data directory has on its machine, in the order in which it is to be removed. It
// changes nothing, and the agent may be at work. What agents share is left out while the machine has another agent.
func (c Config) Traces(ctx context.Context) (all []Trace, release func() error, err error) {
	s, err := c.survey(ctx)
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

// survey is what Drover has on a machine, apart from the pod network.
type survey struct {
	nodeID      string
	own, shared []Trace
	others      []Trace // other agents
	release     func() error
}

func (c Config) survey(ctx context.Context) (*survey, error) {
	s := &survey{nodeID: c.NodeID, release: func() error { return nil }}
	plain, err := exec.Look(exec.Config{Dir: filepath.Join(c.DataDir, "exec")})
	if err != nil {
		return nil, err
	}
	if s.own, err = taskTraces(ctx, plain, "program"); err != nil {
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
		paths = append(paths, filepath.Join(podsDir, s.nodeID))
	}
	mounts, err := dataMountTraces(c.DataDir)
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	s.shared = append(s.shared, addressTraces(netip.MustParseAddr(state.ResolverAddr))...)
	s.own = slices.Concat(s.own, addressTraces(c.floatingIPs()...), mounts, pathTraces(paths...))
	return s, nil
}

func (s *survey) addContainers(ctx context.Context, inv *containerd.Inventory) error {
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
		t := Trace{Kind: item.Kind, Name: item.Name, Runs: item.Runs, Remove: item.Remove}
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

// taskTraces are the tasks of a driver.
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

// networkTraces are the pod network, and the kernel setting that it needs.
func (c Config) networkTraces() ([]Trace, error) {
	var part api.PodNetwork
	text, err := os.ReadFile(filepath.Join(c.DataDir, "client", "network.json"))
	if err == nil {
		_ = json.Unmarshal(text, &part) // the network is also found without its range
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read which addresses are this node's: %w", err)
	}
	parts, err := network.Traces(part.Range)
	var out []Trace
	for _, p := range parts {
		out = append(out, Trace{Kind: p.Kind, Name: p.Name, Remove: func(context.Context) error { return p.Remove() }})
	}
	return append(out, forwardingTraces(filepath.Join(c.DataDir, "client"))...), err
}

// floatingIPs are the addresses that this node may hold. The stored table names the one of an agent that had other
// configuration files than those that were read here.
func (c Config) floatingIPs() []netip.Addr {
	configured, _ := netip.ParseAddr(c.Ingress.Address) // invalid if there is none
	addrs := []netip.Addr{configured}
	if k, _ := readTable(filepath.Join(c.DataDir, "client", "services.json.z")); k.Table != nil {
		for _, n := range k.Table.Nodes {
			if n.ID == c.NodeID && n.Holds != configured {
				addrs = append(addrs, n.Holds)
			}
		}
	}
	return addrs
}

// addressTraces are those of the addresses that this machine has.
func addressTraces(addrs ...netip.Addr) (out []Trace) {
	for _, addr := range addrs {
		if addr.IsValid() && network.Holds(addr) {
			out = append(out, Trace{Kind: "address", Name: addr.String(),
				Remove: func(context.Context) error { return network.GiveUp(addr) }})
		}
	}
	return out
}

// removeTraces cleans the machine after an agent that has no tasks. Images in a host's containerd stay for the next
// agent.
func (c *Client) removeTraces(ctx context.Context) error {
	s, err := c.cfg.survey(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = s.release() }() // only connections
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
				_ = t.Remove(ctx) // it fails if an agent has started to use it
			}
		}
		for _, dir := range []string{podsDir, filepath.Join(runDir, "netns"), runDir} {
			_ = os.Remove(dir) // the same
		}
	}
	return errors.Join(errs...)
}

// hasUnusedNetwork reports whether this agent has the machine's pod network, and no stopped agent has pods in it.
func (c *Client) hasUnusedNetwork() bool {
	if c.pods == nil {
		return false
	}
	n, err := c.pods.opened()
	return err == nil && !n.HasPodLinks()
}

// retry calls f until it succeeds, for up to two seconds: the kernel releases what a killed process had a moment later.
func retry(ctx context.Context, f func() error) error {
	err := f()
	for try := 0; err != nil && try < 100 && pause.For(ctx, 20*time.Millisecond) == nil; try++ {
		err = f()
	}
	return err
}
