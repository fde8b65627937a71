package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// checkAgentLevel rejects an agent that is too old to be a member. The code is not api.CodeForbidden, for which a
// worker's agent exits and leaves its tasks unsupervised.
func checkAgentLevel(name string, level int) error {
	if level >= feature.MinLevel {
		return nil
	}
	return api.NewError(api.CodeConflict, "",
		"the agent of %s is too old for the cluster: upgrade it to Drover %s first", name, feature.MinRelease)
}

// reachMinLevel raises the level of a new cluster, or of the data of an old release, before the term serves anything.
func (t *term) reachMinLevel(ctx context.Context) error {
	if t.s.store.Snapshot().Level() >= feature.MinLevel {
		return nil
	}

	servers := t.s.raft.Peers()
	t.learnLevels(ctx, servers)
	if err := t.levels.checkRaise(servers, t.s.members.NameOf); err != nil {
		return errors.Join(err, t.yieldToOldServer(ctx, servers))
	}

	// Waiting for a server that is down would prevent its removal. If it is too old, it exits when it returns.
	level, known := t.levels.common(servers)
	if !known {
		level = feature.MinLevel
	}
	return t.commitLevel(ctx, heldLevel(t.s.store.Snapshot().Upgrade(), level))
}

// learnLevels records the levels of the servers that are running. Just after a start, gossip may not know them yet.
func (t *term) learnLevels(ctx context.Context, servers []consensus.Peer) {
	for _, m := range t.s.members.AliveServers() {
		t.levels.set(m.Tags.ID, m.Tags.Level)
	}
	t.levels.set(t.s.cfg.NodeID, state.MaxLevel)

	for _, p := range servers {
		if _, known := t.levels.of(p.ID); known {
			continue
		}

		ctx, cancel := context.WithTimeout(ctx, peerQueryTimeout)
		got, err := t.s.peers.Server(p.Addr).Progress(ctx)
		cancel()
		if err == nil && got.NodeID == p.ID {
			t.levels.set(p.ID, got.Level)
		}
	}
}

// checkRaise returns an error if a rise to feature.MinLevel would stop a running server, or might cost the quorum.
func (l *featureLevels) checkRaise(servers []consensus.Peer, nameOf func(id string) string) error {
	var old []string
	voters, able := 0, 0
	for _, p := range servers {
		level, known := l.of(p.ID)
		if known && level < feature.MinLevel {
			old = append(old, cmp.Or(nameOf(p.ID), p.ID))
		}
		if p.Voter {
			voters++
		}
		if p.Voter && level >= feature.MinLevel {
			able++
		}
	}

	switch {
	case len(old) > 0:
		return fmt.Errorf("this server cannot lead while older ones run (%s): upgrade all servers to Drover %s first",
			strings.Join(old, ", "), feature.MinRelease)
	case able <= voters/2:
		return fmt.Errorf("only %d of %d servers are known to support feature level %d: start the others with this "+
			"version", able, voters, feature.MinLevel)
	}
	return nil
}

// yieldToOldServer transfers leadership to a voter that can serve the cluster at its old level, if one is running.
func (t *term) yieldToOldServer(ctx context.Context, servers []consensus.Peer) error {
	for _, p := range servers {
		if level, known := t.levels.of(p.ID); p.Voter && known && level < feature.MinLevel {
			return t.s.raft.Transfer(ctx, p.ID)
		}
	}
	return nil
}

// checkLevel returns an error while this server's state has not been migrated to feature.MinLevel.
func (s *Server) checkLevel() error {
	if level := s.store.Snapshot().Level(); level < feature.MinLevel {
		return api.NewError(api.CodeUnavailable, "try another server",
			"this server needs feature level %d, but its state is at level %d", feature.MinLevel, level)
	}
	return nil
}
