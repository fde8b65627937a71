package server

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

// historyCheckInterval is how often a server compares its history with that of the other servers.
const historyCheckInterval = 5 * time.Second

// checkHistory rejects an agent that belongs to another history of this cluster. That happens when the servers lost
// their state and were bootstrapped again under the old cluster ID. They do not know the agent's allocations and would
// stop them.
func (s *Server) checkHistory(theirs api.History, agentName string) error {
	snap := s.store.Snapshot()
	if !theirs.Stranger(snap.Epoch(), snap.Generation()) {
		return nil
	}
	t := s.term.Load()
	if t == nil {
		return api.NewError(api.CodeBehind, "send the request to the leader",
			"this server's state has a different history than the one %s has seen", agentName)
	}
	err := api.NewError(api.CodeConflict,
		"restore a snapshot (`drover operator snapshot restore FILE`) and the node rejoins automatically; to abandon "+
			"its allocations instead, stop its agent, delete node.json from its data directory and restart it",
		"%s belongs to an earlier incarnation of cluster %s: the servers have since lost their state and do not know "+
			"its allocations, which keep running",
		agentName, snap.ClusterID())
	t.warnOnce(agentName, "a node is waiting for the cluster state to be restored", "node", agentName, "reason", err)
	return err
}

// warnOnce logs a warning at most once per key and term.
func (t *term) warnOnce(key, message string, args ...any) {
	if _, logged := t.warned.LoadOrStore(key, true); !logged {
		t.log.Warn(message, args...)
	}
}

// initEpoch assigns the cluster a random epoch as soon as the feature level allows it.
func (t *term) initEpoch(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	if snap.Level() < 2 || snap.Epoch() != "" {
		return nil
	}
	epoch, err := newEpoch()
	if err != nil {
		return err
	}
	_, _, err = t.s.commit(ctx, state.InitCluster{ClusterID: snap.ClusterID(), Epoch: epoch, Time: t.clock.Now()})
	return err
}

func newEpoch() (string, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return "", fmt.Errorf("generate cluster epoch: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// watchHistory advertises this server's history through gossip, and leaves Raft if another server has a newer one.
func (s *Server) watchHistory(ctx context.Context) error {
	for {
		w := s.store.Watch(state.KeyMeta())
		snap := s.store.Snapshot()
		if err := s.members.SetHistory(snap.Epoch(), snap.Generation()); err != nil {
			s.log.Warn("cannot advertise this server's epoch and generation", "error", err)
		}
		if m, found := s.findNewerHistory(ctx, snap); found && s.leftReason.Load() == nil {
			s.leaveStaleCluster(m)
		}
		select {
		case <-ctx.Done():
		case <-w.C():
		case <-time.After(historyCheckInterval):
		}
		w.Stop()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// findNewerHistory returns a server whose history began after this server's, which means that the cluster was recovered
// without this server.
func (s *Server) findNewerHistory(ctx context.Context, snap *state.Snapshot) (gossip.Member, bool) {
	for _, m := range s.members.AliveServers() {
		t := m.Tags
		if t.ID != s.cfg.NodeID && t.Bootstrapped && t.ClusterID == snap.ClusterID() && t.Epoch != "" &&
			snap.Epoch() != "" &&
			t.Epoch != snap.Epoch() && t.Generation > snap.Generation() && s.confirmsHistory(ctx, t) {
			return m, true
		}
	}
	return gossip.Member{}, false
}

// confirmsHistory reports whether a server confirms the history in its gossip tags, which any member can forge.
func (s *Server) confirmsHistory(ctx context.Context, t gossip.Tags) bool {
	ctx, cancel := context.WithTimeout(ctx, staleAfter)
	defer cancel()
	got, err := s.peers.Server(t.PeerAddr).Progress(ctx)
	if err != nil || got.NodeID != t.ID {
		return false
	}
	const reportsHistory = 4 // first feature level whose response includes the history
	return got.Level < reportsHistory || got.Epoch == t.Epoch && got.Generation == t.Generation
}

// leaveStaleCluster shuts down Raft until this server is restarted with an empty log. With its old log it could form a
// second cluster, alone or with other servers that the recovery left behind.
func (s *Server) leaveStaleCluster(newer gossip.Member) {
	reason := fmt.Sprintf("the cluster was recovered from server %s and this server's Raft log is outdated: stop this "+
		"agent, move %s away and restart the agent to join as a new server", newer.Tags.Name, s.path("raft"))
	s.leftReason.Store(&reason)
	s.log.Error("this server has left the cluster; allocations keep running", "reason", reason)
	if err := s.raft.Close(); err != nil {
		s.log.Warn("cannot shut down Raft", "error", err)
	}
}

// blockIfLeft keeps the agent running if Raft stopped because of leaveStaleCluster, since the node still runs
// allocations.
func (s *Server) blockIfLeft(ctx context.Context, err error) error {
	if errors.Is(err, consensus.ErrClosed) && s.leftReason.Load() != nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return err
}
