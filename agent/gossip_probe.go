package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/status/condition"
)

const (
	gossipProbeInterval = 4 * time.Second
	gossipProbeTimeout  = 1500 * time.Millisecond
	// gossipPings is how many gossip pings are tried before a probe fails.
	gossipPings = 4
	// An agent probes the members that follow it by ID, until liveSuccessors of them are alive. Two failing paths show
	// which node is at fault.
	liveSuccessors, maxSuccessors = 2, 4
)

// watchGossip maintains the condition GossipFailing until ctx is canceled.
func (a *Agent) watchGossip(ctx context.Context) error {
	tick := time.NewTicker(gossipProbeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}

		var mu sync.Mutex
		var probes sync.WaitGroup
		failures := map[string]error{}
		targets := a.gossipTargets()
		switch _, port := splitAddr(a.addrs.gossip); {
		case a.missesSite():
			failures[""] = fmt.Errorf("no other member of site %s can be joined on TCP port %d; a machine in another "+
				"network needs another --site", site.Name(a.cfg.Site), port)
		case a.missesPool(targets):
			failures[""] = fmt.Errorf("no member can be joined on TCP port %d", port)
		}
		for _, m := range targets {
			probes.Go(func() {
				if err := a.probeGossip(ctx, m); err != nil {
					mu.Lock()
					defer mu.Unlock()
					failures[m.ID] = err
				}
			})
		}
		probes.Wait()

		if condition.ObserveAll(ctx, state.ConditionGossipFailing, failures) && a.client != nil {
			a.client.LookAgain()
		}
	}
}

// missesSite reports whether this agent is alone in the pool of its site, although the servers list other members.
// They may have the same private address.
func (a *Agent) missesSite() bool {
	return len(a.sites.poller.Seeds()) > 1 && len(a.members.gossip.Members()) == 1
}

// missesPool reports whether this agent is alone in a pool that should have other members.
func (a *Agent) missesPool(targets []gossip.Member) bool {
	public := a.members.public
	if public == nil {
		return len(targets) == 0 && a.expectsMembers()
	}

	missesSite := len(a.members.gossip.Members()) == 1 && a.expectsMembers()
	missesPublic := len(public.Members()) == 1 && len(a.publicSeeds()) > 0
	return missesSite || missesPublic
}

// expectsMembers reports whether this agent tries to join gossip, and reaches a leader on another machine.
func (a *Agent) expectsMembers() bool {
	if a.client == nil || a.client.Health() != nil || len(a.retryJoin()) == 0 {
		return false
	}
	leader, _ := a.client.Leader()
	return leader != "" && leader != a.NodeID()
}

// gossipTargets returns the members to probe. They include dead ones, because a blocked member appears dead.
func (a *Agent) gossipTargets() (targets []gossip.Member) {
	all := slices.DeleteFunc(a.members.all(), func(m gossip.Member) bool { return !a.members.sharesPool(m) })
	self := slices.IndexFunc(all, func(m gossip.Member) bool { return m.ID == a.NodeID() })

	live := 0
	for i := 1; i < len(all) && live < liveSuccessors && len(targets) < maxSuccessors; i++ {
		m := all[(self+i)%len(all)]
		if m.Status == gossip.Left || a.hasTombstone(m.ID) {
			continue
		}
		if m.Status == gossip.Alive {
			live++
		}
		targets = append(targets, m)
	}
	return targets
}

// probeGossip returns an error if a member's gossip port is unreachable although its agent responds on the RPC port.
func (a *Agent) probeGossip(ctx context.Context, m gossip.Member) error {
	var blocked []string
	if !a.members.poolOf(m.ID).Connects(m.ID, gossipProbeTimeout) {
		blocked = append(blocked, "TCP")
	}

	replied := false
	for i := 0; i < gossipPings && !replied && ctx.Err() == nil; i++ {
		replied = a.members.Ping(m.ID)
	}
	if !replied {
		blocked = append(blocked, "UDP")
	}
	if len(blocked) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, gossipProbeTimeout)
	defer cancel()
	client := a.peers.To
	if m.Server {
		client = a.peers.Server // needs no handshake with a server that may be overloaded
	}
	if pong, err := client(m.PeerAddr).Ping(ctx); err != nil || pong.NodeID != m.ID {
		return nil // an agent that is stopped or unreachable is reported as such
	}

	_, port := splitAddr(m.Addr)
	return fmt.Errorf("packets on %s port %d are lost", strings.Join(blocked, " and "), port)
}
