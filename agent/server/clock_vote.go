package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
)

// maxClockError is how far the leader's clock may differ from those of the other servers. It launches periodic jobs and
// dates certificates.
const maxClockError = time.Minute

// clockReading compares a voter's clock with this server's.
type clockReading struct {
	id    string // "" if the server did not respond
	ahead time.Duration
	since time.Time // when polls began to find a difference
}

// yieldToBetterClock transfers leadership if another server's clock is more credible, and then returns an error. off is
// how far this server's clock is ahead of the accepted date.
func (t *term) yieldToBetterClock(ctx context.Context, off time.Duration) error {
	readings, isQuorum := t.readClocks(ctx)
	agrees := func(r clockReading) bool {
		return r.ahead.Abs() <= maxClockError && (isQuorum || r.id != t.s.cfg.NodeID)
	}
	if slices.ContainsFunc(readings, agrees) {
		return nil
	}

	for _, r := range readings {
		if better := isQuorum || isMoreCredible(off+r.ahead, off); !better || !t.s.canTakeOver(r.id) {
			continue
		}

		t.log.Warn("this server's clock differs from the other servers' clocks; transferring leadership",
			"by", r.ahead.Abs().Round(time.Second), "to", t.s.members.NameOf(r.id))
		err := t.s.raft.Transfer(ctx, r.id)
		if mustYield := isQuorum && off.Abs() > maxClockError; err == nil || mustYield {
			return errors.Join(errors.New("this server's clock is wrong"), err)
		}
		t.log.Warn("cannot transfer leadership", "error", err)
	}
	return nil
}

// isMoreCredible decides between two clocks without a quorum, by how far each is ahead of the accepted date. That date
// lags after an election, so the earliest clock wins that is not behind it.
func isMoreCredible(theirs, ours time.Duration) bool {
	return theirs >= -maxClockError && (ours < -maxClockError || theirs < ours)
}

// canTakeOver reports whether another server would keep the leadership, instead of returning it because of its disk.
func (s *Server) canTakeOver(id string) bool {
	for _, m := range s.members.AliveServers() {
		if m.Tags.ID == id && m.Tags.Full != "" {
			return false
		}
	}
	return id != s.cfg.NodeID && !s.voterPoll.Load().diskFails(id)
}

// readClocks returns the clocks of a quorum of voters that agree, or else of all that respond. It returns as soon as a
// quorum agrees, because the previous leader may have just died.
func (t *term) readClocks(ctx context.Context) (readings []clockReading, isQuorum bool) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, peerQueryTimeout)
	defer cancel()

	voters := t.s.voters()
	responses := make(chan clockReading, len(voters))
	for id, addr := range voters {
		wg.Go(func() {
			var r clockReading
			if got, err := t.s.peers.Server(addr).Progress(ctx); err == nil && got.Date != 0 {
				r = t.s.compareClock(id, got.Date)
			}
			responses <- r
		})
	}

	for range voters {
		r := <-responses
		if r.id == "" {
			continue
		}
		readings = append(readings, r)
		differs := func(o clockReading) bool { return (o.ahead - r.ahead).Abs() > maxClockError/2 }
		if agree := slices.DeleteFunc(slices.Clone(readings), differs); len(agree) > len(voters)/2 {
			return agree, true
		}
	}
	return readings, false
}

// compareClock returns the reading of a date that a voter has just reported.
func (s *Server) compareClock(id string, date int64) clockReading {
	r := clockReading{id: id, ahead: time.Unix(0, date).Sub(s.cfg.Clock()), since: time.Now()}
	if last, differed := s.voterPoll.Load().otherClocks[id]; differed {
		r.since = last.since
	}
	return r
}

// differingClocks returns the voters whose clocks have differed from this server's for stepDelay.
func (s *Server) differingClocks() (out []clockReading) {
	all := s.voterPoll.Load().otherClocks
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if time.Since(all[id].since) >= stepDelay {
			out = append(out, all[id])
		}
	}
	return out
}

// clockInMinority reports whether most voters have another time. They may have been down when the date was accepted.
func (s *Server) clockInMinority() bool {
	n := len(s.differingClocks())
	return n > 0 && n > len(s.voters())/2
}

// clockProblems reports, on the leader, the servers whose clocks differ from its own.
func (s *Server) clockProblems() (out []state.Problem) {
	if s.term.Load() == nil {
		return nil
	}

	for _, r := range s.differingClocks() {
		out = append(out, state.Problem{
			Kind: state.ProblemServer, Subject: state.Subject{Type: "server", ID: r.id, Name: s.members.NameOf(r.id)},
			What: "server's clock differs from the leader's",
			Why: fmt.Sprintf("The difference is %s. Periodic jobs and certificates follow the clock of %s. "+
				"Check NTP on both.", r.ahead.Abs().Round(time.Second), s.cfg.Name),
		})
	}
	return out
}
