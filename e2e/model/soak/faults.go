package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
)

// A fault breaks something on or around a node and returns the function that heals it, or nil if the cluster must
// recover unaided. Faults overlap, so both must cope with a node in any state.
type fault func(ctx context.Context, m *model, n *node, r *rand.Rand) (heal func() error, err error)

func faults() []fault {
	return []fault{
		killAgent, freezeAgent, killContainerd, killEdge, rebootNode, rebootNode, rebootAll, isolateNode, splitCluster,
		changeFirewall, restartNetworkManager, shutDownNode, killShims,
	}
}

// node is the model's state for a machine. Only faults change it, while holding model.mu.
type node struct {
	index    int
	name, id string

	off, killed, frozen bool
	removed             bool        // see replaceMachine
	cuts                map[int]int // number of active partitions between this node and each other node
	disrupted           bool        // disrupted in this round, so its allocations are exempt from budgets
}

func (n *node) responsive() bool { return !n.off && !n.killed && !n.frozen }

// change calls f to modify a node, and marks the node as disrupted. Call it before the fault kills any process.
func (m *model) change(n *node, f func()) {
	m.mu.Lock()
	n.disrupted = true
	f()
	m.mu.Unlock()
	m.exemptDisrupted()
}

func (m *model) disrupt(n *node) { m.change(n, func() {}) }

func (m *model) isDisrupted(node int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nodes[node].disrupted
}

// victim picks the node for a fault. The leader and the nodes with volumes are more likely than the others.
func (m *model) victim(ctx context.Context, r *rand.Rand) *node {
	n, role := pick(r, m.nodes), r.IntN(4)
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	name, c := "", m.cluster.API(m.nextNode())
	switch role {
	case 0:
		if o, err := c.Overview(ctx); err == nil {
			name = o.Cluster.Leader
		}
	case 1, 2:
		if v, _, err := c.Volume(ctx, []string{volumeName, ledgerVolume}[role-1], api.QueryOptions{}); err == nil {
			name = v.NodeName
		}
	}
	if i := slices.IndexFunc(m.nodes, func(n *node) bool { return n.name == name }); i >= 0 {
		return m.nodes[i]
	}
	return n
}

func killAgent(ctx context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	if !n.responsive() {
		return nil, nil
	}
	m.log("FAULT kill the agent of %s", n.name)
	m.change(n, func() { n.killed = true })
	return func() error {
		if !n.killed { // the machine was powered off meanwhile
			return nil
		}
		m.log("HEAL start the agent of %s", n.name)
		defer m.change(n, func() { n.killed = false })
		return m.cluster.StartAgent(n.index)
	}, m.cluster.KillAgent(ctx, n.index)
}

func freezeAgent(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	if !n.responsive() {
		return nil, nil
	}
	m.log("FAULT freeze the agent of %s", n.name)
	m.change(n, func() { n.frozen = true })
	return func() error {
		if !n.frozen { // the machine was powered off meanwhile
			return nil
		}
		m.log("HEAL resume the agent of %s", n.name)
		defer m.change(n, func() { n.frozen = false })
		return m.cluster.Freeze(n.index, false)
	}, m.cluster.Freeze(n.index, true)
}

func killContainerd(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	return nil, m.injectKernelFault(n, "kill containerd", func() error {
		return m.kernel.KillDaemon(n.index, "containerd")
	})
}

func killEdge(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	return nil, m.injectKernelFault(n, "kill the edge", func() error { return m.kernel.KillDaemon(n.index, "edge") })
}

func killShims(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	return nil, m.injectKernelFault(n, "kill the shims", func() error { return m.kernel.KillShims(n.index) })
}

func flushFirewall(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	return nil, m.injectKernelFault(n, "flush the firewall", func() error { return m.kernel.FlushFirewall(n.index) })
}

func restartNetworkManager(_ context.Context, m *model, n *node, r *rand.Rand) (func() error, error) {
	return nil, m.injectKernelFault(n, "damage the network configuration",
		func() error { return m.kernel.DamageNetwork(n.index, r) })
}

// injectKernelFault injects a fault that requires a running kernel.
func (m *model) injectKernelFault(n *node, desc string, inject func() error) error {
	if m.kernel == nil || n.off {
		return nil
	}
	m.log("FAULT %s of %s", desc, n.name)
	m.disrupt(n)
	return m.tolerate(inject(), ErrNotRunning)
}

func rebootNode(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	if n.off {
		return nil, nil
	}
	m.log("FAULT power off %s", n.name)
	m.change(n, func() {
		n.off = true
		n.killed = false
		n.frozen = false
	})
	return func() error {
		m.log("HEAL power on %s", n.name)
		err := m.cluster.PowerOn(n.index)
		m.change(n, func() { n.off = false })
		return errors.Join(err, m.applyCuts())
	}, m.cluster.PowerOff(n.index)
}

// shutDownNode reboots a machine gracefully. No task may still be running at power-off.
func shutDownNode(ctx context.Context, m *model, n *node, r *rand.Rand) (func() error, error) {
	if !n.responsive() {
		return nil, nil
	}
	m.log("FAULT shut down %s", n.name)
	m.change(n, func() { n.killed = true })
	if err := m.cluster.StopTasks(ctx, n.index); err != nil {
		return nil, err
	}
	for _, p := range m.cluster.Processes() {
		if p.Node == n.index {
			return nil, fmt.Errorf("task %s of %s is still running after the shutdown of %s", p.task(), p.allocID(),
				n.name)
		}
	}
	return rebootNode(ctx, m, n, r)
}

func rebootAll(ctx context.Context, m *model, _ *node, r *rand.Rand) (func() error, error) {
	var heals []func() error
	for _, i := range r.Perm(len(m.nodes)) {
		heal, err := rebootNode(ctx, m, m.nodes[i], r)
		if err != nil {
			return nil, err
		}
		if heal != nil {
			heals = append(heals, heal)
		}
	}
	return func() (err error) {
		for _, heal := range heals {
			err = errors.Join(err, heal())
		}
		return err
	}, nil
}

func isolateNode(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	return m.partition(n)
}

// splitCluster separates two nodes from the others. Either side may have the quorum.
func splitCluster(_ context.Context, m *model, n *node, r *rand.Rand) (func() error, error) {
	for _, other := range m.nodes {
		m.disrupt(other)
	}
	return m.partition(n, m.nodes[(n.index+1+r.IntN(len(m.nodes)-1))%len(m.nodes)])
}

// partition separates the given nodes from the others.
func (m *model) partition(side ...*node) (func() error, error) {
	var names []string
	for _, n := range side {
		names = append(names, n.name)
		m.disrupt(n)
	}
	add := func(delta int) error {
		for _, a := range side {
			for _, b := range m.nodes {
				if !slices.Contains(side, b) {
					a.cuts[b.index] += delta
					b.cuts[a.index] += delta
				}
			}
		}
		return m.applyCuts()
	}
	m.log("FAULT cut off %v", names)
	return func() error {
		m.log("HEAL reconnect %v", names)
		return add(-1)
	}, add(1)
}

// applyCuts configures the network between running machines to match the active partitions.
func (m *model) applyCuts() (err error) {
	for i, a := range m.nodes {
		for _, b := range m.nodes[:i] {
			if !a.off && !b.off {
				err = errors.Join(err, m.cluster.Cut(a.index, b.index, a.cuts[b.index] > 0))
			}
		}
	}
	return err
}
