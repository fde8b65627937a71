package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/nodes/liveness"
	"github.com/drover-io/drover/state"
)

var (
	_ apiserver.NodeProtocol   = (*Server)(nil)
	_ apiserver.ServerProtocol = (*Server)(nil)
)

// leaderTerm returns the current term, or api.ErrNotLeader if this server is not the leader.
func (s *Server) leaderTerm() (*term, error) {
	if t := s.term.Load(); t != nil {
		return t, nil
	}
	return nil, api.ErrNotLeader
}

// checkCluster rejects an agent that belongs to another cluster.
func (s *Server) checkCluster(theirs, agentName string) error {
	ours := s.store.Snapshot().ClusterID()
	if theirs == "" || ours == "" || theirs == ours {
		return nil
	}
	return api.NewError(api.CodeForbidden,
		"use a new data directory for the agent, or point retry_join at its original cluster",
		"%s belongs to cluster %s, but this is cluster %s", agentName, theirs, ours)
}

// Register stores a node's description of itself.
func (s *Server) Register(
	ctx context.Context, caller apiserver.Caller, req *api.RegisterRequest,
) (*api.RegisterResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if req.Node == nil || req.Node.ID == "" || req.Node.ID != caller.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "agent %q cannot register node %q", caller.NodeID,
			nodeID(req.Node))
	}
	name := "node " + req.Node.Name
	if err := errors.Join(s.checkMember(req.Node.ID, 0), s.checkCluster(req.ClusterID, name)); err != nil {
		return nil, err
	}
	if req.CheckDuplicate {
		return s.checkDuplicate(ctx, req.Node.ID)
	}
	if req.Duplicate != "" || superseded(s.store.Snapshot().Node(req.Node.ID), req) {
		s.recordDuplicate(req.Node, req.Duplicate)
		return &api.RegisterResponse{Duplicate: true}, nil
	}
	if err := errors.Join(s.checkHistory(req.History, name), s.store.Snapshot().CheckPool(req.Node)); err != nil {
		return nil, err
	}
	if err := checkAgentLevel(name, req.Node.Level); err != nil { // requests about duplicates state no level
		return nil, err
	}
	if err := s.checkLocation(ctx, req.Node); err != nil {
		return nil, err
	}
	if err := s.checkClaims(ctx, req.Node); err != nil {
		return nil, err
	}
	moved := s.addressChanged(ctx, t, req.Node)
	value, index, err := s.commit(ctx, state.RegisterNode{
		Node: s.store.Snapshot().KeepNetKey(req.Node), Moved: moved, Time: t.clock.Now(),
	})
	if err != nil {
		return nil, err
	}
	result, ok := value.(state.RegisterNodeResult)
	if !ok {
		return nil, fmt.Errorf("register node %s: unexpected result %T", req.Node.ID, value)
	}
	t.leases.Renew(req.Node.ID, req.Node.Boot, time.Now())
	snap := s.store.Snapshot()
	pods := api.PodNetwork{Range: snap.PodRange()}
	if n := snap.Node(req.Node.ID); n != nil {
		pods.Node = n.Number
	}
	return &api.RegisterResponse{
		ClusterID: snap.ClusterID(), Level: snap.Level(), Generation: result.Generation, Boot: result.Boot,
		RestoreGeneration: snap.Generation(), Index: index, LeasePeriod: liveness.LeasePeriod(snap.NodeCount()),
		Pods: pods,
	}, nil
}

func nodeID(n *state.Node) string {
	if n == nil {
		return ""
	}
	return n.ID
}

// Poll renews a node's lease and returns its assignments. It responds as soon as something has changed since the
// requested index, or after req.Wait.
func (s *Server) Poll(ctx context.Context, caller apiserver.Caller, req *api.PollRequest) (*api.PollResponse, error) {
	if req.NodeID != caller.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "agent %q cannot poll for node %q", caller.NodeID, req.NodeID)
	}
	if err := errors.Join(s.checkMember(req.NodeID, req.Index),
		s.checkCluster(req.ClusterID, "node "+req.NodeID)); err != nil {
		return nil, err
	}
	if err := errs.First(s.checkLeaderContact(), s.checkLevel()); err != nil {
		return nil, err
	}
	if err := s.checkHistory(api.History{Epoch: req.Epoch, Generation: req.RestoreGeneration},
		"node "+req.NodeID); err != nil {
		return nil, err
	}
	s.renewLease(req)
	s.window.release(req.NodeID)
	wait := min(max(0, req.Wait), api.MaxPollWait)
	if req.Since == 0 {
		wait = 0 // a full update never waits
	}
	if wait > 0 {
		deferred, err := s.awaitChanges(ctx, req, wait)
		if err != nil {
			return nil, err
		}
		if deferred {
			snap := s.store.Snapshot()
			return s.withClusterInfo(snap, &api.PollResponse{
				ClusterID: snap.ClusterID(), Index: req.Index, RestoreGeneration: req.RestoreGeneration,
				Epoch: req.Epoch, Later: true,
			}), nil
		}
	}
	// limit concurrency, so that traffic between servers does not queue behind thousands of nodes
	s.responding <- struct{}{}
	defer func() { <-s.responding }()
	return s.pollResponse(s.store.Snapshot(), req)
}

// checkLeaderContact returns an error if this server has lost contact with the leader, or cannot store its entries. A
// server that is partitioned or was removed has stale assignments and cannot relay leases, so its nodes would be
// declared lost without noticing.
func (s *Server) checkLeaderContact() error {
	limit := liveness.OverduePeriods * liveness.LeasePeriod(s.store.Snapshot().NodeCount())
	if since := s.raft.LastContact(); since > limit {
		return api.NewError(api.CodeUnavailable, "try another server", "this server has not heard from a leader for %s",
			since.Round(time.Second))
	}
	return s.checkLog()
}

// renewLease renews a node's lease, directly on the leader and through the relay on a follower.
func (s *Server) renewLease(req *api.PollRequest) {
	if t := s.term.Load(); t != nil {
		t.leases.Renew(req.NodeID, req.Boot, time.Now())
		return
	}
	s.relay.Add(req.NodeID, req.Boot, time.Now())
}

func (s *Server) pollResponse(snap *state.Snapshot, req *api.PollRequest) (*api.PollResponse, error) {
	if snap.Generation() < req.RestoreGeneration ||
		(snap.Generation() == req.RestoreGeneration && snap.Index() < req.Index) {
		return nil, api.NewError(api.CodeBehind, "try another server",
			"this server is at index %d, behind the requested index %d",
			snap.Index(), req.Index)
	}
	return s.withClusterInfo(snap, assignments(snap, req)), nil
}

// withClusterInfo adds the cluster-wide fields to a poll response.
func (s *Server) withClusterInfo(snap *state.Snapshot, resp *api.PollResponse) *api.PollResponse {
	resp.LeaderID, resp.LeaderAddr = s.raft.Leader()
	resp.Sites, resp.Region = s.usesSites(), snap.RegionName()
	resp.Level, resp.LeasePeriod = snap.Level(), liveness.LeasePeriod(snap.NodeCount())
	resp.Certificates, resp.Removals = snap.CertificatesIndex(), snap.RemovalsIndex()
	if ring := snap.Keyring(); ring != nil {
		resp.Keyring = ring.ModifyIndex
	}

	logs := snap.LogSettings()
	resp.LogRetentionOff = logs.RetentionOff
	if logs.Endpoint != "" && !snap.Passive() {
		resp.LogDestination = logs.ModifyIndex
	}
	return resp
}

// Report commits a node's allocation status updates.
func (s *Server) Report(
	ctx context.Context, caller apiserver.Caller, req *api.ReportRequest,
) (*api.ReportResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if req.Report.NodeID != caller.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "agent %q cannot report for node %q", caller.NodeID,
			req.Report.NodeID)
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.Report.NodeID); err != nil {
		return nil, err
	}
	// Only the registered agent may report. Another machine with a copy of its data directory would report the
	// allocations as failed.
	if n := s.store.Snapshot().Node(caller.NodeID); n == nil || n.Boot != req.Report.Boot {
		return nil, api.NewError(api.CodeConflict, "register first", "node %s is not registered with boot counter %d",
			caller.NodeID, req.Report.Boot)
	}
	if err := s.reportPreparations(ctx, t, req); err != nil {
		return nil, err
	}
	// Skip allocations already known to be terminal, which the node keeps reporting while they are assigned.
	snap := s.store.Snapshot()
	report, err := snap.NewsIn(req.Report)
	if err != nil {
		return nil, err
	}
	if report.Len() == 0 {
		return &api.ReportResponse{Seq: req.Report.Seq, Index: snap.Index()}, nil
	}
	index, err := t.report(ctx, report)
	if err != nil {
		return nil, err
	}
	return &api.ReportResponse{Seq: req.Report.Seq, Index: index}, nil
}

// Renew applies lease renewals that a follower has relayed.
func (s *Server) Renew(_ context.Context, req *api.LeasesRequest) (*api.LeasesResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	t.renew(req.Leases)
	return &api.LeasesResponse{Term: t.number, LeasePeriod: liveness.LeasePeriod(s.store.Snapshot().NodeCount())}, nil
}

// Probe probes nodes from this server.
func (s *Server) Probe(ctx context.Context, req *api.ProbeRequest) (*api.ProbeResponse, error) {
	return &api.ProbeResponse{ServerID: s.cfg.NodeID, Results: s.prober.Probe(ctx, req.Targets, req.Timeout)}, nil
}

// Bootstrap reports whether this server can bootstrap a cluster with the caller.
func (s *Server) Bootstrap(_ context.Context, req *api.BootstrapRequest) (*api.BootstrapResponse, error) {
	empty, err := s.logIsEmpty()
	if err != nil {
		return nil, err
	}
	if empty && req.Expect == s.cfg.Server.BootstrapExpect {
		s.markAdmitted() // the bootstrapping server is about to connect over Raft
	}
	return &api.BootstrapResponse{
		NodeID: s.cfg.NodeID, PeerAddr: s.cfg.PeerAddr, Expect: s.cfg.Server.BootstrapExpect,
		HasLog: !empty, ClusterID: s.store.Snapshot().ClusterID(),
	}, nil
}

// Join adds a server to the Raft configuration as a non-voter.
func (s *Server) Join(ctx context.Context, req *api.JoinRequest) (*api.JoinResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "server "+req.Name); err != nil {
		return nil, err
	}
	if err := checkAgentLevel("server "+req.Name, req.Level); err != nil {
		return nil, err
	}
	snap := s.store.Snapshot()
	if req.Level < snap.Level() {
		return nil, api.NewError(api.CodeForbidden, "upgrade that server first",
			"server %s supports feature level %d, but the cluster is at feature level %d", req.Name, req.Level,
			snap.Level())
	}
	if !snap.MayServe(req.NodeID) {
		return nil, api.NewError(api.CodeForbidden, "join it with an invitation: `drover join --server`",
			"server %s is not a member of the cluster, or joined only as a worker", req.Name)
	}
	t.levels.set(req.NodeID, req.Level)
	if req.Wiped {
		// The server may have cast votes and acknowledged entries that it has forgotten, so remove its old membership
		// first.
		if err := s.raft.Remove(ctx, req.NodeID); err != nil && !errors.Is(err, consensus.ErrNoSuchServer) {
			return nil, s.apiError(err)
		}
		if err := t.removeServerAt(ctx, req); err != nil {
			return nil, s.apiError(err)
		}
		t.log.Info("a server without a Raft log is joining; it becomes a voter once it has caught up", "server",
			req.Name, "id",
			req.NodeID)
	}
	if err := s.raft.AddNonvoter(ctx, req.NodeID, req.PeerAddr); err != nil {
		return nil, s.apiError(err)
	}
	return &api.JoinResponse{ClusterID: snap.ClusterID(), Level: snap.Level()}, nil
}

// Announce records the highest feature level that a server supports.
func (s *Server) Announce(_ context.Context, req *api.AnnounceRequest) (*api.AnnounceResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	t.levels.set(req.NodeID, req.Level)
	return &api.AnnounceResponse{Level: s.store.Snapshot().Level()}, nil
}

// Progress returns the position of this server's log and its recent state hashes.
func (s *Server) Progress(context.Context) (*api.ProgressResponse, error) {
	snap := s.store.Snapshot()
	empty, err := s.logIsEmpty()
	if err != nil {
		return nil, err
	}
	pos := s.raft.Standing()
	return &api.ProgressResponse{
		HasLog: !empty, LastIndex: pos.LastIndex, LastLogTerm: pos.LastTerm,
		NodeID: s.cfg.NodeID, ClusterID: snap.ClusterID(), AppliedIndex: snap.Index(), LastTerm: s.raft.Term(),
		Level: state.MaxLevel, Version: s.cfg.Version, Readings: s.fsm.Readings(), Date: s.cfg.Clock().UnixNano(),
		Epoch: snap.Epoch(), Generation: snap.Generation(), Conditions: s.conditions.List(),
		Leads: s.Leads(), Reaches: s.voterPoll.Load().reaches, Duplicates: s.currentDuplicates(),
	}, nil
}
