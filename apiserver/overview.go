package apiserver

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/health/affected"
	"github.com/drover-io/drover/state"
)

// The overview reads much of the state, so it is cached for stale reads, which every open UI page makes. Its lifetime
// is overviewLifetimeFactor times its build time, within these limits, so that the UI cannot slow an overloaded
// cluster.
const (
	minOverviewLifetime    = 2 * time.Second
	maxOverviewLifetime    = 10 * time.Second
	overviewLifetimeFactor = 50
)

func overviewHandlers() handlers {
	return handlers{
		"overview":     respond(readOverview),
		"job.problems": read(readJobProblems, nil),
	}
}

// cachedOverview is the overview of all namespaces.
type cachedOverview struct {
	value   *state.Overview
	gzipped func() (*encoded, error) // encodes and compresses value on first use
}

func readOverview(c *call) (any, error) {
	if !c.canSeeAll() {
		out := c.s.overviewOf(c.canSee)
		c.index = out.Index
		return c.grant.visibleOverview(out), nil
	}
	o := c.s.fullOverview(c.opts.stale)
	c.index = o.value.Index
	if !c.grant.Everywhere(api.CapReadLogs) {
		return c.grant.visibleOverview(o.value), nil
	}
	if c.acceptsStaleGzip() {
		return o.gzipped()
	}
	return o.value, nil
}

// Overview returns the health of the cluster as seen by this server. The result may be a few seconds old.
func (s *Server) Overview() *state.Overview { return s.fullOverview(true).value }

// fullOverview returns the overview of all namespaces. It reuses the cached overview only if stale is set.
func (s *Server) fullOverview(stale bool) cachedOverview {
	o, _ := s.cache.overview.Get(struct{}{}, overload.CachePolicy[cachedOverview]{ // Build cannot fail
		Build:    func() (cachedOverview, error) { return s.buildOverview(), nil },
		Valid:    func(_ cachedOverview, expired bool) bool { return stale && !expired },
		Lifetime: overviewLifetime,
		Coalesce: true,
	})
	return o
}

func overviewLifetime(buildTime time.Duration) time.Duration {
	return min(max(minOverviewLifetime, overviewLifetimeFactor*buildTime), maxOverviewLifetime)
}

func (s *Server) buildOverview() cachedOverview {
	v := s.overviewOf(func(string) bool { return true })
	return cachedOverview{value: v, gzipped: sync.OnceValues(func() (*encoded, error) {
		out, err := encode(v, false)
		if err != nil {
			return nil, err
		}
		out.etag, out.index = entityTag(out.data), v.Index
		out.data, out.gzipped = gzipBytes(out.data), true
		return out, nil
	})}
}

// overviewOf returns the overview of the namespaces for which visible returns true.
func (s *Server) overviewOf(visible func(namespace string) bool) *state.Overview {
	o, _ := s.indexedOverview(visible)
	return o
}

// indexedOverview is like overviewOf, but also returns the problems by job.
func (s *Server) indexedOverview(visible func(namespace string) bool) (*state.Overview, *affected.Index) {
	snap := s.b.State.Snapshot()
	o := s.b.Decider.Overview(snap, s.clusterHealth(), visible, max(snap.LatestTime(), s.b.Now()))
	s.suggestReconnect(o)
	return o, affected.Annotate(snap, o, visible)
}

// clusterHealth returns the status of the servers as seen by this server.
func (s *Server) clusterHealth() state.ClusterHealth {
	b := &s.b
	h := state.ClusterHealth{Name: s.self().Region, Servers: []state.ServerHealth{}}
	voters := map[string]bool{}
	for _, p := range b.Cluster.RaftPeers() {
		if p.Voter {
			voters[p.ID] = true
		}
	}
	alive := 0
	for _, m := range b.Cluster.Members() {
		if !m.Server || m.Status == api.MemberLeft && !voters[m.ID] {
			continue
		}
		server := state.ServerHealth{ID: m.ID, Name: m.Name, Alive: m.Status == api.MemberAlive, Voter: voters[m.ID],
			Leader: m.Leader, HTTPAddr: m.HTTPAddr, Full: m.Full, ACME: m.ACME,
			GossipAddr: net.JoinHostPort(m.Addr, strconv.Itoa(m.Port)), Site: m.Site, PublicAddress: m.PublicAddress}
		if server.Alive && server.Voter {
			alive++
		}
		if server.Leader {
			h.Leader = m.Name
		}
		h.Servers = append(h.Servers, server)
	}
	h.Servers = append(h.Servers, s.unlistedVoters(h.Servers)...)
	h.Voters = len(voters)
	h.MayFail = max(0, alive-(h.Voters/2+1))
	if b.Cluster.IsLeader() {
		for _, pool := range b.Decider.Guard().Pools {
			if pool.Holding {
				h.Held = append(h.Held, pool.Reason)
			}
		}
	}
	return h
}

// unlistedVoters returns the voters that are missing from gossip, which drops a failed member after a day or on
// restart.
func (s *Server) unlistedVoters(listed []state.ServerHealth) (out []state.ServerHealth) {
	snap := s.b.State.Snapshot()
	for _, p := range s.b.Cluster.RaftPeers() {
		if !p.Voter || slices.ContainsFunc(listed, func(h state.ServerHealth) bool { return h.ID == p.ID }) {
			continue
		}
		name := p.Node
		if n := snap.Node(p.ID); n != nil {
			name = n.Name
		} else if m := snap.TrustedNode(p.ID); m != nil {
			name = m.Name
		}
		out = append(out, state.ServerHealth{ID: p.ID, Name: cmp.Or(name, p.ID), Voter: true})
	}
	return out
}
