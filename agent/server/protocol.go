package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/agent/server/internal/liveness"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

var (
	_ apiserver.NodeProtocol   = (*Server)(nil)
	_ apiserver.ServerProtocol = (*Server)(nil)
)

// leading is the term that this server leads, or why it cannot answer as the leader.
func (s *Server) leading() (*term, error) {
	if t := s.term.Load(); t != nil {
		return t, nil
	}
	return nil, api.ErrNotLeader
}

// sameCluster refuses agents of another cluster by name.
func (s *Server) sameCluster(theirs, who string) error {
	ours := s.store.Snapshot().ClusterID()
	if theirs == "" || ours == "" || theirs == ours {
		return nil
	}
	return api.NewError(api.CodeForbidden,
		"give the agent a new data directory, or point retry_join at its own cluster",
		"%s belongs to cluster %s, this is cluster %s", who, theirs, ours)
}

// Register stores what an agent says of its machine.
func (s *Server) Register(
	ctx context.Context, caller apiserver.Caller, req *api.RegisterRequest,
) (*api.RegisterResponse, error) {
	t, err := s.leading()
	if err != nil {
		return nil, err
	}
	if req.Node == nil || req.Node.ID == "" || req.Node.ID != caller.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "agent %q cannot register node %q", caller.NodeID,
			nodeID(req.Node))
	}
	if err := errors.Join(s.belongs(req.Node.ID, 0), s.sameCluster(req.ClusterID, "node "+req.Node.Name),
		s.sameHistory(req.History, "node "+req.Node.Name), s.store.Snapshot().CheckPool(req.Node)); err != nil {
		return nil, err
	}
	if err := s.checkClaims(ctx, req.Node); err != nil {
		return nil, err
	}
	// An agent says all it knows: the leader keeps from a cluster of a lower level what its servers cannot store, see
	// client.obey.
	level := s.store.Snapshot().Level()
	moved := s.moved(ctx, t, req.Node)
	value, index, err := s.commit(ctx, state.RegisterNode{
		Node: s.store.Snapshot().KeepNetKey(req.Node).AtLevel(level), Moved: moved, Time: t.clock.Now(),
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
		ClusterID: snap.ClusterID(), Level: level, Generation: result.Generation, Boot: result.Boot,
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

// Poll renews a node's lease and answers its orders: at once when something changed since the index that it names, else
// after its wait.
func (s *Server) Poll(ctx context.Context, caller apiserver.Caller, req *api.PollRequest) (*api.PollResponse, error) {
	if req.NodeID != caller.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "agent %q cannot ask for node %q", caller.NodeID, req.NodeID)
	}
	if err := errors.Join(s.belongs(req.NodeID, req.Index),
		s.sameCluster(req.ClusterID, "node "+req.NodeID)); err != nil {
		return nil, err
	}
	if err := s.inTouch(); err != nil {
		return nil, err
	}
	if err := s.sameHistory(api.History{Epoch: req.Epoch, Generation: req.RestoreGeneration},
		"node "+req.NodeID); err != nil {
		return nil, err
	}
	s.renew(req)
	s.window.leave(req.NodeID)
	wait := min(max(0, req.Wait), api.MaxPollWait)
	if req.Since == 0 {
		wait = 0 // it asks about everything
	}
	if wait > 0 {
		later, err := s.awaitNews(ctx, req, wait)
		if err != nil {
			return nil, err
		}
		if later {
			snap := s.store.Snapshot()
			return s.withCluster(snap, &api.PollResponse{
				ClusterID: snap.ClusterID(), Index: req.Index, RestoreGeneration: req.RestoreGeneration,
				Epoch: req.Epoch, Later: true,
			}), nil
		}
	}
	s.answering <- struct{}{} // a few at a time: what servers say to each other must not wait behind thousands of nodes
	defer func() { <-s.answering }()
	return s.pollAnswer(s.store.Snapshot(), req)
}

// inTouch is nil while this server hears of a leader. One that does not (it is cut off, or was taken out of the
// configuration) has old orders and cannot hand on the lease: its nodes would believe themselves well and be lost.
func (s *Server) inTouch() error {
	limit := liveness.OverduePeriods * liveness.LeasePeriod(s.store.Snapshot().NodeCount())
	if since := s.raft.LastContact(); since > limit {
		return api.NewError(api.CodeUnavailable, "ask another server", "this server has not heard from a leader for %s",
			since.Round(time.Second))
	}
	return nil
}

// renew notes the sign of life, for this server's own term or for the leader.
func (s *Server) renew(req *api.PollRequest) {
	if t := s.term.Load(); t != nil {
		t.leases.Renew(req.NodeID, req.Boot, time.Now())
		return
	}
	s.relay.Note(req.NodeID, req.Boot, time.Now())
}

func (s *Server) pollAnswer(snap *state.Snapshot, req *api.PollRequest) (*api.PollResponse, error) {
	if snap.Generation() < req.RestoreGeneration ||
		(snap.Generation() == req.RestoreGeneration && snap.Index() < req.Index) {
		return nil, api.NewError(api.CodeBehind, "ask another server", "this server is at index %d, behind %d",
			snap.Index(), req.Index)
	}
	return s.withCluster(snap, orders(snap, req)), nil
}

// withCluster adds what every answer says of the cluster.
func (s *Server) withCluster(snap *state.Snapshot, resp *api.PollResponse) *api.PollResponse {
	resp.LeaderID, resp.LeaderAddr = s.raft.Leader()
	resp.Level, resp.LeasePeriod = snap.Level(), liveness.LeasePeriod(snap.NodeCount())
	resp.Certificates, resp.Removals = snap.CertificatesIndex(), snap.RemovalsIndex()
	if ring := snap.Keyring(); ring != nil {
		resp.Keyring = ring.ModifyIndex
	}
	return resp
}

// Report stores what a node says of its allocations.
func (s *Server) Report(
	ctx context.Context, caller apiserver.Caller, req *api.ReportRequest,
) (*api.ReportResponse, error) {
	t, err := s.leading()
	if err != nil {
		return nil, err
	}
	if req.Report.NodeID != caller.NodeID {
		return nil, api.NewError(api.CodeForbidden, "", "agent %q cannot report for node %q", caller.NodeID,
			req.Report.NodeID)
	}
	if err := s.sameCluster(req.ClusterID, "node "+req.Report.NodeID); err != nil {
		return nil, err
	}
	// Only the agent that is registered may say how its allocations stand: another machine with a copy of its data
	// directory would call them failed.
	if n := s.store.Snapshot().Node(caller.NodeID); n == nil || n.Boot != req.Report.Boot {
		return nil, api.NewError(api.CodeConflict, "register first", "node %s is not registered with boot counter %d",
			caller.NodeID, req.Report.Boot)
	}
	// What the cluster knows to have ended is not written again: the node repeats it while it is asked about it.
	snap := s.store.Snapshot()
	report, err := snap.NewsIn(req.Report)
	if err != nil {
		return nil, err
	}
	if report.Len() == 0 {
		return &api.ReportResponse{Seq: req.Report.Seq, Index: snap.Index()}, nil
	}
	index, err := t.report(ctx, report.AtLevel(snap.Level()))
	if err != nil {
		return nil, err
	}
	return &api.ReportResponse{Seq: req.Report.Seq, Index: index}, nil
}

// Renew takes the leases that another server's polls renewed.
func (s *Server) Renew(_ context.Context, req *api.LeasesRequest) (*api.LeasesResponse, error) {
	t, err := s.leading()
	if err != nil {
		return nil, err
	}
	t.renew(req.Leases)
	return &api.LeasesResponse{Term: t.number, LeasePeriod: liveness.LeasePeriod(s.store.Snapshot().NodeCount())}, nil
}

// Probe knocks at nodes from here.
func (s *Server) Probe(ctx context.Context, req *api.ProbeRequest) (*api.ProbeResponse, error) {
	return &api.ProbeResponse{ServerID: s.cfg.NodeID, Results: s.prober.Probe(ctx, req.Targets, req.Timeout)}, nil
}

// Bootstrap says whether this server may found a cluster with another.
func (s *Server) Bootstrap(_ context.Context, req *api.BootstrapRequest) (*api.BootstrapResponse, error) {
	wiped, err := s.wiped()
	if err != nil {
		return nil, err
	}
	if wiped && req.Expect == s.cfg.Server.BootstrapExpect {
		s.letIn() // it is one of the founders: the first of them will speak raft in a moment
	}
	return &api.BootstrapResponse{
		NodeID: s.cfg.NodeID, PeerAddr: s.cfg.PeerAddr, Expect: s.cfg.Server.BootstrapExpect,
		HasLog: !wiped, ClusterID: s.store.Snapshot().ClusterID(),
	}, nil
}

// Join takes a server into the Raft configuration.
func (s *Server) Join(ctx context.Context, req *api.JoinRequest) (*api.JoinResponse, error) {
	t, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := s.sameCluster(req.ClusterID, "server "+req.Name); err != nil {
		return nil, err
	}
	snap := s.store.Snapshot()
	if req.Level < snap.Level() {
		return nil, api.NewError(api.CodeForbidden, "upgrade it first",
			"server %s can apply level %d, the cluster is at level %d", req.Name, req.Level, snap.Level())
	}
	if !snap.MayServe(req.NodeID) {
		return nil, api.NewError(api.CodeForbidden, "join it by an invitation: `drover join --server`",
			"server %s does not belong to the cluster, or joined it only to run work", req.Name)
	}
	t.levels.note(req.NodeID, req.Level)
	if req.Wiped {
		// It may have voted, and acknowledged entries, that it no longer knows of: the member that it was must go
		// first.
		if err := s.raft.Remove(ctx, req.NodeID); err != nil && !errors.Is(err, consensus.ErrNoSuchServer) {
			return nil, s.explain(err)
		}
		if err := t.removeAt(ctx, req); err != nil {
			return nil, s.explain(err)
		}
		t.log.Info("a server without a log joins; it gets its vote once it has caught up", "server", req.Name, "id",
			req.NodeID)
	}
	if err := s.raft.AddNonvoter(ctx, req.NodeID, req.PeerAddr); err != nil {
		return nil, s.explain(err)
	}
	return &api.JoinResponse{ClusterID: snap.ClusterID(), Level: snap.Level()}, nil
}

// Announce notes the highest level that a server can apply.
func (s *Server) Announce(_ context.Context, req *api.AnnounceRequest) (*api.AnnounceResponse, error) {
	t, err := s.leading()
	if err != nil {
		return nil, err
	}
	t.levels.note(req.NodeID, req.Level)
	return &api.AnnounceResponse{Level: s.store.Snapshot().Level()}, nil
}

// Progress says how far this server's log is applied, and what it holds.
func (s *Server) Progress(context.Context) (*api.ProgressResponse, error) {
	snap := s.store.Snapshot()
	wiped, err := s.wiped()
	if err != nil {
		return nil, err
	}
	at := s.raft.Standing()
	return &api.ProgressResponse{
		HasLog: !wiped, LastIndex: at.LastIndex, LastLogTerm: at.LastTerm,
		NodeID: s.cfg.NodeID, ClusterID: snap.ClusterID(), AppliedIndex: snap.Index(), LastTerm: s.raft.Term(),
		Level: state.MaxLevel, Version: s.cfg.Version, Readings: s.fsm.Readings(), Date: s.cfg.Clock().UnixNano(),
		Epoch: snap.Epoch(), Generation: snap.Generation(),
	}, nil
}
