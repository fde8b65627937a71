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

// answersWithin is how fresh a server's last answer to the leader must be to count on it. Heartbeats go several times a
// second.
const answersWithin = time.Second

// RemovePeer takes a server out of the Raft configuration, unless nothing could be written without it.
func (s *Server) RemovePeer(ctx context.Context, id string) error {
	select { // one at a time: each of two removals might keep the quorum, and both together lose it
	case s.removing <- struct{}{}:
		defer func() { <-s.removing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.mayGoSoon(ctx, id); err != nil {
		return err
	}
	if err := s.raft.Remove(ctx, id); err != nil {
		return s.explainMembers(err)
	}
	s.departed.note(id)
	return nil
}

// CheckQuorum says why the cluster would lose quorum without a machine; nil if it would not. Only the leader knows.
func (s *Server) CheckQuorum(ctx context.Context, id string) error { return s.mayGoSoon(ctx, id) }

// Responds reports whether the agent of a node responds at a peer address.
func (s *Server) Responds(ctx context.Context, id, addr string) bool {
	return s.answersAt(ctx, id, addr)
}

// MayBeRemoved reports whether this server has a reason to ask the others whether it was removed: no leader replicates
// to it.
func (s *Server) MayBeRemoved() bool {
	leader, _ := s.raft.Leader()
	return leader == "" || s.raft.LastContact() > answersWithin
}

// completeRemovals removes the nodes of removed machines that are still listed: those that a restored backup has
// brought back, and those that were removed below level 4.
func (t *term) completeRemovals(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	if snap.Level() < wantedLevel {
		return nil
	}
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

// mayGoSoon is mayGo that waits a moment before it says no: a leader that has just begun has not heard everybody yet.
func (s *Server) mayGoSoon(ctx context.Context, id string) error {
	for start := time.Now(); ; {
		err := s.mayGo(id)
		if err == nil || time.Since(start) > answersWithin || pause.For(ctx, answersWithin/10) != nil {
			return err
		}
	}
}

// mayGo says why a server must not leave the Raft configuration; nil when it may. The leader knows.
func (s *Server) mayGo(id string) error {
	within := max(answersWithin, 2*s.cfg.Server.RaftTimeout)
	answers := func(p consensus.Peer) bool { return p.ID == s.cfg.NodeID || p.LastContact < within }
	return refuseRemoval(id, s.raft.Peers(), answers, s.members.NameOf)
}

// refuseRemoval says why a server must not be removed; nil when it may. It may when a majority of the voters that
// remain answers, whether it lives itself or not.
func refuseRemoval(
	id string, peers []consensus.Peer, answers func(p consensus.Peer) bool, nameOf func(id string) string,
) error {
	call := func(id string) string {
		if name := nameOf(id); name != "" {
			return name
		}
		return id
	}
	voters := 0
	answer := 0
	votes := false
	var silent []string
	for _, p := range peers {
		switch {
		case !p.Voter:
		case p.ID == id:
			votes = true
		case answers(p):
			voters, answer = voters+1, answer+1
		default:
			voters, silent = voters+1, append(silent, call(p.ID))
		}
	}
	switch {
	case !votes: // it counts for nothing
		return nil
	case voters == 0:
		return api.NewError(api.CodeConflict,
			"start another server and wait until `drover operator raft list-peers` shows it as a voter",
			"server %s is the last voter: without it there is no cluster", call(id))
	case answer <= voters/2:
		return api.NewError(api.CodeConflict,
			fmt.Sprintf("bring back server %s, or remove it first with `drover node remove`; if the cluster has "+
				"lost quorum permanently, use `drover operator recover`",
				strings.Join(silent, " or ")),
			"without server %s there would be %d with a vote, of which %d %s and %d must: the cluster could not "+
				"accept writes",
			call(id), voters, answer, verb(answer), voters/2+1)
	}
	return nil
}

func verb(n int) string {
	if n == 1 {
		return "answers"
	}
	return "answer"
}
