package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// retryPause is the pause before a request looks for the leader again.
const retryPause = 25 * time.Millisecond

// maxHints bounds how often a request follows hints without a pause: two agents may point at each other.
const maxHints = 3

// attempt is the result of a request at one target.
type attempt struct {
	done  bool   // answered
	sent  bool   // it may have been applied there
	final bool   // no other agent can answer
	addr  string // of the agent asked; "" for this one
	hint  string // a peer address to try next
	owner bool   // the hint is the owner of the allocation
	err   error  // why there is no answer
}

// dispatch answers a request on this agent or on one that can. While there is none it retries for up to
// Limits.LeaderWait, which also bounds a write as a whole.
func (s *Server) dispatch(c *call) error {
	var deadline time.Time
	var last attempt
	sent := false
	for try := 0; ; try++ {
		t, err := s.allowedTarget(c, last, try)
		if err != nil {
			return err
		}
		if c.forwarded() && !t.local && !s.relays(c, t) {
			return s.elsewhere(c, t)
		}
		if try == 0 { // nobody is listened to before it is clear that they may speak
			if err := c.readBody(); err != nil {
				return err
			}
			deadline = time.Now().Add(s.b.Limits.LeaderWait)
		}
		began := time.Now()
		last = s.attempt(c, t)
		if last.done {
			return nil
		}
		if !c.rt.Write && time.Since(began) > time.Second {
			deadline = time.Now().Add(s.b.Limits.LeaderWait) // a blocking read that was served until now
		}
		sent = sent || last.sent
		if !last.again(c) || !s.restBefore(c, deadline, last.hint != "" && try < maxHints) {
			return s.giveUp(c, sent, last.err)
		}
	}
}

// allowedTarget is who answers. A refusal goes before the word that nobody can.
func (s *Server) allowedTarget(c *call, last attempt, try int) (target, error) {
	t, err := s.authorize(c, s.target(c, last, try), last, try)
	if err != nil {
		return t, err
	}
	return t, t.err
}

// relays reports whether this agent sends on what another one sent here: where users need rights, agents take requests
// for what is on them from servers alone.
func (s *Server) relays(c *call, t target) bool { return s.b.Secure() && t.final && !c.caller.Allowed }

// attempt tries one target.
func (s *Server) attempt(c *call, t target) attempt {
	switch {
	case t.local:
		if err := c.mayReceive(); err != nil {
			return attempt{err: err, final: true}
		}
		return c.outcome(c.rt.handler(c))
	case t.addr != "":
		return s.hop(c, t)
	}
	return attempt{err: api.ErrNoLeader}
}

// restBefore pauses before the next try, unless the last one gave a hint. It reports whether there is time for
// another.
func (s *Server) restBefore(c *call, deadline time.Time, atOnce bool) bool {
	if !atOnce && (!time.Now().Add(retryPause).Before(deadline) || pause.For(c.ctx, retryPause) != nil) {
		return false
	}
	return c.ctx.Err() == nil && time.Now().Before(deadline)
}

// again reports whether another try is useful and safe.
func (a attempt) again(c *call) bool {
	if c.forwarded() || c.w.began() || a.final {
		return false // the agent that forwarded it retries
	}
	if a.sent && (!c.repeatable() || c.rt.Stream) || c.bodyGone() {
		return false
	}
	return errors.Is(a.err, api.ErrNotLeader) || errors.Is(a.err, api.ErrNotOwner) ||
		errors.Is(a.err, api.ErrNoLeader) || errors.Is(a.err, api.ErrUnknownOutcome) ||
		errors.Is(a.err, api.ErrUnreachable)
}

// giveUp is the error of a request that no agent answered.
func (s *Server) giveUp(c *call, sent bool, err error) error {
	if c.forwarded() {
		return s.forwardedError(c, err)
	}
	outOfTime := errors.Is(err, context.DeadlineExceeded) || c.ctx.Err() != nil
	noServer := errors.Is(err, api.ErrUnreachable) && c.rt.Where != api.AtOwner && c.rt.Where != api.AtAgent
	switch {
	case c.rt.Write && (sent || errors.Is(err, api.ErrUnknownOutcome)):
		return api.NewError(api.CodeUnknownOutcome, "retry with the header "+api.HeaderRequestID+": "+c.requestID,
			"the write may or may not have happened: %s", s.whyNot(c, err))
	case errors.Is(err, api.ErrNotLeader), errors.Is(err, api.ErrNoLeader), noServer, c.rt.Write && outOfTime:
		return api.NewError(api.CodeNoLeader,
			"run `drover server members`, start servers until a majority is up, then try again", "%s", s.whyNot(c, err))
	}
	return err
}

// forwardedError turns an error into one that the forwarding agent can act on.
func (s *Server) forwardedError(c *call, err error) error {
	if c.rt.Write && errors.Is(err, context.DeadlineExceeded) {
		return api.NewError(api.CodeUnknownOutcome, "", "the leader did not finish the write in time")
	}
	if errors.Is(err, api.ErrNotLeader) {
		return s.elsewhere(c, target{})
	}
	return err
}

// whyNot says why no agent answered, or why the outcome of a write is unknown.
func (s *Server) whyNot(c *call, err error) string {
	_, _, known := s.b.Cluster.Leader()
	switch {
	case known && (errors.Is(err, api.ErrUnreachable) || errors.Is(err, api.ErrUnknownOutcome)):
		return err.Error()
	case known && (c.ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)):
		return fmt.Sprintf("the leader did not finish it within %s", s.b.Limits.LeaderWait)
	}
	return s.noLeader()
}

// elsewhere tells the forwarding agent where the request belongs.
func (s *Server) elsewhere(c *call, t target) error {
	addr := t.addr
	if addr == "" {
		if id, leader, known := s.b.Cluster.Leader(); known && id != s.self().NodeID {
			addr = leader
		}
	}
	if addr != "" {
		c.w.Header().Set(api.HeaderTry, addr)
	}
	if t.final {
		if c.rt.Where == api.AtAgent || c.rt.Where == api.AtNode {
			return api.NewError(api.CodeNotOwner, "", "this is not the requested agent")
		}
		return api.NewError(api.CodeNotOwner, "", "allocation %s is not on this node", c.id())
	}
	return api.NewError(api.CodeNotLeader, "", "this agent is not the leader")
}

// outcome judges the result of a local handler.
func (c *call) outcome(err error) attempt {
	if err == nil {
		return attempt{done: true}
	}
	unknown := errors.Is(err, api.ErrUnknownOutcome) || c.rt.Write && errors.Is(err, context.DeadlineExceeded)
	return attempt{err: err, sent: unknown}
}
