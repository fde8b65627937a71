package apiserver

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
	"github.com/drover-io/drover/internal/pause"
)

const (
	// dialTimeout limits the time to connect to another agent.
	dialTimeout = 2 * time.Second
	// maxIdleHops limits the idle connections to each agent.
	maxIdleHops = 256
	// leaderCheckInterval is how often a server checks for requests that are waiting on a former leader.
	leaderCheckInterval = 100 * time.Millisecond
	// optionalTargetWait is how long a request waits for a target that it does not depend on.
	optionalTargetWait = 2 * time.Second
)

// errLeaderMoved cancels a request that is waiting on a former leader, which may have died without closing the
// connection.
var errLeaderMoved = errors.New("the leader has changed")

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

// hops tracks the requests that are waiting on the leader: forwarded requests, and blocking queries on this server.
type hops struct {
	mu      sync.Mutex
	waiting map[*hop]struct{}
}

type hop struct {
	addr     string // address of the agent that is handling the request
	leaderID string // the leader's node ID when the request was sent
	cancel   context.CancelCauseFunc
}

func (h *hops) add(addr, leaderID string, cancel context.CancelCauseFunc) *hop {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting == nil {
		h.waiting = map[*hop]struct{}{}
	}
	entry := &hop{addr: addr, leaderID: leaderID, cancel: cancel}
	h.waiting[entry] = struct{}{}
	return entry
}

func (h *hops) remove(entry *hop) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.waiting, entry)
}

// cancelStale cancels the hops that started before id, at addr, was known to be the leader. Hops to addr continue,
// because another agent may have learned of the new leader first.
func (h *hops) cancelStale(id, addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for entry := range h.waiting {
		if entry.addr != addr && entry.leaderID != id {
			entry.cancel(errLeaderMoved)
		}
	}
}

// checkInterval returns the time until watchLeader's next check, which is urgent only while a hop is waiting.
func (h *hops) checkInterval() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.waiting) == 0 {
		return pause.Align(pause.Resolution)
	}
	return leaderCheckInterval
}

// watchLeader cancels requests to former leaders and requests with revoked permissions until done is closed.
func (s *Server) watchLeader(done <-chan struct{}) {
	tick := time.NewTimer(leaderCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		if id, addr, known := s.b.Cluster.Leader(); known {
			s.hops.cancelStale(id, addr)
		}
		if s.isolation() != nil {
			s.toServers.CloseIdleConnections() // a request on one of them would wait for its whole timeout
			s.agentsToServers.CloseIdleConnections()
		}
		s.cancelRevoked()
		tick.Reset(s.hops.checkInterval())
	}
}

// hop forwards the request to another agent and copies its response to the client.
func (s *Server) hop(c *call, t target) attempt {
	bounded, end := s.hopContext(c, t)
	defer end()
	ctx, cancel := context.WithCancelCause(bounded)
	defer cancel(nil)
	if c.rt.Where == api.AtLeader && c.repeatable() && !c.opts.stale {
		leaderID, _, _ := s.b.Cluster.Leader()
		pending := s.hops.add(t.addr, leaderID, cancel)
		defer s.hops.remove(pending)
	}
	s.metrics.hops.WithLabelValues(c.rt.Name).Inc()
	var sent atomic.Bool // set by the transport's goroutine
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	req, err := c.outgoing(traced, t)
	if err != nil {
		return attempt{err: err, addr: t.addr}
	}
	via := s.transportFor(c, t)
	if t.final && c.rt.Name == "image.import" {
		defer s.imports.begin(t.id)()
	}
	if c.early != nil {
		return c.hopEarly(via, req, t, &sent)
	}
	res, err := via.RoundTrip(req)
	if err != nil {
		return c.failedHop(ctx, t, sent.Load(), err)
	}
	return c.passResponse(res, t)
}

// transportFor returns the transport of a hop. Unless the target is final, it must prove that it is a server, because
// the request carries the caller's token and gossip does not authenticate servers.
func (s *Server) transportFor(c *call, t target) http.RoundTripper {
	switch {
	case t.final:
		return s.forward
	case c.rt.Capability.OfAgents() && !c.rt.Stream: // nodes turn to the followers when the leader is slow
		return s.agentsToServers
	}
	return s.toServers
}

// passResponse copies another agent's response to the client, unless the response asks for a retry.
func (c *call) passResponse(res *http.Response, t target) attempt {
	defer func() { _ = res.Body.Close() }() // read-only
	if a, refused := c.rejectedAttempt(res.Header, t); refused {
		return a
	}
	switch {
	case res.StatusCode == http.StatusSwitchingProtocols:
		c.passUpgrade(res)
	case res.StatusCode == http.StatusOK && c.filtersStats() && c.r.Method != http.MethodHead:
		return c.outcome(c.passStats(res.Body))
	case res.StatusCode == http.StatusOK && c.filtersMetrics() && c.r.Method != http.MethodHead:
		return c.outcome(c.passMetrics(res.Body))
	default:
		c.copyResponse(res)
	}
	return attempt{done: true}
}

// rejectedAttempt reports whether another agent's response is a redirect or a retryable unknown outcome, and returns it
// as an attempt.
func (c *call) rejectedAttempt(h http.Header, t target) (a attempt, ok bool) {
	code := h.Get(api.HeaderError)
	if code != api.CodeNotLeader && code != api.CodeNotOwner && !(c.repeatable() && code == api.CodeUnknownOutcome) {
		return attempt{}, false
	}
	return attempt{
		err: &api.Error{Code: code, Message: "the request was not served by " + t.addr}, addr: t.addr,
		hint:  h.Get(api.HeaderTry),
		owner: code == api.CodeNotOwner, sent: code == api.CodeUnknownOutcome,
	}, true
}

// hopContext returns the context of a hop. Workers cannot detect a dead leader, so they time out a write early enough
// for a second attempt.
func (s *Server) hopContext(c *call, t target) (ctx context.Context, cancel context.CancelFunc) {
	if s.b.State == nil && c.rt.Write && c.repeatable() {
		return context.WithTimeout(c.ctx, s.b.Limits.LeaderWait/2+c.extraWriteTime())
	}
	if t.optional {
		return context.WithTimeout(c.ctx, optionalTargetWait)
	}
	return c.ctx, func() {}
}

// failedHop returns the attempt for a hop that got no response.
func (c *call) failedHop(ctx context.Context, t target, sent bool, err error) attempt {
	switch {
	case errors.Is(context.Cause(ctx), errLeaderMoved):
		return attempt{sent: sent, addr: t.addr, err: api.ErrNotLeader}
	case c.ctx.Err() != nil && !c.rt.Write:
		return attempt{sent: sent, addr: t.addr, err: context.Cause(c.ctx)}
	}
	peer := t.addr
	if t.id != "" {
		peer = "node " + t.id + " at " + t.addr
	}
	return attempt{sent: sent, addr: t.addr, final: t.final,
		err: api.NewError(api.CodeUnreachable, "see `drover node status` and `drover server members`",
			"%s is unreachable: %s", peer, err)}
}

// outgoing builds the request to forward.
func (c *call) outgoing(ctx context.Context, t target) (*http.Request, error) {
	u := *c.r.URL
	u.Scheme, u.Host = "http", t.addr
	if c.early != nil {
		u.RawQuery = c.query.Encode() // without ws_handshake
	}
	if c.rt.Blocking && c.opts.index > 0 {
		setQuery(&u, "wait", c.waitLeft().String())
	}
	if name := c.implicitAgentParameter(); name != "" && !t.final { // the authorizing server must know the target agent
		setQuery(&u, name, c.s.self().NodeID)
	}
	if t.final && c.limitedToShare() { // the node does not learn who the caller is
		setQuery(&u, shareLimitParameter, strconv.FormatInt(c.s.b.Limits.MaxNamespaceImages, 10))
	}
	var body io.Reader
	switch {
	case c.uploads():
		body = io.NopCloser(c.in) // the transport must not close the body, because there may be another attempt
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
		req.Header.Set("Expect", "100-continue") // lets the wrong agent reject the request before the body is sent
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

// bodyConsumed reports whether any of a streamed body has been read.
func (c *call) bodyConsumed() bool {
	return c.uploads() && c.in.read > 0
}

// passHeader copies the headers of another agent's response.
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

// copyResponse streams another agent's response to the client.
func (c *call) copyResponse(res *http.Response) {
	c.passHeader(res.Header)
	if res.ContentLength >= 0 {
		c.w.Header().Set("Content-Length", strconv.FormatInt(res.ContentLength, 10))
	}
	c.w.WriteHeader(res.StatusCode)
	var to io.Writer = c.w
	if c.rt.Stream {
		to = flushWriter{c.w}
		// Flush the headers immediately, because the first byte of a stream may take a long time.
		if err := c.w.rc.Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
			panic(http.ErrAbortHandler)
		}
	}
	from := io.Reader(res.Body)
	if res.ContentLength > 0 {
		from = io.LimitReader(from, res.ContentLength) // so that io.Copy allocates no larger buffer
	}
	if _, err := io.Copy(to, from); err != nil {
		panic(http.ErrAbortHandler) // the response is incomplete
	}
}

// relayedBody is the body of an outgoing request. The transport may read it even after the response has arrived.
type relayedBody struct {
	r       io.Reader
	stopped atomic.Bool
	mu      sync.Mutex
	err     error
}

// Read implements io.Reader.
func (b *relayedBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stopped.Load() {
		return 0, io.ErrClosedPipe
	}
	n, err := b.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !b.stopped.Load() {
		b.err = err
	}
	return n, err
}

// stop ends the transport's reads, and returns the error that one of them got before.
func (b *relayedBody) stop() error {
	b.stopped.Store(true)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}
