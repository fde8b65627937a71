package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

func deathDrills() []drill {
	base := drill{
		driver: testbed.DriverContainerd, servers: 3, clients: 2, lane: 1,
		counts: []string{countOrphans, countDoubled}, prepare: spread,
	}
	any, lead := base, base
	any.name = "machine-death"
	any.boundP50 = 10 * time.Second
	any.bound = 30 * time.Second
	any.each = 10 * time.Second
	any.run = func(ctx context.Context, r *rig, i int) (time.Duration, error) {
		leader, err := r.bed.Leader(ctx)
		if err != nil {
			return 0, err
		}
		victim := r.bed.Nodes[i%len(r.bed.Nodes)]
		if victim == leader {
			victim = r.bed.Nodes[len(r.bed.Nodes)-1-i%r.drill.clients]
		}
		return die(ctx, r, victim)
	}
	lead.name = "leader-machine-death"
	lead.bound = 20 * time.Second
	lead.each = 10 * time.Second
	lead.run = func(ctx context.Context, r *rig, i int) (time.Duration, error) {
		leader, err := r.leadWith(ctx, r.bed.Nodes[i%r.drill.servers])
		if err != nil {
			return 0, err
		}
		return die(ctx, r, leader)
	}
	return []drill{any, lead}
}

// spread runs two allocations for each node.
func spread(ctx context.Context, r *rig) error {
	return r.start(ctx, work{copies: 2 * len(r.bed.Nodes)})
}

// leadWith hands leadership to a server, so that not the same node dies all the time.
func (r *rig) leadWith(ctx context.Context, n *testbed.Node) (*testbed.Node, error) {
	leader, err := r.bed.Leader(ctx)
	if err != nil || leader == n {
		return leader, err
	}
	self, err := n.API.AgentSelf(ctx)
	if err != nil {
		return nil, err
	}
	// It may have to be asked for twice: a connection to the leader from before its node rebooted is found broken by
	// the first.
	if _, err := waitfor.True(ctx, 10*time.Second, 200*time.Millisecond, func(ctx context.Context) error {
		_, err := n.API.TransferLeadership(ctx, self.NodeID, api.WriteOptions{})
		return err
	}); err != nil {
		return nil, fmt.Errorf("transfer leadership to %s: %w", n.Name, err)
	}
	_, err = waitfor.True(ctx, 10*time.Second, 20*time.Millisecond, func(ctx context.Context) (err error) {
		if leader, err = r.bed.Leader(ctx); err == nil && leader != n {
			err = fmt.Errorf("%s leads, not %s", leader.Name, n.Name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	_, err = r.bed.WaitReady(ctx, 10*time.Second)
	return leader, err
}

// die pulls the plug of a node that runs allocations, measures until as many run elsewhere, boots it again and waits
// until each allocation runs once.
func die(ctx context.Context, r *rig, victim *testbed.Node) (time.Duration, error) {
	if err := r.occupied(ctx, victim); err != nil {
		return 0, err
	}
	var others []*testbed.Node
	for _, n := range r.bed.Nodes {
		if n != victim {
			others = append(others, n)
		}
	}
	dead := len(hellos(victim))
	start := time.Now()
	if err := victim.Die(); err != nil {
		return 0, err
	}
	if _, err := waitfor.True(ctx, 3*r.drill.bound, 50*time.Millisecond, r.whole(others...)); err != nil {
		return 0, fmt.Errorf("%d allocations of %s run nowhere else: %w", dead, victim.Name, err)
	}
	took := time.Since(start)
	if err := victim.Boot(); err != nil {
		return 0, err
	}
	if err := victim.StartAgent(); err != nil {
		return 0, err
	}
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, fmt.Errorf("%s rebooted: %w", victim.Name, err)
	}
	return took, r.settled(ctx, 2*time.Second)
}

// occupied has a node run allocations: after a reboot it is empty until something moves there.
func (r *rig) occupied(ctx context.Context, n *testbed.Node) error {
	if len(hellos(n)) > 0 {
		return nil
	}
	// Stop allocations elsewhere until one comes here: the emptiest node is the best place for it.
	for range 2 * len(r.bed.Nodes) {
		p, err := r.look(ctx, r.bed.Nodes...)
		if err != nil {
			return err
		}
		if len(p.live) == 0 {
			break
		}
		r.progress("moving an allocation, so that %s has one", n.Name)
		if err := r.move(ctx, slices.Min(slices.Collect(maps.Keys(p.live)))); err != nil {
			return fmt.Errorf("move an allocation to %s: %w", n.Name, err)
		}
		if len(hellos(n)) > 0 {
			return nil
		}
	}
	return fmt.Errorf("no allocation comes to %s", n.Name)
}

// move stops an allocation and waits until it has ended. It runs on beside the next one until that is healthy, which
// would count as doubled.
func (r *rig) move(ctx context.Context, id string) error {
	if _, err := r.bed.Nodes[0].API.StopAllocation(ctx, id, api.WriteOptions{}); err != nil {
		return err
	}
	_, err := waitfor.True(ctx, time.Minute, 50*time.Millisecond, func(ctx context.Context) error {
		p, err := r.look(ctx, r.bed.Nodes...)
		if err != nil {
			return err
		}
		if _, runs := p.live[id]; runs {
			return fmt.Errorf("allocation %s still runs", id)
		}
		return r.whole(r.bed.Nodes...)(ctx)
	})
	return err
}

// settled waits until every slot has one allocation and nothing else runs, and still does a while later. What is wrong
// then is counted.
func (r *rig) settled(ctx context.Context, while time.Duration) error {
	_, err := waitfor.True(ctx, time.Minute, 100*time.Millisecond, r.whole(r.bed.Nodes...))
	if err == nil {
		_ = pause.For(ctx, while)
		// One look may fall between an end and its report.
		_, err = waitfor.True(ctx, 2*time.Second, 100*time.Millisecond, r.whole(r.bed.Nodes...))
	}
	if err == nil {
		return nil
	}
	p, lookErr := r.look(ctx, r.bed.Nodes...)
	if lookErr != nil {
		return lookErr
	}
	r.tally.extra[countOrphans] += p.orphans
	r.tally.extra[countDoubled] += p.doubled
	for _, x := range p.live {
		r.progress("%s runs as %s on %s, placed at index %d", x.Name, x.ID, x.NodeName, x.CreateIndex)
	}
	return fmt.Errorf("settle: %w", err)
}
