package apiserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// headerSender carries the sender of a forwarded request, which the next agent cannot tell from the connection.
const headerSender = "X-Drover-Sender"

// anonymousTeam is the team of callers that have no permissions. No namespace has this name.
const anonymousTeam = "(anonymous)"

// sender identifies whose shares a request counts against.
type sender struct {
	client string // a token, an allocation, a node's root user or an address
	// team is the namespaces that the client's permissions name. It does not depend on the request, so that a client
	// cannot obtain more shares. It is "" for operators and in an open cluster.
	team string
}

// String returns the description for messages.
func (s sender) String() string {
	if s.team == "" || s.team == anonymousTeam {
		return s.client
	}
	return s.client + " of namespace " + s.team
}

func (s sender) header() string { return url.QueryEscape(s.client) + "&" + url.QueryEscape(s.team) }

// identify returns the sender of a request. A worker knows only the address, unless a server has told it more.
func (s *Server) identify(r *http.Request, caller Caller) sender {
	from := sender{client: "client " + cmp.Or(limit.Client(r.RemoteAddr), r.RemoteAddr)}
	if client, team, ok := strings.Cut(r.Header.Get(headerSender), "&"); ok && caller.Via != "" {
		from.client, _ = url.QueryUnescape(client) // any text identifies a share
		if caller.Allowed {
			from.team, _ = url.QueryUnescape(team)
		}
	}

	switch {
	case caller.Stranger:
		return sender{from.client, anonymousTeam}
	case caller.Speaker != "":
		return sender{client: fmt.Sprintf("root on node %.8s", caller.Speaker)}
	case caller.Allowed, s.b.State == nil, !s.b.Secure():
		return from
	}

	g := s.grantOf(s.b.State.Snapshot(), caller)
	switch {
	case g.workload != nil:
		from.client = fmt.Sprintf("allocation %.8s", g.workload.AllocID)
	case g.token != nil && g.token.Owner != nil: // a user can create any number of sessions
		from.client = fmt.Sprintf("token %.8s", cmp.Or(g.token.Owner.AccessorID, g.token.AccessorID))
	case g.token != nil:
		from.client = fmt.Sprintf("token %.8s", g.token.AccessorID)
	}
	return sender{from.client, g.team()}
}

// team returns the team of a caller with these permissions.
func (g *grant) team() string {
	patterns := g.NamespacePatterns()
	switch {
	case g.Allows(api.CapOperatorWrite, ""):
		return ""
	case g.workload != nil:
		return g.workload.Namespace
	case g.token == nil && len(patterns) == 0:
		return anonymousTeam
	}
	named := slices.DeleteFunc(patterns, func(p string) bool { return p == api.AllNamespaces })
	return fmt.Sprintf("%.256s", strings.Join(named, ", "))
}

// refuse returns the response to a request that got none of a resource. If the sender has reached its share, it also
// raises a condition.
func (s sender) refuse(ctx context.Context, resource string, err error) error {
	if !errors.Is(err, limit.ErrShare) {
		return api.NewError(api.CodeBusy, "try again, or use another agent", "this agent has reached its limit of %s",
			resource)
	}

	err = fmt.Errorf("%s has reached its share of %s", s, resource)
	condition.Observe(ctx, state.ConditionRequestsLimited, s.team, err)
	return api.NewError(api.CodeBusy, "end other requests of this client or its namespace, and try again", "%s", err)
}

// newSlots returns a pool in which one client can hold n slots and still leave some to others.
func newSlots(n int) *limit.Pool { return &limit.Pool{Size: n + n/4} }

// slot returns a claim on a pool of which an operator may hold n slots, and a client of a team half as many.
func (s sender) slot(p *limit.Pool, n int) limit.Claim {
	if s.team != "" {
		n = max(1, n/2)
	}
	return limit.Claim{Pool: p, Group: s.team, Client: s.client, ClientLimit: n}
}

// slotGracePeriod is how long a request may hold its slot after its response was sent. A client that has just read the
// response may send its next request within that time.
const slotGracePeriod = 100 * time.Millisecond

// queueTimeout returns how long a request waits for its share. An agent that has forwarded a write gives up after
// half of LeaderWait, and could then report only that the outcome is unknown.
func (c *call) queueTimeout() time.Duration {
	if c.forwarded() && c.rt.Write {
		return c.s.b.Limits.LeaderWait / 3
	}
	return c.s.b.Limits.LeaderWait
}

// receive takes the slots and the memory that a request for t needs, and reads its body.
func (c *call) receive(t target) error {
	c.sender = c.s.identify(c.r, c.caller)
	if err := c.shed(t); err != nil {
		return err
	}
	if err := c.awaitUpload(); err != nil {
		return err
	}
	if err := c.takeSlot(t); err != nil {
		return err
	}

	fromMember := c.rt.Capability.OfAgents() && !c.caller.Stranger
	if c.rt.MaxBody > 0 && !fromMember && overload.ReservationFrom(c.r.Context()) == nil {
		c.memory = c.s.reserve(c.r.Context(), c.sender, c.queueTimeout())
		c.r = c.r.WithContext(overload.WithReservation(c.r.Context(), c.memory))
	}
	if err := c.readBody(); err != nil || !t.local {
		return err
	}
	return c.admitBody()
}

// takeSlot counts the request against the concurrency of its route.
func (c *call) takeSlot(t target) error {
	// A worker cannot tell teams apart, so it leaves the count to the server that authorizes the request.
	countedByServer := c.s.b.State == nil && c.s.b.Secure() && !t.local && !c.rt.Capability.OfAgents()
	blocks := c.rt.Blocking && c.opts.index > 0 // counted by Server.watchers
	if countedByServer || blocks {
		return nil
	}

	wait := slotGracePeriod
	if c.sender.team != "" && !c.rt.Stream {
		wait = c.queueTimeout()
	}
	c.slot = c.sender.slot(c.slots, c.rt.Concurrency)
	if err := c.slot.Grow(c.r.Context(), 1, wait); err != nil {
		return c.sender.refuse(c.r.Context(), fmt.Sprintf("concurrent requests to %s %s", c.rt.Method, c.rt.Path), err)
	}

	if t.local && c.rt.Name == "alloc.exec" && c.s.commands.Size > 0 {
		return c.takeNodeSlot(&c.s.commands, "commands in the tasks of one node")
	}
	return nil
}

// takeNodeSlot counts the request against its team's share of a resource that all listeners of a node have in common.
func (c *call) takeNodeSlot(p *limit.Pool, resource string) error {
	c.nodeSlot = limit.Claim{Pool: p, Group: c.sender.team}
	if err := c.nodeSlot.Grow(c.r.Context(), 1, slotGracePeriod); err != nil {
		return c.sender.refuse(c.r.Context(), resource, err)
	}
	return nil
}

// admitBody checks a body that this agent is about to decode, and reserves the memory for that.
func (c *call) admitBody() error {
	if len(c.body) == 0 || overload.ReservationFrom(c.r.Context()) == nil {
		return nil
	}
	return overload.AdmitBody(c.r.Context(), &c.rt.Route, c.body)
}

// reserve returns an empty reservation in the sender's share of the memory for request bodies.
func (s *Server) reserve(ctx context.Context, from sender, wait time.Duration) *overload.Reservation {
	return s.bodies.Reserve(cmp.Or(from.team, from.client), wait, func(err error) error {
		return from.refuse(ctx, "memory for large requests", err)
	})
}

// withReservation gives a reservation to a middleware layer, which may decode a body before the route does.
func (s *Server) withReservation(layer http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			memory := s.reserve(r.Context(), s.identify(r, Caller{Token: credential(r.Header)}), s.b.Limits.LeaderWait)
			defer memory.Release()
			r = r.WithContext(overload.WithReservation(r.Context(), memory))
		}
		layer.ServeHTTP(w, r)
	})
}
