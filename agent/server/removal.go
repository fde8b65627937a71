package server

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// contactTimeout is how recently a server must have responded to the leader to count as reachable. Heartbeats are sent
// several times a second.
const contactTimeout = time.Second

// RemovePeer removes a server from the Raft configuration, unless the cluster would lose quorum.
func (s *Server) RemovePeer(ctx context.Context, id string) error {
	select { // serialize removals: two that are each safe could together lose quorum
	case s.removing <- struct{}{}:
		defer func() { <-s.removing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.awaitRemovable(ctx, id); err != nil {
		return err
	}
	if err := s.raft.Remove(ctx, id); err != nil {
		return s.membershipError(err)
	}
	s.removals.add(id)
	return nil
}

// CheckQuorum returns an error if the cluster would lose quorum without the given node. It must be called on the
// leader.
func (s *Server) CheckQuorum(ctx context.Context, id string) error { return s.awaitRemovable(ctx, id) }

// Responds reports whether the agent of a node responds at a peer address.
func (s *Server) Responds(ctx context.Context, id, addr string) bool {
	return s.respondsAt(ctx, id, addr)
}

// MayBeRemoved reports whether no leader is replicating to this server, in which case it may have been removed.
func (s *Server) MayBeRemoved() bool {
	leader, _ := s.raft.Leader()
	return leader == "" || s.raft.LastContact() > contactTimeout
}

// completeRemovals deletes the rows of removed nodes that are still listed, because a restored snapshot brought them
// back or because an earlier release removed them.
func (t *term) completeRemovals(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	for n := range snap.PresentNodes() {
		if !snap.WasRemoved(n.ID) {
			continue
		}
		if _, _, err := t.s.commit(ctx, state.RemoveNode{NodeID: n.ID, Name: n.Name, Time: t.clock.Now()}); err != nil {
			return err
		}
	}
	return nil
}

// awaitRemovable retries checkRemovable briefly before it fails, because a new leader has not heard from every server
// yet.
func (s *Server) awaitRemovable(ctx context.Context, id string) error {
	for start := time.Now(); ; {
		err := s.checkRemovable(id)
		if err == nil || time.Since(start) > contactTimeout || pause.For(ctx, contactTimeout/10) != nil {
			return err
		}
	}
}

// checkRemovable returns an error if a server cannot safely leave the Raft configuration. It must be called on the
// leader.
func (s *Server) checkRemovable(id string) error {
	timeout := max(contactTimeout, 2*s.cfg.Server.RaftTimeout)
	isReachable := func(p consensus.Peer) bool { return p.ID == s.cfg.NodeID || p.LastContact < timeout }
	return checkRemoval(id, s.raft.Peers(), isReachable, s.members.NameOf)
}

// checkRemoval returns an error unless a quorum of the remaining voters is reachable. Whether the server itself is
// alive does not matter.
func checkRemoval(
	id string, peers []consensus.Peer, isReachable func(p consensus.Peer) bool, nameOf func(id string) string,
) error {
	displayName := func(id string) string {
		if name := nameOf(id); name != "" {
			return name
		}
		return id
	}
	voters := 0
	reachable := 0
	isVoter := false
	var unreachable []string
	for _, p := range peers {
		switch {
		case !p.Voter:
		case p.ID == id:
			isVoter = true
		case isReachable(p):
			voters++
			reachable++
		default:
			voters++
			unreachable = append(unreachable, displayName(p.ID))
		}
	}
	switch {
	case !isVoter: // a non-voter does not affect quorum
		return nil
	case voters == 0:
		return api.NewError(api.CodeConflict,
			"start another server and wait until `drover operator raft list-peers` shows it as a voter",
			"server %s is the last voter and cannot be removed", displayName(id))
	case reachable <= voters/2:
		return api.NewError(api.CodeConflict,
			fmt.Sprintf("bring back server %s, or remove it first with `drover node remove`; if the cluster has "+
				"lost quorum permanently, use `drover operator recover`",
				strings.Join(unreachable, " or ")),
			"removing server %s would lose quorum: %d of %d remaining voters would be reachable, but quorum "+
				"requires %d",
			displayName(id), reachable, voters, voters/2+1)
	}
	return nil
}
