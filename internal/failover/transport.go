package failover

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
)

// Config says which servers a Transport may use. Addresses are URLs without a path.
type Config struct {
	Given     []string // addresses that the user named
	Learned   []string // addresses that the cluster announced
	ClusterID string   // of that cluster; a learned address at which another cluster responds is not used
	Preferred string   // the address that worked last
	Learn     bool     // also use the addresses that servers announce from now on

	Base http.RoundTripper // sends the requests
	// Selected, unless nil, is called with the selected server and what it announced. info is nil for a server that
	// has no leader, whose state may be outdated, and for a version that announces nothing.
	Selected func(addr string, info *api.AccessInfo)
}

// Transport sends each request to a server that works, whatever host its URL names.
type Transport struct {
	cfg       Config
	routes    []api.Route
	selecting chan struct{} // held while servers are probed
	selection sync.WaitGroup

	mu      sync.Mutex
	current string    // "" before the first selection
	heard   time.Time // when current last passed a probe or responded; zero after a failure
	probed  time.Time // when current was selected
	healthy bool      // current was in contact with the leader then
}

// New returns a transport. It does not connect.
func New(cfg Config) *Transport {
	return &Transport{cfg: cfg, routes: api.Routes(), selecting: make(chan struct{}, 1)}
}

const (
	// freshFor is how long after a response a server is taken to be alive without a probe.
	freshFor = 2 * time.Second
	// relearnEvery is how often a busy transport refreshes its list of servers.
	relearnEvery = time.Minute
	// maxAttempts bounds the servers that one request is sent to.
	maxAttempts = 3
)

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Response != nil { // a redirect, as from HTTP to HTTPS, names its own target
		return t.cfg.Base.RoundTrip(req)
	}
	p := policyOf(t.routes, req)
	var last attempt
	var failed []string
	for range maxAttempts {
		addr, err := t.server(req.Context(), failed)
		if err != nil && len(failed) == 0 {
			if req.Body != nil {
				_ = req.Body.Close() // a RoundTripper must, and the error says more
			}
			return nil, err
		}
		if err != nil || slices.Contains(failed, addr) || last.leaderless && !t.hasLeader() {
			break
		}
		next := t.send(req, addr, p, len(failed) > 0)
		last = last.then(next)
		if next.succeeded() || req.Context().Err() != nil {
			break
		}
		t.suspect(addr)
		failed = append(failed, addr)
		if !p.allowsAnother(next) {
			break
		}
	}
	return last.res, last.err
}

// CloseIdleConnections waits for a selection that is in progress, and closes those of the base transport.
func (t *Transport) CloseIdleConnections() {
	t.selecting <- struct{}{}
	t.selection.Wait()
	<-t.selecting
	if base, ok := t.cfg.Base.(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}

// Current returns the address of the selected server, "" before the first request.
func (t *Transport) Current() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

func (t *Transport) hasLeader() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.healthy
}

// attempt is the result of a request at one server.
type attempt struct {
	res     *http.Response
	err     error
	refused bool // res says that this server cannot serve the request now
	applied bool // the request failed, but may have taken effect
	// leaderless: the server has waited for a leader in vain. Another one without a leader would only wait as long.
	leaderless bool
}

func (a attempt) succeeded() bool { return a.err == nil && !a.refused }

// then returns the result to report after another attempt, and discards the other one.
func (a attempt) then(next attempt) attempt {
	if a.applied && !next.applied && !next.succeeded() { // "nothing was done" would not be true
		next.discard()
		return a
	}
	a.discard()
	return next
}

func (a attempt) discard() {
	if a.res != nil {
		_ = a.res.Body.Close() // another response replaces it
	}
}

// send sends a request to one server.
func (t *Transport) send(req *http.Request, addr string, p policy, again bool) attempt {
	to, err := url.Parse(addr)
	if err != nil {
		return attempt{err: err}
	}
	var sent atomic.Bool
	ctx, cancel := context.WithCancelCause(req.Context())
	out := req.Clone(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}))
	out.URL.Scheme = to.Scheme
	out.URL.Host = to.Host
	out.Host = ""
	if again && req.GetBody != nil {
		if out.Body, err = req.GetBody(); err != nil {
			cancel(err)
			return attempt{err: err}
		}
	}
	w := &watch{t: t, addr: addr, policy: p, ctx: ctx, cancel: cancel}
	stop := w.waiting()
	res, err := t.cfg.Base.RoundTrip(out)
	stop()
	if err != nil {
		err = w.explain(err)
		cancel(err)
		return attempt{err: err, applied: sent.Load() && p.write}
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		cancel(nil) // the connection no longer depends on the request, and its body must stay writable
		return attempt{res: res}
	}
	res.Body = &watchedBody{ReadCloser: res.Body, w: w}
	switch res.Header.Get(api.HeaderError) {
	case api.CodeNoLeader:
		return attempt{res: res, refused: true, leaderless: true}
	case api.CodeUnknownOutcome:
		return attempt{res: res, refused: true, leaderless: true, applied: true}
	case api.CodeUnavailable: // the agent is stopping, perhaps in the middle of the request
		return attempt{res: res, refused: true, applied: p.write}
	}
	t.responded(addr)
	return attempt{res: res}
}

func (t *Transport) responded(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == addr {
		t.heard = time.Now()
	}
}

// suspect makes the next request probe the servers.
func (t *Transport) suspect(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == addr {
		t.heard = time.Time{}
	}
}

// watchedBody is a response body whose server is probed while a read makes no progress.
type watchedBody struct {
	io.ReadCloser
	w *watch
}

func (b *watchedBody) Read(p []byte) (int, error) {
	if b.w.policy.resumable {
		defer b.w.waiting()()
	}
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		b.w.t.suspect(b.w.addr)
		err = b.w.explain(err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.w.cancel(nil)
	return b.ReadCloser.Close()
}
