package apiserver

import (
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// These many requests are enough to share each fsync.
const maxRunningReports, maxRunningWrites = 512, 64

// newOverloadGate returns a gate on which lists, which never wait for I/O, leave a quarter of the cores to other work.
func newOverloadGate() *overload.Gate {
	return overload.NewGate(maxRunningReports, maxRunningWrites, max(1, runtime.GOMAXPROCS(0)*3/4))
}

// priority returns the class of the request. limited is false for requests that never wait: leases and other traffic
// between agents, reads of one object, and what an operator needs to end an overload.
func (c *call) priority(t target) (class overload.Class, limited bool) {
	family, _, _ := strings.Cut(c.rt.Name, ".")
	renewsLock := family == "variable" && c.query.Has("lock-renew")

	switch {
	case c.s.b.State == nil:
		return 0, false
	case c.rt.Name == "node-protocol.report":
		return overload.Reports, true
	case c.rt.Capability.OfAgents(), family == "operator", renewsLock:
		return 0, false
	case c.commits():
		return overload.Writes, true
	case c.forwardsList(t):
		return overload.ForwardedLists, true
	}
	return overload.Lists, c.rt.List || family == "search" || c.streamsState()
}

// forwardsList reports whether the request is a list that the leader serves without waiting for a change.
func (c *call) forwardsList(t target) bool {
	return c.rt.List && c.rt.Where == api.AtLeader && !t.local && c.opts.index == 0
}

func (c *call) streamsState() bool { return c.rt.Name == "event.stream" || c.rt.Name == "job.logs" }

// queueKey identifies the queue of the request. A team gets no more turns by using more tokens.
func (c *call) queueKey() string {
	key := c.sender.team
	if key == "" {
		key = c.sender.client + " " + c.rt.Name
	}

	// A follower forwards too few requests to fill a queue, so the excess is rejected there, at half the cost.
	if (c.commits() || c.rt.List) && c.caller.Can(api.CapServer) {
		key += " " + c.caller.Via
	}
	return key
}

// shed rejects a request whose queue is full. It precedes all expensive work, including reading the body.
func (c *call) shed(t target) error {
	if class, limited := c.priority(t); limited && c.s.gate.Full(class, c.queueKey()) {
		return c.overloaded(class)
	}
	return nil
}

// awaitDispatch waits until a request other than a local list may start. Followers limit the writes and lists that they
// forward, so that the leader need not reject them.
func (c *call) awaitDispatch(t target) error {
	if c.forwardsList(t) {
		return c.awaitSlot(t)
	}

	forwardsRead := !c.rt.Write && !t.local
	if c.rt.List || forwardsRead { // a list waits in snapshot
		return nil
	}

	if c.streamsState() {
		defer c.endTurn() // an event stream takes further turns to encode
	}
	return c.awaitTurn()
}

// awaitTurn waits for a slot for work on this server.
func (c *call) awaitTurn() error { return c.awaitSlot(target{local: true}) }

// awaitSlot waits for a slot of the request's class, unless it needs none or has one.
func (c *call) awaitSlot(t target) (err error) {
	class, limited := c.priority(t)
	if !limited || c.leaveGate != nil {
		return nil
	}

	wait := c.s.b.Limits.LeaderWait
	if c.rt.Write {
		wait /= 3 // see queueTimeout
	}
	if c.leaveGate, err = c.s.gate.Enter(c.ctx, class, c.queueKey(), wait); errors.Is(err, overload.ErrTimeout) {
		return c.overloaded(class)
	}
	return err
}

// endTurn releases the slot that awaitTurn took. It precedes the response, which a client may read slowly.
func (c *call) endTurn() {
	if c.leaveGate != nil {
		c.leaveGate()
		c.leaveGate = nil
	}
}

func (c *call) overloaded(class overload.Class) error {
	what := [...]string{
		overload.Reports: "reports", overload.Writes: "writes",
		overload.Lists: "lists", overload.ForwardedLists: "lists",
	}[class]
	err := fmt.Errorf("the server is overloaded and rejects some %s of %s", what, c.sender)
	condition.Observe(c.r.Context(), state.ConditionRequestsLimited, c.sender.team, err)
	return api.NewError(api.CodeBusy, "send fewer requests, and try again", "%s", err)
}
