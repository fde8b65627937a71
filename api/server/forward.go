package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// dialTimeout bounds connecting to another agent.
	dialTimeout = 2 * time.Second
	// maxIdleHops is how many idle connections to another agent are kept.
	maxIdleHops = 256
	// leaderLook is how often a server checks whether requests wait for an old leader.
	leaderLook = 100 * time.Millisecond
)

// errLeaderMoved ends a request that waits for an old leader, which may have died silently.
var errLeaderMoved = errors.New("the leader has moved")

// dialFunc connects to a peer listener.
type dialFunc func(ctx context.Context, addr string) (net.Conn, error)

func newPeerClient(dial dialFunc) (*api.Client, error) {
	return api.New(api.Config{Addr: "http://peer.invalid", Retries: -1,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }})
}

func newForwardTransport(dial dialFunc) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return dial(ctx, addr)
		},
		ExpectContinueTimeout: dialTimeout, MaxIdleConnsPerHost: maxIdleHops, IdleConnTimeout: 50 * time.Second,
		DisableCompression: true, MaxResponseHeaderBytes: api.MaxHeaderBytes,
	}
}

// hops are the requests that wait for the leader: forwarded ones, or blocking reads on this server.
type hops struct {
	mu      sync.Mutex
	waiting map[*hop]struct{}
}

type hop struct {
	addr   string // of the agent that has the request
	seen   string // the leader's node ID as known at the time
	cancel context.CancelCauseFunc
}

func (h *hops) add(addr, seen string, cancel context.CancelCauseFunc) *hop {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting == nil {
		h.waiting = map[*hop]struct{}{}
	}
	one := &hop{addr: addr, seen: seen, cancel: cancel}
	h.waiting[one] = struct{}{}
	return one
}

func (h *hops) remove(one *hop) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.waiting, one)
}

// leave ends the hops that began before id, at addr, was known to lead, except those that went there: another agent
// may have known of the new leader earlier.
func (h *hops) leave(id, addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for one := range h.waiting {
		if one.addr != addr && one.seen != id {
			one.cancel(errLeaderMoved)
		}
	}
}

// watchLeader ends hops to old leaders until done is closed.
func (s *Server) watchLeader(done <-chan struct{}) {
	tick := time.NewTicker(leaderLook)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		if id, addr, known := s.b.Cluster.Leader(); known {
			s.hops.leave(id, addr)
		}
		s.endRevoked()
	}
}

// hop forwards the request to another agent and passes its answer on.
func (s *Server) hop(c *call, t target) attempt {
	bounded, end := s.hopContext(c)
	defer end()
	ctx, cancel := context.WithCancelCause(bounded)
	defer cancel(nil)
	if c.rt.Where == api.AtLeader && c.repeatable() && !c.opts.stale {
		seen, _, _ := s.b.Cluster.Leader()
		one := s.hops.add(t.addr, seen, cancel)
		defer s.hops.remove(one)
	}
	s.metrics.hops.WithLabelValues(c.rt.Name).Inc()
	var sent atomic.Bool // set by the transport's goroutine
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req, err := c.outgoing(traced, t)
	if err != nil {
		return attempt{err: err, addr: t.addr}
	}
	via := s.toServers // the request has the caller's token, and gossip does not prove who is a server
	if t.final {
		via = s.forward
	}
	if t.final && c.rt.Name == "image.import" {
		defer s.imports.begin(t.id)()
	}
	if c.early != nil {
		return c.hopEarly(via, req, t, &sent)
	}
	res, err := via.RoundTrip(req)
	if err != nil {
		return c.lostHop(ctx, t, sent.Load(), err)
	}
	return c.passResponse(res, t)
}

// passResponse passes on another agent's response, unless that says to ask elsewhere.
func (c *call) passResponse(res *http.Response, t target) attempt {
	defer func() { _ = res.Body.Close() }() // only read
	if a, refused := c.refused(res.Header, t); refused {
		return a
	}
	switch {
	case res.StatusCode == http.StatusSwitchingProtocols:
		c.passUpgrade(res)
	case res.StatusCode == http.StatusOK && c.filtersStats() && c.r.Method != http.MethodHead:
		return c.outcome(c.passStats(res.Body))
	default:
		c.passOn(res)
	}
	return attempt{done: true}
}

// refused reports whether another agent's answer means "ask elsewhere" or "unknown outcome, retry".
func (c *call) refused(h http.Header, t target) (a attempt, refused bool) {
	code := h.Get(api.HeaderError)
	if code != api.CodeNotLeader && code != api.CodeNotOwner && !(c.repeatable() && code == api.CodeUnknownOutcome) {
		return attempt{}, false
	}
	return attempt{
		err: &api.Error{Code: code, Message: "not answered by " + t.addr}, addr: t.addr, hint: h.Get(api.HeaderTry),
		owner: code == api.CodeNotOwner, sent: code == api.CodeUnknownOutcome,
	}, true
}

// hopContext leaves a write time for a second try, on agents that cannot notice a dead leader themselves.
func (s *Server) hopContext(c *call) (ctx context.Context, cancel context.CancelFunc) {
	if s.b.State == nil && c.rt.Write && c.repeatable() {
		return context.WithTimeout(c.ctx, s.b.Limits.LeaderWait/2)
	}
	return c.ctx, func() {}
}

// lostHop judges a hop without an answer.
func (c *call) lostHop(ctx context.Context, t target, sent bool, err error) attempt {
	switch {
	case errors.Is(context.Cause(ctx), errLeaderMoved):
		return attempt{sent: sent, addr: t.addr, err: api.ErrNotLeader}
	case c.ctx.Err() != nil && !c.rt.Write:
		return attempt{sent: sent, addr: t.addr, err: context.Cause(c.ctx)}
	}
	who := t.addr
	if t.id != "" {
		who = "node " + t.id + " at " + t.addr
	}
	return attempt{sent: sent, addr: t.addr, final: t.final,
		err: api.NewError(api.CodeUnreachable, "see `drover node status` and `drover server members`",
			"%s does not answer: %s", who, err)}
}

// outgoing is the request as the other agent gets it.
func (c *call) outgoing(ctx context.Context, t target) (*http.Request, error) {
	u := *c.r.URL
	u.Scheme, u.Host = "http", t.addr
	if c.early != nil {
		u.RawQuery = c.query.Encode() // without ws_handshake
	}
	if c.rt.Blocking && c.opts.index > 0 {
		setQuery(&u, "wait", c.waitLeft().String())
	}
	if name := c.agentMeant(); name != "" && !t.final { // who decides must know it
		setQuery(&u, name, c.s.self().NodeID)
	}
	var body io.Reader
	switch {
	case c.uploads():
		body = io.NopCloser(c.in) // the transport must not close it: there may be another try
	case len(c.body) > 0:
		body = bytes.NewReader(c.body)
	}
	req, err := http.NewRequestWithContext(ctx, c.r.Method, u.String(), body)
	if err != nil {
		return nil, err
	}
	req.Header = c.forwardHeaders(t)
	if c.uploads() {
		req.ContentLength = c.r.ContentLength
		req.Header.Set("Expect", "100-continue") // the wrong agent refuses before the body is sent
	}
	return req, nil
}

func setQuery(u *url.URL, name, value string) {
	q := u.Query()
	q.Set(name, value)
	u.RawQuery = q.Encode()
}

// uploads reports whether the body is a stream, which can be read only once.
func (c *call) uploads() bool { return c.rt.Stream && c.rt.MaxBody > 0 }

// bodyGone reports whether a streamed body was already read from.
func (c *call) bodyGone() bool {
	return c.uploads() && c.in.read > 0
}

// passHeader copies the headers of another agent's answer.
func (c *call) passHeader(from http.Header) {
	h := c.w.Header()
	for key, values := range from {
		if key != "Connection" && key != "Date" && key != "Transfer-Encoding" {
			h[key] = values
		}
	}
	if c.requestID != "" {
		h.Set(api.HeaderRequestID, c.requestID)
	}
}

// passOn copies another agent's answer to the caller as it arrives.
func (c *call) passOn(res *http.Response) {
	c.passHeader(res.Header)
	if res.ContentLength >= 0 {
		c.w.Header().Set("Content-Length", strconv.FormatInt(res.ContentLength, 10))
	}
	c.w.WriteHeader(res.StatusCode)
	var to io.Writer = c.w
	if c.rt.Stream {
		to = flushing{c.w}
		// The reader must see the headers of a stream at once; its first byte may take long.
		if err := c.w.rc.Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
			panic(http.ErrAbortHandler)
		}
	}
	if _, err := io.Copy(to, res.Body); err != nil {
		panic(http.ErrAbortHandler) // the answer is incomplete
	}
}
