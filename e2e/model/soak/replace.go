package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// replaceMachine removes a machine from a converged cluster, either dead or after a drain. It then joins a new machine
// with the same name and address, using an invitation that specifies no role. A server must be replaced by a server.
func (m *model) replaceMachine(ctx context.Context, r *rand.Rand) error {
	n, err := m.pickNodeWithoutVolumes(ctx, r)
	if err != nil {
		return err
	}
	dead := r.IntN(2) == 0
	m.log("node remove %s (dead: %t)", n.name, dead)
	m.disrupt(n)
	m.backups.disturbed = true
	if dead {
		m.change(n, func() { n.off, n.removed = true, true })
		err = m.cluster.PowerOff(n.index)
	} else {
		err = m.drainAndWait(ctx, n)
	}
	if err != nil {
		return err
	}
	if err := m.removeMachine(ctx, n); err != nil {
		return fmt.Errorf("remove %s: %w", n.name, err)
	}
	if dead {
		err = m.failOverIdleLedger(ctx, n)
	} else {
		err = m.awaitExit(ctx, n)
	}
	if err != nil {
		return err
	}
	if err := m.joinMachine(ctx, n); err != nil {
		return fmt.Errorf("join a new %s: %w", n.name, err)
	}
	return m.converge(ctx)
}

// expectsExit reports whether a node's agent has been removed, or stopped by a fault that has not healed yet.
func (m *model) expectsExit(n *node) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return n.removed || n.off || n.killed
}

// pickNodeWithoutVolumes picks a node whose removal plan reports no data loss.
func (m *model) pickNodeWithoutVolumes(ctx context.Context, r *rand.Rand) (*node, error) {
	for _, i := range r.Perm(len(m.nodes)) {
		plan, err := m.planRemoval(ctx, m.nodes[i])
		if err != nil {
			return nil, err
		}
		// The ledger has a replica, and I21 checks what it loses.
		unreplicated := func(v api.RemovalVolume) bool { return !strings.HasPrefix(v.Name, ledgerVolume) }
		if !slices.ContainsFunc(plan.Volumes, unreplicated) { // if the plan is wrong, I9 fails
			return m.nodes[i], nil
		}
	}
	return nil, errors.New("the removal plan of every node reports the loss of a volume")
}

func (m *model) planRemoval(ctx context.Context, n *node) (plan *api.RemovalPlan, err error) {
	err = m.call(ctx, func(ctx context.Context, c *api.Client) (err error) {
		plan, err = c.PlanRemoval(ctx, n.id)
		return err
	})
	return plan, err
}

// drainAndWait drains a node and waits until it is empty. The model sends it no further requests.
func (m *model) drainAndWait(ctx context.Context, n *node) error {
	defer m.change(n, func() { n.off, n.removed = true, true })
	if err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.DrainNode(ctx, n.id, api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Minute}}, w))
	}); err != nil {
		return err
	}
	return m.eventually(ctx, func() error {
		plan, err := m.planRemoval(ctx, n)
		if err == nil && plan.Allocations > 0 {
			err = fmt.Errorf("%d allocations are left on %s", plan.Allocations, n.name)
		}
		return err
	})
}

// removeMachine repeats the removal request until the removal is complete. The request must be idempotent.
func (m *model) removeMachine(ctx context.Context, n *node) error {
	return m.eventually(ctx, func() error {
		if err := m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
			return errOf(c.RemoveNode(ctx, n.id, w))
		}); err != nil {
			return err
		}
		plan, err := m.planRemoval(ctx, n)
		if err == nil && (!plan.Removed || plan.Pending != "") {
			err = fmt.Errorf("the removal is not complete: %+v", plan.RemovalStatus)
		}
		return err
	})
}

// awaitExit waits for the agent of a removed machine to exit, and then powers the machine off.
func (m *model) awaitExit(ctx context.Context, n *node) error {
	if err := m.eventually(ctx, func() error {
		if m.cluster.Exited(n.index) == nil {
			return fmt.Errorf("I11: the agent of %s keeps running after its removal", n.name)
		}
		return nil
	}); err != nil {
		return err
	}
	return m.cluster.PowerOff(n.index)
}

func (m *model) joinMachine(ctx context.Context, n *node) error {
	m.log("join a new %s", n.name)
	if err := m.cluster.Reinstall(ctx, n.index); err != nil {
		return err
	}
	m.change(n, func() { n.off, n.removed = false, false })
	return m.eventually(ctx, func() error {
		return m.try(ctx, func(ctx context.Context, c *api.Client) error {
			found, err := c.FindNode(ctx, n.name, api.QueryOptions{})
			if err == nil {
				m.change(n, func() { n.id = found.ID })
			}
			return err
		})
	})
}

// membersAreKnown checks I11: all nodes, gossip members and Raft peers are machines of the model, and the desired
// number of servers are voters.
func membersAreKnown(ctx context.Context, m *model, v *view) error {
	var ids []string
	for _, n := range v.nodes {
		ids = append(ids, n.ID)
	}
	err := m.try(ctx, func(ctx context.Context, c *api.Client) error {
		conf, _, err := c.RaftConfiguration(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		for _, p := range conf.Servers {
			ids = append(ids, p.ID)
			if !p.Voter || len(conf.Servers) != state.DefaultWantedServers {
				return fmt.Errorf("the Raft configuration is %+v", conf.Servers)
			}
		}
		gossip, err := c.AgentMembers(ctx)
		if err != nil {
			return err
		}
		for _, member := range gossip.Members {
			ids = append(ids, member.ID)
		}
		return nil
	})
	for _, id := range ids {
		if !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.id == id }) {
			return fmt.Errorf("machine %s was removed and is still listed", id)
		}
	}
	return err
}
