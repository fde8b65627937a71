package server

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

var (
	_ apiserver.Writer   = (*Server)(nil)
	_ apiserver.Operator = (*Server)(nil)
)

// Store returns the cluster state as far as this server has applied it.
func (s *Server) Store() *state.Store { return s.store }

// Leads reports whether this server is the leader and has applied its term's Lead entry.
func (s *Server) Leads() bool { return s.term.Load() != nil }

// Leader returns the leader's node ID and peer address, or "" if no leader is known.
func (s *Server) Leader() (id, peerAddr string) {
	if id, peerAddr = s.Substitute(); id != "" {
		return id, peerAddr
	}
	return s.raft.Leader()
}

// Replicating reports whether this server has received the log from a leader, or has led, since it started. After an
// outage, Raft resumes heartbeats at once but replication only after a backoff of up to 10 seconds, so LastContact does
// not show that the server's state is outdated.
func (s *Server) Replicating() bool { return s.raft.CommitIndex() > 0 }

// LastContact returns the time since this server last heard from the leader.
func (s *Server) LastContact() time.Duration { return s.raft.LastContact() }

// Now returns the cluster time. On a follower this is the newest timestamp in the state.
func (s *Server) Now() int64 {
	if t := s.term.Load(); t != nil {
		return t.clock.Now()
	}
	return s.store.Snapshot().LatestTime()
}

// Stats returns Raft and state statistics for operators.
func (s *Server) Stats() (raft, stateStats map[string]string) {
	snap := s.store.Snapshot()
	return s.raft.Stats(), map[string]string{
		"index": strconv.FormatUint(snap.Index(), 10), "level": strconv.Itoa(snap.Level()),
		"jobs": strconv.Itoa(snap.JobCount()), "nodes": strconv.Itoa(snap.NodeCount()),
		"allocs": strconv.Itoa(snap.AllocCount()),
	}
}

// SuspectNodes triggers an immediate failure check if this server is the leader.
func (s *Server) SuspectNodes() {
	if t := s.term.Load(); t != nil {
		t.detector.Trigger()
	}
}

// VerifyLeader confirms with a quorum that this server is still the leader and has applied all committed entries.
func (s *Server) VerifyLeader(ctx context.Context) error {
	if !s.Leads() {
		return api.ErrNotLeader
	}
	commit := s.raft.CommitIndex()
	if err := s.raft.VerifyLeader(ctx); err != nil {
		return s.apiError(err)
	}
	// Wait for Raft's applied index rather than the store's, because Raft's internal entries never reach the store.
	return s.raft.WaitApplied(ctx, commit)
}

// RaftPeers returns this server's view of the Raft configuration.
func (s *Server) RaftPeers() []api.RaftPeer {
	var out []api.RaftPeer
	for _, p := range s.raft.Peers() {
		out = append(out, api.RaftPeer{ID: p.ID, Node: s.members.NameOf(p.ID), Address: p.Addr, Leader: p.Leader,
			Voter: p.Voter})
	}
	return out
}

// NoLeader explains why there is no leader, as far as this server knows.
func (s *Server) NoLeader() string {
	if full := s.diskProblems(); full != "" {
		return s.noLeader() + "; " + full
	}
	return s.noLeader()
}

func (s *Server) noLeader() string {
	alive, voters := 0, 0
	for _, p := range s.raft.Peers() {
		if !p.Voter {
			continue
		}
		voters++
		if p.ID == s.cfg.NodeID || s.members.Alive(p.ID) {
			alive++
		}
	}
	if reason := s.leftReason.Load(); reason != nil {
		return *reason
	}
	if voters == 0 {
		return "no leader: the cluster is not bootstrapped yet; waiting for its servers to discover each other"
	}
	if alive <= voters/2 {
		return fmt.Sprintf("no leader: %d of %d servers are reachable, but quorum requires %d; allocations keep "+
			"running", alive,
			voters, voters/2+1)
	}
	return fmt.Sprintf("no leader yet: %d of %d servers are reachable and an election is in progress", alive, voters)
}

// Propose commits a command on behalf of the API.
func (s *Server) Propose(ctx context.Context, cmd state.Command) (value any, index uint64, err error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, 0, err
	}
	if err := s.checkDiskSpace(ctx, t, addsData(cmd)); err != nil {
		return nil, 0, err
	}
	return s.commit(ctx, cmd)
}

// TransferLeadership transfers leadership to the given server, or to any server if id is "".
func (s *Server) TransferLeadership(ctx context.Context, id string) error {
	err := s.raft.Transfer(ctx, id)
	if err == nil && id != "" {
		err = awaitElection(ctx, s.raft.Leader, id)
	}
	return s.membershipError(err)
}

// awaitElection returns consensus.ErrNotLeader unless the wanted server wins the election after a transfer, so that the
// request is forwarded to the winner. Raft reports success as soon as the old leader has stepped down.
func awaitElection(ctx context.Context, leader func() (id, addr string), want string) error {
	const timeout, interval = 3 * time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	id, _ := leader()
	for id == "" && pause.For(ctx, interval) == nil {
		id, _ = leader()
	}
	if id != want {
		return fmt.Errorf("transfer leadership to %s: the server did not win the election: %w", want,
			consensus.ErrNotLeader)
	}
	return nil
}

// evictionsView returns the state of the eviction guard.
func (s *Server) evictionsView() api.EvictionsView {
	snap := s.store.Snapshot()
	view := api.EvictionsView{AllowedAt: snap.Date(snap.EvictionsAllowedAt())}
	t := s.term.Load()
	if t == nil {
		return view
	}
	for _, p := range t.detector.GuardView() {
		p.NextAt = snap.Date(p.NextAt)
		view.Pools = append(view.Pools, poolGuard(p))
	}
	return view
}

// poolGuard converts the guard's state for one node pool to its API form.
func poolGuard(p nodes.PoolGuardView) api.PoolGuard {
	g := api.PoolGuard{NodePool: p.Pool, Nodes: p.Nodes, Silent: p.Silent, Holding: p.State == nodes.GuardHolding,
		Until: p.NextAt}
	switch p.State {
	case nodes.GuardHolding:
		g.Reason = fmt.Sprintf("%d of %d nodes are unreachable, which looks like a network failure; rescheduling is "+
			"paused until a node returns or you run `drover operator evictions allow`", p.Silent, p.Nodes)
	case nodes.GuardSlow:
		g.Reason = fmt.Sprintf("nodes are being marked down one at a time; %d waiting", p.Waiting)
	}
	return g
}
