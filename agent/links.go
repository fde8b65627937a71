package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
	"github.com/drover-io/drover/status/condition"
)

const (
	// linkCheckInterval is how often an agent in a small cluster tests its peer port.
	linkCheckInterval = 5 * time.Second
	// dialBackTimeout limits the test connection. It allows for one lost packet.
	dialBackTimeout = 2 * time.Second
	// maxLinkTesters is how many members must agree that a test has failed.
	maxLinkTesters = 5
)

// links tests the peer port in both directions, and implements apiserver.Links.
type links struct{ *Agent }

// watch maintains the conditions PeerPortBlocked and ServersUnreachable until ctx is canceled. It asks one member to
// connect to this agent, and several once that has failed.
func (l links) watch(ctx context.Context) error {
	for failing := false; pause.For(ctx, l.interval(failing)) == nil; {
		testers := l.testers()
		if !failing {
			testers = testers[:min(1, len(testers))]
		}

		confirms := failing
		inbound, outbound := l.test(ctx, testers)
		failing = inbound != nil || outbound != nil
		if failing && !confirms {
			continue
		}

		l.conditions.Observe(state.ConditionPeerPortBlocked, l.addrs.local, inbound)
		l.conditions.Observe(state.ConditionServersUnreachable, "", outbound)
	}
	return ctx.Err()
}

// interval grows with the square of the lease period, so that 5,000 nodes make ten tests a second.
func (l links) interval(failing bool) time.Duration {
	period := time.Second
	if l.server == nil {
		period = l.client.Period()
	}
	if failing {
		return period
	}
	return time.Duration(float64(linkCheckInterval) * period.Seconds() * period.Seconds())
}

// testers returns some of the other live servers, or workers if this is the only one.
func (l links) testers() []gossip.Member {
	unsuitable := func(m gossip.Member) bool {
		return m.ID == l.NodeID() || m.Status != gossip.Alive
	}
	all := slices.DeleteFunc(l.members.AliveServers(), unsuitable)
	if len(all) == 0 && l.server != nil {
		all = slices.DeleteFunc(l.members.all(), unsuitable)
	}
	return all[:min(len(all), maxLinkTesters)]
}

// test asks members to connect to this agent. inbound is set if all that tried have failed, and outbound if they are
// servers that respond only to gossip.
func (l links) test(ctx context.Context, testers []gossip.Member) (inbound, outbound error) {
	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout+time.Second)
	defer cancel()

	results, errs := make([]*api.Diagnosis, len(testers)), make([]error, len(testers))
	req := &api.ProbeMeRequest{NodeID: l.NodeID(), PeerAddr: l.addrs.peer}
	var wg sync.WaitGroup
	for i, m := range testers {
		client := l.peers.To
		if m.Server {
			client = l.peers.Server // shares the connections of the node's other requests
		}
		wg.Go(func() { results[i], errs[i] = client(m.PeerAddr).ProbeMe(ctx, req) })
	}
	wg.Wait()

	var blocked, silent []string
	for i, m := range testers {
		switch {
		case m.Server && noResponse(errs[i]):
			silent = append(silent, m.Name+" at "+m.PeerAddr)
		case errs[i] != nil || len(results[i].Probes) == 0: // it has not tried
		case results[i].Probes[0].Status == api.FindingOK:
			return nil, nil
		default:
			blocked = append(blocked, m.Name)
		}
	}

	if len(blocked) > 0 {
		inbound = fmt.Errorf("%s cannot connect to %s", strings.Join(blocked, ", "), site.Describe(l.addrs.peer))
		if l.cfg.Location().Public() {
			inbound = fmt.Errorf("%w, its --public-address", inbound)
		}
	}

	// Gossip lists a server as alive for some seconds after it has died.
	gossips := func(m gossip.Member) bool { return l.members.Ping(m.ID) }
	if len(silent) == len(testers) && slices.ContainsFunc(testers, gossips) {
		outbound = fmt.Errorf("gossip works, but there is no response from %s", strings.Join(silent, ", "))
	}
	return inbound, outbound
}

func noResponse(err error) bool {
	return errors.Is(err, api.ErrUnreachable) || errors.Is(err, api.ErrTimeout) ||
		errors.Is(err, context.DeadlineExceeded)
}

// DialBack implements apiserver.Links.
func (l links) DialBack(ctx context.Context, nodeID, addr string) (*api.Diagnosis, error) {
	if known, _ := l.members.PeerAddr(nodeID); known != addr {
		return nil, api.NewError(api.CodeNotFound, "try again", "gossip does not list node %s at that address", nodeID)
	}

	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	probe := api.PortProbe{Addr: addr, Protocol: "tcp", Purpose: api.PurposeRPC, Status: api.FindingFailed}
	if conn, err := l.dialUnverified(ctx, addr); err == nil {
		closeQuietly(conn)
		probe.Status = api.FindingOK
	}
	return &api.Diagnosis{Probes: []api.PortProbe{probe}}, nil
}

// Substitute implements apiserver.Links.
func (l links) Substitute() string {
	_, addr := l.server.Substitute()
	return addr
}

// LeaderElsewhere implements apiserver.Links.
func (l links) LeaderElsewhere() bool {
	return slices.ContainsFunc(l.members.AliveServers(), func(m gossip.Member) bool {
		return m.Leads && m.ID != l.NodeID()
	})
}

// Isolation implements apiserver.Links.
func (l links) Isolation() error { return l.failure(state.ConditionServersUnreachable) }

// LogFailure implements apiserver.Links.
func (l links) LogFailure() error { return l.failure(state.ConditionRaftLogFailing) }

// failure describes a condition of this agent, or returns nil if it is not raised.
func (l links) failure(code state.ConditionCode) error {
	for _, c := range l.conditions.List() {
		if c.Code == code {
			return fmt.Errorf("node %s %s: %s", l.cfg.Name, condition.KindOf(code).Summary, c.Message)
		}
	}
	return nil
}
