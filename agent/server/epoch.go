package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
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

	t.noteGeneration(theirs.Generation)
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

// initEpoch assigns the cluster a random epoch if it has none.
func (t *term) initEpoch(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	if snap.Epoch() != "" {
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

// loggedEpoch returns the epoch that the start of the Raft log assigns, or "". A server that restarts without a Raft
// snapshot applies nothing until it has a leader, so its state does not yet tell which history the log belongs to.
func (s *Server) loggedEpoch() (string, error) {
	const searched = 1000 // the first leader assigns the epoch as soon as all servers have announced their level
	if s.store.Snapshot().Epoch() != "" {
		return "", nil
	}

	for after := range uint64(searched) {
		entries, err := s.raft.Entries(after, 1)
		if err != nil || len(entries) == 0 {
			return "", err
		}
		for _, e := range entries {
			cmd, _ := state.Decode(e.Data) // applying the entry reports the error
			if init, ok := cmd.(state.InitCluster); ok && init.Epoch != "" {
				return init.Epoch, nil
			}
		}
	}
	return "", nil
}

// noteGeneration records the restore generation of a rejected agent, which the next restore must exceed. It may come
// from a clock that was ahead. The limit keeps an agent from using up the generations.
func (t *term) noteGeneration(generation uint64) {
	const limit = 1 << 34
	for seen := t.seenGeneration.Load(); seen < generation && generation < limit; seen = t.seenGeneration.Load() {
		t.seenGeneration.CompareAndSwap(seen, generation)
	}
}

// hasOtherHistory reports whether the log of a server may be from before a recovery of the cluster. Every recovery
// starts with a snapshot, so a server that has taken part in the cluster since then always knows its epoch.
func hasOtherHistory(snap *state.Snapshot, server gossip.Tags) bool {
	if snap.Epoch() == "" || server.Epoch == snap.Epoch() {
		return false
	}
	return server.Epoch != "" || snap.Generation() > 0
}

// sharesHistory reports whether a server outside the Raft configuration may send Raft requests to this one. Servers
// that were left out of a recovery can elect a leader among themselves, which would overwrite the recovered state.
func (s *Server) sharesHistory(id string) bool {
	snap := s.store.Snapshot()
	if snap.Generation() == 0 {
		return true
	}
	return slices.ContainsFunc(s.members.AliveServers(), func(m gossip.Member) bool {
		return m.Tags.ID == id && !hasOtherHistory(snap, m.Tags)
	})
}

// watchHistory advertises this server's history through gossip, and leaves Raft if another server has a newer one.
func (s *Server) watchHistory(ctx context.Context) error {
	logged, err := s.loggedEpoch()
	if err != nil { // the leader treats an unknown epoch as outdated
		s.log.Warn("cannot read the epoch from the Raft log", "error", err)
	}

	for {
		w := s.store.Watch(state.KeyMeta())
		snap := s.store.Snapshot()
		epoch := cmp.Or(snap.Epoch(), logged)
		if err := s.members.SetHistory(epoch, snap.Generation()); err != nil {
			s.log.Warn("cannot advertise this server's epoch and generation", "error", err)
		}
		if m, found := s.findNewerHistory(ctx, epoch, snap.Generation()); found && s.leftReason.Load() == nil {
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
func (s *Server) findNewerHistory(ctx context.Context, epoch string, generation uint64) (gossip.Member, bool) {
	for _, m := range s.members.AliveServers() {
		t := m.Tags
		isPeer := t.ID != s.cfg.NodeID && t.Bootstrapped && t.ClusterID == s.agent.ClusterID()
		otherEpoch := t.Epoch != "" && epoch != "" && t.Epoch != epoch
		if isPeer && otherEpoch && t.Generation > generation && s.confirmsHistory(ctx, t) {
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
	return err == nil && got.NodeID == t.ID && got.Epoch == t.Epoch && got.Generation == t.Generation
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
