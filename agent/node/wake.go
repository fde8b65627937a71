package node

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

const (
	// wakeInterval is how often the leader is queried while requests are held.
	wakeInterval = 500 * time.Millisecond
	// wakeTimeout limits one query. Half of it is left for other servers if the first does not respond.
	wakeTimeout = 2 * time.Second
	// noLeaderAfter is how long the queries may fail before the held requests do. It outlasts an election.
	noLeaderAfter = 3500 * time.Millisecond
)

// ingress is the node's reverse proxy, as far as scaling needs it.
type ingress interface {
	Traffic(ctx context.Context, pause ...state.ServiceKey) ([]proxy.Traffic, error)
	Waiting() ([]state.ServiceKey, <-chan struct{})
	Refuse([]proxy.Refusal)
}

// localIngress is a reverse proxy in the agent's own process, for simulations.
type localIngress struct{ *proxy.Proxy }

// Traffic pauses the given services and returns the traffic counters.
func (l localIngress) Traffic(_ context.Context, pause ...state.ServiceKey) ([]proxy.Traffic, error) {
	l.Pause(pause)
	return l.Proxy.Traffic(), nil
}

// ingress returns the node's reverse proxy, or nil if it has none.
func (c *Client) ingress() ingress {
	switch {
	case c.edge != nil:
		return c.edge
	case c.cfg.Proxy != nil:
		return localIngress{c.cfg.Proxy}
	}
	return nil
}

// wakeLoop requests that the leader wake the services for which the ingress holds requests. It repeats that for as long
// as they are held, so it does not matter which leader or agent process was there when they arrived.
func (c *Client) wakeLoop(ctx context.Context, in ingress) error {
	var sent []state.ServiceKey
	var due, failingSince time.Time
	for {
		waiting, changed := in.Waiting()
		unsent := func(k state.ServiceKey) bool { return !slices.Contains(sent, k) }
		if len(waiting) == 0 {
			sent, failingSince = nil, time.Time{}
		} else if start := time.Now(); slices.ContainsFunc(waiting, unsent) || !start.Before(due) {
			refusals, err := c.wake(ctx, waiting)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err == nil {
				failingSince = time.Time{}
			} else if failingSince.IsZero() {
				failingSince = start
			}
			if err != nil && time.Since(failingSince) >= noLeaderAfter {
				// No condition: the overview reports a missing leader and a node that cannot reach the servers.
				c.log.Debug("cannot wake services", "services", len(waiting), "error", err)
				refusals = refuseAll(waiting, "the cluster cannot start it at the moment")
			}
			in.Refuse(refusals)
			sent, due = waiting, start.Add(wakeInterval)
			continue
		}
		var repeat <-chan time.Time
		if len(waiting) > 0 {
			repeat = time.After(time.Until(due))
		}
		select {
		case <-changed:
		case <-repeat:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wake sends one request to the leader.
func (c *Client) wake(ctx context.Context, services []state.ServiceKey) (refusals []proxy.Refusal, err error) {
	ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()
	req := &api.WakeRequest{NodeID: c.cfg.NodeID, ClusterID: c.agent.ClusterID(),
		Services: services[:min(len(services), api.MaxWakeServices)]}
	err = c.peers.EachWithin(ctx, wakeTimeout/2, func(ctx context.Context, peer *api.Client) error {
		resp, err := peer.NodeWake(ctx, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Refused {
			refusals = append(refusals, proxy.Refusal(r))
		}
		return nil
	})
	return refusals, err
}

func refuseAll(services []state.ServiceKey, reason string) (all []proxy.Refusal) {
	for _, k := range services {
		all = append(all, proxy.Refusal{Service: k, Reason: reason})
	}
	return all
}
