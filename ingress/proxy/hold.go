package proxy

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/state"
)

const (
	// maxHeld and maxHeldPerService limit the requests and connections that wait for a service on one node.
	maxHeld, maxHeldPerService = 1000, 200
	// Each namespace can have guaranteedHeld of them even if the node has maxHeld.
	guaranteedHeld = 100
	// defaultHoldTimeout limits the wait on a route without a timeout.
	defaultHoldTimeout = 2 * time.Minute
	// A held request tries a backend that refuses connections at least every maxRedialDelay.
	minRedialDelay, maxRedialDelay = 20 * time.Millisecond, 500 * time.Millisecond
	// refusalTime is how long a Refusal also applies to new requests, which limits how often the leader is queried.
	refusalTime = time.Second
	// PauseTime is the longest time for which Pause holds requests.
	PauseTime  = 3 * time.Second
	retryAfter = 5 * time.Second
)

// Refusal states that a service will not start soon. Clients see the reason.
type Refusal struct {
	Service state.ServiceKey
	Reason  string
}

// wakeError is the reason why a held request fails.
type wakeError string

// Error implements the error interface.
func (e wakeError) Error() string { return string(e) }

const (
	errTooManyHeld  wakeError = "too many requests are waiting for it to start"
	errStartTimeout wakeError = "it did not start in time"
	errRouteGone    wakeError = "its route has changed"
)

// holds tracks the requests that wait for on-demand services.
type holds struct {
	mu          sync.Mutex
	count       map[state.ServiceKey]int
	total       int
	byNamespace limit.Counter[string]
	refusals    map[state.ServiceKey]refusal
	recheck     signal // tells held requests to check their service again
	changed     signal // the keys of count have changed
}

type refusal struct {
	reason wakeError
	until  time.Time
}

// signal wakes any number of goroutines. The caller must hold the lock that guards it.
type signal struct{ c chan struct{} }

func (s *signal) wait() <-chan struct{} {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	return s.c
}

func (s *signal) notify() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

// acquire counts a request as held, unless that exceeds limit or the node's limit.
func (h *holds) acquire(k state.ServiceKey, limit int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()

	share := maxHeld
	if h.total >= maxHeld {
		share = guaranteedHeld
	}
	if h.count[k] >= limit || !h.byNamespace.Acquire(k.Namespace, share) {
		return false
	}
	if h.count == nil {
		h.count = map[state.ServiceKey]int{}
	}
	h.total++
	h.count[k]++
	if h.count[k] == 1 {
		h.changed.notify()
	}
	return true
}

func (h *holds) release(k state.ServiceKey) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total--
	h.byNamespace.Release(k.Namespace)
	h.count[k]--
	if h.count[k] == 0 {
		delete(h.count, k)
		h.changed.notify()
	}
}

// watch returns a channel that is closed at the next table or refusal, and the service's current refusal, if any.
func (h *holds) watch(k state.ServiceKey) (recheck <-chan struct{}, refused error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r := h.refusals[k]; time.Now().Before(r.until) {
		refused = r.reason
	}
	return h.recheck.wait(), refused
}

// tableChanged makes the held requests look for a backend again.
func (h *holds) tableChanged() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recheck.notify()
}

// Waiting returns the services for which requests are held, and a channel that is closed when they change.
func (p *Proxy) Waiting() ([]state.ServiceKey, <-chan struct{}) {
	h := &p.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.SortedFunc(maps.Keys(h.count), state.ServiceKey.Compare), h.changed.wait()
}

// Refuse fails the requests that are held for the given services.
func (p *Proxy) Refuse(all []Refusal) {
	if len(all) == 0 {
		return
	}
	h, now := &p.holds, time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refusals == nil {
		h.refusals = map[state.ServiceKey]refusal{}
	}
	maps.DeleteFunc(h.refusals, func(_ state.ServiceKey, r refusal) bool { return now.After(r.until) })
	for _, r := range all {
		h.refusals[r.Service] = refusal{wakeError(r.Reason), now.Add(refusalTime)}
	}
	h.recheck.notify()
}

// servicePause keeps new requests from endpoints that may be about to stop.
type servicePause struct {
	until     time.Time
	endpoints []state.Endpoint
}

// Pause holds new requests for the given on-demand services until their endpoints change, but at most for PauseTime.
// Any request that it has not held is included in a later result of Traffic. If that shows none, the service's
// allocations can be stopped without interrupting a request.
func (p *Proxy) Pause(services []state.ServiceKey) {
	t := p.table.Load()
	for _, k := range services {
		if s := t.services[k]; s != nil {
			s.routes[0].counters.pause.Store(&servicePause{time.Now().Add(PauseTime), s.source.Load().Endpoints})
		}
	}
}

// pausedFor returns for how much longer the service is paused.
func (s *service) pausedFor() time.Duration {
	p := s.routes[0].counters.pause.Load()
	if p == nil || !time.Now().Before(p.until) || !slices.Equal(p.endpoints, s.source.Load().Endpoints) {
		return 0
	}
	return time.Until(p.until)
}

// onDemand reports whether the route's service scales to zero, and the route may wake it.
func (t *table) onDemand(r *route) bool {
	if x := r.export; x != nil && !t.source.Regions.MayWake(x.Region, x.ServicePort) {
		return false
	}

	s := t.services[r.service]
	return s != nil && s.source.Load().OnDemand && !r.strandedExport()
}

// successor returns the route in t that replaces r, and its service. A route is rebuilt when a sleeping service gets an
// allocation, because that determines its port. successor returns nil if the route is gone or rejects all requests.
func (t *table) successor(r *route) (*service, *route) {
	s := t.services[r.service]
	if s == nil {
		return nil, nil
	}
	if r.export != nil {
		return s, r.export.route(t)
	}

	i := slices.Index(s.routes, r)
	if i < 0 {
		i = slices.IndexFunc(s.routes, func(o *route) bool {
			return o.Name == r.Name && o.Entry == r.Entry && o.Rule == r.Rule
		})
	}
	if i < 0 || s.routes[i].Closed() != "" {
		return nil, nil
	}
	return s, s.routes[i]
}

// hold calls try with the current version of a route until try reports that it is done. In between, the service is
// listed by Waiting, so that the agent wakes it. limit is the most requests that may be held for the service. The
// caller must already count as open in the service's traffic; see Pause.
func (p *Proxy) hold(ctx context.Context, r *route, limit int, try func(*route) (done bool)) error {
	var deadline <-chan time.Time
	var recheck <-chan struct{}
	var refused error
	for redial := minRedialDelay; ; redial = min(maxRedialDelay, redial*5/4) {
		s, current := p.table.Load().successor(r)
		if current == nil {
			return errRouteGone
		}
		delay := s.pausedFor()
		if delay == 0 {
			if try(current) {
				return nil
			}
			if refused != nil {
				return refused
			}
			delay = redial
		}
		if deadline == nil {
			if !p.holds.acquire(r.service, limit) {
				if limit == maxHeldPerService { // not for wakeForPacket
					p.refusals.Add("held requests", r.service.Namespace,
						"too many requests are waiting for a service to start")
				}
				return errTooManyHeld
			}
			defer p.holds.release(r.service)
			deadline = time.After(r.holdTimeout())
		} else {
			select {
			case <-recheck:
				redial = minRedialDelay
			case <-time.After(delay):
			case <-deadline:
				return errStartTimeout
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		recheck, refused = p.holds.watch(r.service) // before the table is read again
	}
}

func (r *route) holdTimeout() time.Duration {
	if r.Timeout > 0 {
		return r.Timeout
	}
	return defaultHoldTimeout
}

// unsent reports whether err means that no backend has received anything.
func unsent(err error) bool { return errors.Is(err, errNoBackend) || isDialError(err) }

// holdingTransport sends a request to an on-demand service, and holds it while no backend accepts it.
type holdingTransport struct{ *request }

// transport returns the RoundTripper for the request.
func (r *request) transport() http.RoundTripper {
	if r.table.onDemand(r.route) {
		return holdingTransport{r}
	}
	return r
}

// RoundTrip implements http.RoundTripper.
func (t holdingTransport) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	body := &watchedBody{ReadCloser: req.Body}
	if req.Body != nil {
		req = new(*req)
		req.Body = body
	}
	if holdErr := t.proxy.hold(req.Context(), t.route, maxHeldPerService, func(current *route) bool {
		t.route = current
		resp, err = t.request.RoundTrip(req)
		return !unsent(err) || body.read.Load() || current.strandedExport()
	}); holdErr != nil {
		return nil, holdErr
	}
	return resp, err
}

// watchedBody records whether a request body has been read.
type watchedBody struct {
	io.ReadCloser
	read atomic.Bool
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.read.Store(true)
	return b.ReadCloser.Read(p)
}

// writeWakeError responds to a held request that has failed.
func writeWakeError(w http.ResponseWriter, service string, reason error) {
	w.Header().Set("Retry-After", strconv.Itoa(int(retryAfter.Seconds())))
	writeStatus(w, http.StatusServiceUnavailable, service+" is not available: "+reason.Error())
}

// connect connects a TCP stream to a backend. For an on-demand service, it waits until one accepts the connection.
func (p *Proxy) connect(ctx context.Context, s *stream, r *route) (c net.Conn, b *backend, err error) {
	if f := p.failoverOf(r); f != nil {
		return p.connectWithFailover(ctx, s, r, f)
	}

	try := func(current *route) bool {
		c, b, err = current.dial(ctx, "tcp", s.request)
		return err == nil
	}
	if !s.table.onDemand(r) {
		try(r)
	} else if holdErr := p.hold(ctx, r, maxHeldPerService, try); holdErr != nil {
		return nil, nil, holdErr
	}
	return c, b, err
}

// wakeForPacket wakes the service of a UDP route whose packet was dropped, unless something is already waiting for it.
func (p *Proxy) wakeForPacket(ctx context.Context, s *stream, r *route) {
	defer p.panics.Recover("ingress")
	defer r.trackStream()()
	_ = p.hold(ctx, r, 1, func(current *route) bool { return current.pick(s.request, nil) != nil })
}

// trackStream counts a TCP connection or a UDP session as open until the returned function is called. It is no
// request, so it does not count as arrived.
func (r *route) trackStream() (untrack func()) {
	c := &r.counters.traffic
	c.streams.Add(1)
	c.openStreams.Add(1)
	return func() { c.openStreams.Add(-1) }
}
