package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// voterPollInterval is how often a server polls the others while all is well, and the timeout of a poll. Their
	// conditions are not in the state, because they must also be visible when nothing can be committed.
	voterPollInterval = 2 * time.Second
	// unreachableLeaderAfter is how long a quorum must be unable to connect to the leader before it steps down.
	unreachableLeaderAfter = 3 * time.Second
)

// voterPoll is the result of asking the other live voters for their progress. It is immutable.
type voterPoll struct {
	responses map[string]*api.ProgressResponse // by node ID
	reaches   map[string]bool                  // whether each voter has responded

	otherClocks map[string]clockReading // those that differ by over maxClockError

	leader, leaderAddr string // the voter that has responded as the leader, if any
	applied            uint64 // this server's index
	stuck              bool   // this server has applied nothing since the last poll, when the leader was ahead
	outdated           bool   // this server was already outdated when the leader responded
}

// pollVoters polls the other live voters until ctx is canceled.
func (s *Server) pollVoters(ctx context.Context) error {
	for polled := time.Now(); pause.Aligned(ctx, voterPollInterval/4) == nil; {
		s.wallClock.steadyFor(s.cfg.Clock) // in case this server becomes the leader
		last, outdated := s.voterPoll.Load(), s.Outdated() != nil
		if !outdated && time.Since(polled) <= voterPollInterval-pause.Resolution {
			continue
		}

		polled = time.Now()
		poll := s.askVoters(ctx)
		poll.applied = s.store.Snapshot().Index()
		wasBehind := last.leader != "" && last.responses[last.leader].AppliedIndex > last.applied
		poll.stuck = wasBehind && poll.applied == last.applied
		poll.outdated = outdated || poll.stuck
		s.voterPoll.Store(poll)
	}
	return ctx.Err()
}

func (s *Server) askVoters(ctx context.Context) *voterPoll {
	ctx, cancel := context.WithTimeout(ctx, voterPollInterval)
	defer cancel()

	poll := &voterPoll{
		responses: map[string]*api.ProgressResponse{}, reaches: map[string]bool{},
		otherClocks: map[string]clockReading{},
	}
	leader, _ := s.raft.Leader()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, addr := range s.voters() {
		if id == s.cfg.NodeID || id != leader && !s.members.Alive(id) {
			continue
		}
		wg.Go(func() {
			resp, err := s.peers.Server(addr).Progress(ctx)

			mu.Lock()
			defer mu.Unlock()
			poll.reaches[id] = err == nil && resp.NodeID == id
			if !poll.reaches[id] { // the leader reports it as NotReplicating
				return
			}
			poll.responses[id] = resp
			if r := s.compareClock(id, resp.Date); resp.Date != 0 && r.ahead.Abs() > maxClockError {
				poll.otherClocks[id] = r
			}
			if resp.Leads && s.leftReason.Load() == nil {
				poll.leader, poll.leaderAddr = id, addr
			}
		})
	}
	wg.Wait()
	return poll
}

// Outdated returns why this server's state does not follow the leader's, or nil.
func (s *Server) Outdated() error {
	switch poll, err := s.voterPoll.Load(), s.raft.StoreError(); {
	case s.raft.IsLeader():
	case err != nil:
		return fmt.Errorf("this server cannot write its Raft log: %w", err)
	case s.raft.LastContact() > max(staleAfter, 2*s.cfg.Server.RaftTimeout):
		return fmt.Errorf("this server's state is outdated: the leader does not reach it at %s", s.cfg.PeerAddr)
	case poll.stuck && poll.applied == s.store.Snapshot().Index():
		return errors.New("this server's state is outdated: it does not receive the leader's entries")
	}
	return s.checkLevel()
}

// Substitute returns the leader if this server is outdated and the leader responds to it, and otherwise "".
func (s *Server) Substitute() (id, peerAddr string) {
	if poll := s.voterPoll.Load(); poll.outdated && s.Outdated() != nil {
		return poll.leader, poll.leaderAddr
	}
	return "", ""
}

// transferIfImpaired transfers leadership if this server's disk fails, or the other servers cannot connect to it. Raft
// notices the first only at the next write, and never the second, because the leader opens all of its connections.
func (t *term) transferIfImpaired(ctx context.Context) {
	poll, quorum := t.s.voterPoll.Load(), len(t.s.voters())/2+1
	if t.reachableAt.IsZero() || poll.blockedFrom(t.s.cfg.NodeID) < quorum {
		t.reachableAt = time.Now()
	}

	reason := "the other servers cannot connect to this one"
	if diskFails(t.s.conditions.List()) {
		reason = "this server cannot write to its disk"
	} else if time.Since(t.reachableAt) < unreachableLeaderAfter {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, diskTransferTimeout)
	defer cancel()
	for _, id := range poll.successors(t.s.cfg.NodeID, quorum) {
		if t.s.raft.CaughtUp(id) && t.s.raft.Transfer(ctx, id) == nil { // health reports the reason either way
			t.log.Warn("transferred leadership", "to", t.s.members.NameOf(id), "reason", reason)
			return
		}
	}
}

// blockedFrom returns the number of voters that cannot connect to a server.
func (p *voterPoll) blockedFrom(id string) (n int) {
	for _, resp := range p.responses {
		if reaches, tried := resp.Reaches[id]; tried && !reaches {
			n++
		}
	}
	return n
}

// successors returns the voters that have a working disk, and can win an election without the leader's vote.
func (p *voterPoll) successors(leader string, quorum int) (ids []string) {
	for id, resp := range p.responses {
		votes := 1
		for other, reaches := range resp.Reaches {
			if reaches && other != leader && !p.diskFails(other) {
				votes++
			}
		}
		if votes >= quorum && !p.diskFails(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (p *voterPoll) diskFails(id string) bool {
	return p.responses[id] != nil && diskFails(p.responses[id].Conditions)
}

func diskFails(all []state.Condition) bool {
	return slices.ContainsFunc(all, func(c state.Condition) bool { return c.Code == state.ConditionDiskFailing })
}
