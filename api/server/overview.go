package server

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// overviewLasts is how long an overview is answered again to whoever takes stale answers, as every open page does: it
// reads much of the state.
const overviewLasts = 2 * time.Second

// One that takes long to make lasts so many times as long, up to a bound: pages must not slow a cluster in trouble.
const overviewShare, overviewLongest = 50, 10 * time.Second

func overviewHandlers() handlers {
	return handlers{
		"overview": answer(readOverview),
	}
}

// lastOverview is the newest overview, made by whoever asks first; others wait for that.
type lastOverview struct {
	mu    sync.Mutex
	until time.Time
	out   *state.Overview
	sent  *encoded // compressed, as every open page gets it; nil until one asks
}

func readOverview(c *call) (any, error) {
	if !c.seesAll() {
		out := c.s.overviewOf(c.sees)
		c.index = out.Index
		return out, nil
	}
	if c.opts.stale && !c.opts.pretty && c.takesZip() {
		out, err := c.s.sentOverview()
		if err == nil {
			c.index = out.index
		}
		return out, err
	}
	out := c.s.readOverview(c.opts.stale)
	c.index = out.Index
	return out, nil
}

// Overview says whether the cluster is well, as this server saw it some seconds ago.
func (s *Server) Overview() *state.Overview { return s.readOverview(true) }

func (s *Server) readOverview(stale bool) *state.Overview {
	s.overview.mu.Lock()
	defer s.overview.mu.Unlock()
	return s.makeOverview(stale)
}

// sentOverview is the overview in the form in which all pages get it, made once for all of them.
func (s *Server) sentOverview() (*encoded, error) {
	o := &s.overview
	o.mu.Lock()
	defer o.mu.Unlock()
	v := s.makeOverview(true)
	if o.sent == nil {
		out, err := encode(v, false)
		if err != nil {
			return nil, err
		}
		out.tag, out.index = entityTag(out.data), v.Index
		out.data, out.zipped = zip(out.data), true
		o.sent = out
	}
	return o.sent, nil
}

// makeOverview makes a new overview unless the last one will do. The caller holds its lock.
func (s *Server) makeOverview(stale bool) *state.Overview {
	o := &s.overview
	if !stale || time.Now().After(o.until) {
		began := time.Now()
		o.out = s.overviewOf(func(string) bool { return true })
		lasts := min(max(overviewLasts, overviewShare*time.Since(began)), overviewLongest)
		o.until, o.sent = time.Now().Add(lasts), nil
	}
	return o.out
}

// overviewOf is the overview of the namespaces that are wanted.
func (s *Server) overviewOf(sees func(namespace string) bool) *state.Overview {
	snap := s.b.State.Snapshot()
	return s.b.Decider.Overview(snap, s.clusterHealth(), sees, max(snap.LatestTime(), s.b.Now()))
}

// clusterHealth is how the servers stand, as this one sees them.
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
		one := state.ServerHealth{ID: m.ID, Name: m.Name, Alive: m.Status == api.MemberAlive, Voter: voters[m.ID],
			Leader: m.Leader, HTTPAddr: m.HTTPAddr, Full: m.Full,
			GossipAddr: net.JoinHostPort(m.Addr, strconv.Itoa(m.Port))}
		if one.Alive && one.Voter {
			alive++
		}
		if one.Leader {
			h.Leader = m.Name
		}
		h.Servers = append(h.Servers, one)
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

// unlistedVoters are the voters that gossip does not know: it forgets a failed member after a day, or at a restart.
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
