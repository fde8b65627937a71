package server

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

var (
	_ apiserver.Writer   = (*Server)(nil)
	_ apiserver.Operator = (*Server)(nil)
)

// Store holds the cluster's state as far as this server has applied it.
func (s *Server) Store() *state.Store { return s.store }

// Leads is true once this server leads and its term's Lead entry is applied.
func (s *Server) Leads() bool { return s.term.Load() != nil }

// Leader is the leader's node ID and peer address; "" while this server knows none.
func (s *Server) Leader() (id, peerAddr string) { return s.raft.Leader() }

// LastContact is how long ago this server heard of the leader.
func (s *Server) LastContact() time.Duration { return s.raft.LastContact() }

// Now is cluster time; off the leader it stands still at the newest stamp.
func (s *Server) Now() int64 {
	if t := s.term.Load(); t != nil {
		return t.clock.Now()
	}
	return s.store.Snapshot().LatestTime()
}

// Stats are figures for the operator.
func (s *Server) Stats() (raft, of map[string]string) {
	snap := s.store.Snapshot()
	return s.raft.Stats(), map[string]string{
		"index": strconv.FormatUint(snap.Index(), 10), "level": strconv.Itoa(snap.Level()),
		"jobs": strconv.Itoa(snap.JobCount()), "nodes": strconv.Itoa(snap.NodeCount()),
		"allocs": strconv.Itoa(snap.AllocCount()),
	}
}

// SuspectNodes has the leader look at the nodes before its time: somebody may have died.
func (s *Server) SuspectNodes() {
	if t := s.term.Load(); t != nil {
		t.watch.Trigger()
	}
}

// VerifyLeader confirms with a majority that this server still leads, and that its state holds everything committed
// before.
func (s *Server) VerifyLeader(ctx context.Context) error {
	if !s.Leads() {
		return api.ErrNotLeader
	}
	commit := s.raft.CommitIndex()
	if err := s.raft.VerifyLeader(ctx); err != nil {
		return s.explain(err)
	}
	// Everything up to the commit index is on its way into the store; entries of raft's own never reach it, hence
	// applied.
	return s.raft.WaitApplied(ctx, commit)
}

// RaftPeers is the Raft configuration as this server knows it.
func (s *Server) RaftPeers() []api.RaftPeer {
	var out []api.RaftPeer
	for _, p := range s.raft.Peers() {
		out = append(out, api.RaftPeer{ID: p.ID, Node: s.members.NameOf(p.ID), Address: p.Addr, Leader: p.Leader,
			Voter: p.Voter})
	}
	return out
}

// NoLeader says why there is no leader, as far as this server knows.
func (s *Server) NoLeader() string {
	if full := s.unwritten(); full != "" {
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
	if why := s.down.Load(); why != nil {
		return *why
	}
	if voters == 0 {
		return "no leader: the cluster has not formed yet; waiting for its servers to find each other"
	}
	if alive <= voters/2 {
		return fmt.Sprintf("no leader: %d of %d servers are reachable, %d are needed; allocations keep running", alive,
			voters, voters/2+1)
	}
	return fmt.Sprintf("no leader yet: %d of %d servers are reachable and are electing one", alive, voters)
}

// Propose commits a command of the API.
func (s *Server) Propose(ctx context.Context, cmd state.Command) (value any, index uint64, err error) {
	t, err := s.leading()
	if err != nil {
		return nil, 0, err
	}
	if err := s.makeRoom(ctx, t, grows(cmd)); err != nil {
		return nil, 0, err
	}
	return s.commit(ctx, cmd)
}

// TransferLeadership gives leadership to a server.
func (s *Server) TransferLeadership(ctx context.Context, id string) error {
	err := s.raft.Transfer(ctx, id)
	if err == nil && id != "" {
		err = awaitElection(ctx, s.raft.Leader, id)
	}
	return s.explainMembers(err)
}

// awaitElection returns consensus.ErrNotLeader unless a server wins the election that follows a transfer, so that the
// request goes on to the winner. Raft reports success as soon as the old leader has stepped down.
func awaitElection(ctx context.Context, leader func() (id, addr string), want string) error {
	const within, every = 3 * time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	id, _ := leader()
	for id == "" && pause.For(ctx, every) == nil {
		id, _ = leader()
	}
	if id != want {
		return fmt.Errorf("transfer leadership to %s: it has not won the election: %w", want, consensus.ErrNotLeader)
	}
	return nil
}

// guard is how the eviction guard stands.
func (s *Server) guard() api.EvictionsView {
	snap := s.store.Snapshot()
	view := api.EvictionsView{AllowedAt: snap.Date(snap.EvictionsAllowedAt())}
	t := s.term.Load()
	if t == nil {
		return view
	}
	for _, p := range t.watch.GuardView().Pools {
		p.NextAt = snap.Date(p.NextAt)
		view.Pools = append(view.Pools, poolGuard(p))
	}
	return view
}

// poolGuard is one pool of the guard as the API shows it.
func poolGuard(p sched.PoolGuardView) api.PoolGuard {
	g := api.PoolGuard{NodePool: p.Pool, Nodes: p.Nodes, Silent: p.Silent, Holding: p.State == sched.GuardHolding,
		Until: p.NextAt}
	switch p.State {
	case sched.GuardHolding:
		g.Reason = fmt.Sprintf("%d of %d nodes are silent, which looks like a network failure; nothing is moved "+
			"until one returns or `drover operator evictions allow`", p.Silent, p.Nodes)
	case sched.GuardSlow:
		g.Reason = fmt.Sprintf("nodes are declared down one at a time; %d wait", p.Waiting)
	}
	return g
}
