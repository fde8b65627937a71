package server

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/netleader"
	"github.com/drover-io/drover/state"
)

// syncNetTable keeps the network table up to date with the state until ctx is canceled.
func (s *Server) syncNetTable(ctx context.Context) error {
	for {
		w := s.store.Watch(state.KeyAll())
		start := time.Now()
		wait := time.Duration(0)
		if snap := s.store.Snapshot(); s.net.Update(snap) {
			wait = netleader.BatchDelay(snap.NodeCount())
		}
		wait = max(wait, netIdleFactor*time.Since(start))
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		select {
		case <-w.C():
		case <-ctx.Done():
			w.Stop()
			return ctx.Err()
		}
	}
}

// Network returns the network table changes that a node lacks, waiting up to req.Wait for one. It returns nil if there
// is none.
func (s *Server) Network(ctx context.Context, _ apiserver.Caller, req *api.NetworkRequest) ([]byte, error) {
	if err := errors.Join(s.checkCluster(req.ClusterID, "node "+req.NodeID), s.checkLeaderContact()); err != nil {
		return nil, err
	}
	if leader, _ := s.raft.Leader(); leader != "" && leader != s.cfg.NodeID && !s.Replicating() {
		return nil, api.NewError(api.CodeUnavailable, "try another server",
			"this server has not caught up with the leader since it started")
	}
	until := time.Now().Add(min(max(0, req.Wait), api.MaxPollWait))
	for waited := false; ; waited = true {
		if err := s.checkLog(); err != nil {
			return nil, err
		}
		encode, changed, nodes := s.net.Poll(req)
		if encode != nil {
			if waited {
				if _, err := waitFor(ctx, req.Closing, nil, netleader.StaggerDelay(req.NodeID, nodes)); err != nil {
					return nil, err
				}
			}
			return encode()
		}
		if retry, err := waitFor(ctx, req.Closing, changed, time.Until(until)); !retry {
			return nil, err
		}
	}
}

// netIdleFactor limits the CPU time of syncNetTable, which sleeps this many times as long as each update took.
const netIdleFactor = 9

// Catalog returns the changes to the Consul-compatible catalog that an agent lacks, waiting up to req.Wait for one.
func (s *Server) Catalog(ctx context.Context, req *api.CatalogRequest) (*api.CatalogUpdate, error) {
	if err := errors.Join(s.checkCluster(req.ClusterID, "node "+req.NodeID), s.checkLeaderContact()); err != nil {
		return nil, err
	}
	behind := api.NewError(api.CodeUnavailable, "try another server", "this server has not caught up with the leader")
	if !s.hasCurrentState(req.Index == 0) {
		return nil, behind // an incomplete catalog would make proxies drop routes
	}
	until := time.Now().Add(min(max(0, req.Wait), api.MaxPollWait))
	for waiting := true; ; {
		w := s.store.Watch(state.KeyIndex()) // KeyAll does not fire for policies and tokens
		c := s.catalog.Build(s.store.Snapshot, s.members.AliveServers())
		if c.Behind(req) && !waiting {
			w.Stop()
			return nil, behind
		} else if !c.Behind(req) && (c.Differs(req) || !waiting) {
			w.Stop()
			return c.Diff(req.Hashes), nil
		}
		snap := s.store.Snapshot()
		var err error
		if c.Reflects(snap) {
			waiting, err = waitFor(ctx, req.Closing, w.C(), time.Until(until))
		}
		w.Stop()
		if err == nil && waiting {
			err = pause.For(ctx, netleader.BatchDelay(snap.NodeCount()))
		}
		if err != nil {
			return nil, err
		}
		waiting = waiting && time.Now().Before(until)
	}
}

// hasCurrentState reports whether this server leads or follows a leader. If strict is set, a follower must also have
// applied every entry that it knows to be committed.
func (s *Server) hasCurrentState(strict bool) bool {
	if leader, _ := s.raft.Leader(); leader == "" || leader == s.cfg.NodeID {
		return s.Leads()
	}
	return s.Replicating() && (!strict || s.raft.CommitIndex() <= s.raft.AppliedIndex())
}

// netController returns the controller of floating IPs and relays.
func (t *term) netController() *netleader.Controller {
	return &netleader.Controller{
		Snapshot: t.s.store.Snapshot, Term: t.number, Now: t.clock.Now, Location: t.s.cfg.Location(),
		Commit: t.commit, Observe: t.observe, Dial: t.s.cfg.Dial, Log: t.log,
	}
}
