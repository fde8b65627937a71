package apiserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
)

// retryPause is the delay before a request looks up the leader again.
const retryPause = 25 * time.Millisecond

// maxHints limits how many redirect hints a request follows without a delay, because two agents may point at each
// other.
const maxHints = 3

// attempt is the result of sending a request to one target.
type attempt struct {
	done  bool   // the response was sent
	sent  bool   // the target may have applied the request
	final bool   // no other agent can serve the request
	addr  string // address of the target; "" for this agent
	hint  string // a peer address to try next
	owner bool   // hint is the node of the allocation
	err   error  // why the attempt failed
}

func (a attempt) dialFailed() bool { return !a.sent && errors.Is(a.err, api.ErrUnreachable) }

// dispatch serves a request locally or forwards it to an agent that can serve it. While no such agent is available, it
// retries for up to Limits.LeaderWait, which also limits the total duration of a write.
func (s *Server) dispatch(c *call) error {
	if c.rt.Name == "node-protocol.pool" || c.rt.Name == "node-protocol.csi.mount" {
		// These long polls would delay a stopping agent, also one that only forwards them.
		ctx, cancel := c.untilShutdown()
		defer cancel()
		c.ctx = ctx
	}

	t, err := s.allowedTarget(c, attempt{}, 0)
	if err != nil {
		return err
	}
	if err := c.receive(t); err != nil { // only after the caller is authorized
		return err
	}
	if err := c.awaitDispatch(t); err != nil {
		return err
	}

	if c.commits() {
		ctx, cancel := context.WithTimeout(c.ctx, s.b.Limits.LeaderWait+c.extraWriteTime())
		defer cancel()
		c.ctx = ctx
	}
	return s.tryTargets(c, t)
}

// tryTargets sends a request to t, and then to other targets until one serves it.
func (s *Server) tryTargets(c *call, t target) (err error) {
	deadline := time.Now().Add(s.b.Limits.LeaderWait)
	sent := false
	for try := 0; ; try++ {
		start := time.Now()
		last := s.auditedAttempt(c, t)
		if last.done {
			return nil
		}
		if !c.rt.Write && !last.dialFailed() && time.Since(start) > time.Second {
			deadline = time.Now().Add(s.b.Limits.LeaderWait) // a blocking query that was being served until now
		}
		sent = sent || last.sent
		if !last.retryable(c) || !s.waitToRetry(c, deadline, last.hint != "" && try < maxHints) {
			return s.giveUp(c, sent, last.err)
		}
		if t, err = s.allowedTarget(c, last, try+1); err != nil {
			return err
		}
	}
}

// allowedTarget returns the target of the request. An authorization error takes precedence over a routing error.
func (s *Server) allowedTarget(c *call, last attempt, try int) (target, error) {
	t, err := s.authorize(c, s.target(c, last, try), last, try)
	if err != nil {
		return t, err
	}
	t = s.orLogCopy(c, t)
	if t.err == nil && c.forwarded() && !t.local && !s.relays(c, t) {
		return t, s.redirect(c, t)
	}
	return t, t.err
}

// relays reports whether this agent forwards an already forwarded request. In a secure cluster, nodes accept requests
// for their resources only from servers.
func (s *Server) relays(c *call, t target) bool {
	return c.needsAuthorization() && t.final && !c.caller.Allowed
}

// attempt tries one target.
func (s *Server) attempt(c *call, t target) attempt {
	switch {
	case t.local:
		if err := c.checkReceiver(); err != nil {
			return attempt{err: err, final: true}
		}
		if err := errs.First(c.refusePurged(), c.refuseHidden()); err != nil {
			return attempt{err: err, final: true}
		}
		if err := c.admitBody(); err != nil { // receive has skipped it if the first target was another agent
			return attempt{err: err, final: true}
		}
		return c.outcome(c.rt.handler(c))
	case c.caller.source != nil && !t.final: // another server would not know the run, or its policy
		return attempt{err: api.ErrNotLeader, final: true}
	case t.addr != "":
		return s.hop(c, t)
	}
	return attempt{err: api.ErrNoLeader}
}

// waitToRetry sleeps before the next attempt, unless immediately is set. It reports whether there is time left for
// another attempt.
func (s *Server) waitToRetry(c *call, deadline time.Time, immediately bool) bool {
	if !immediately && (!time.Now().Add(retryPause).Before(deadline) || pause.For(c.ctx, retryPause) != nil) {
		return false
	}
	return c.ctx.Err() == nil && time.Now().Before(deadline)
}

// retryable reports whether another attempt is useful and safe.
func (a attempt) retryable(c *call) bool {
	if c.forwarded() || c.w.started() || a.final {
		return false // the forwarding agent retries
	}
	if a.sent && (!c.repeatable() || c.rt.Stream) || c.bodyConsumed() {
		return false
	}
	return errors.Is(a.err, api.ErrNotLeader) || errors.Is(a.err, api.ErrNotOwner) ||
		errors.Is(a.err, api.ErrNoLeader) || errors.Is(a.err, api.ErrUnknownOutcome) ||
		errors.Is(a.err, api.ErrUnreachable)
}

// giveUp returns the error for a request that no agent served.
func (s *Server) giveUp(c *call, sent bool, err error) error {
	if c.forwarded() {
		return s.forwardedError(c, err)
	}
	noServer := errors.Is(err, api.ErrUnreachable) && c.rt.Where != api.AtOwner && c.rt.Where != api.AtAgent
	switch {
	case c.rt.Write && (sent || errors.Is(err, api.ErrUnknownOutcome)):
		return api.NewError(api.CodeUnknownOutcome, "retry with the header "+api.HeaderRequestID+": "+c.requestID,
			"the write may or may not have been applied: %s", s.failureReason(c, err))
	case errors.Is(err, api.ErrNotLeader), errors.Is(err, api.ErrNoLeader), noServer:
		return api.NewError(api.CodeNoLeader, s.noLeaderAdvice(), "%s", s.failureReason(c, err))
	}
	return err
}

// forwardedError converts err into an error that the forwarding agent can act on.
func (s *Server) forwardedError(c *call, err error) error {
	if c.rt.Write && errors.Is(err, context.DeadlineExceeded) {
		return api.NewError(api.CodeUnknownOutcome, "", "the leader did not finish the write in time")
	}
	if errors.Is(err, api.ErrNotLeader) {
		return s.redirect(c, target{})
	}
	return err
}

// failureReason describes why no agent served the request, or why the outcome of a write is unknown.
func (s *Server) failureReason(c *call, err error) string {
	_, _, known := s.b.Cluster.Leader()
	switch isolated := s.isolation(); {
	case isolated != nil:
		return isolated.Error()
	case known && (errors.Is(err, api.ErrUnreachable) || errors.Is(err, api.ErrUnknownOutcome)):
		return err.Error()
	case known && (c.ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)):
		return fmt.Sprintf("the leader did not finish the request within %s", s.b.Limits.LeaderWait+c.extraWriteTime())
	}
	return s.noLeader()
}

// redirect returns an error that points the forwarding agent at the correct target.
func (s *Server) redirect(c *call, t target) error {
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

// outcome converts the result of a local handler into an attempt.
func (c *call) outcome(err error) attempt {
	if err == nil {
		return attempt{done: true}
	}
	unknown := errors.Is(err, api.ErrUnknownOutcome) || c.rt.Write && errors.Is(err, context.DeadlineExceeded)
	return attempt{err: err, sent: unknown}
}
