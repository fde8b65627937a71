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

// Config specifies the servers that a Transport may use. Addresses are URLs without a path.
type Config struct {
	Given     []string // addresses specified by the user
	Learned   []string // addresses advertised by the cluster
	ClusterID string   // ID of that cluster; a learned address that belongs to another cluster is skipped
	Preferred string   // the last address that worked
	Learn     bool     // whether to update Learned from the addresses that servers advertise

	Base http.RoundTripper // sends the requests
	// Selected, if not nil, is called with the selected server and the information that it advertised. info is nil if
	// the server has no leader, since its state may be stale, or if its version advertises nothing.
	Selected func(addr string, info *api.AccessInfo)
}

// Transport sends each request to an available server, regardless of the host in the request URL.
type Transport struct {
	cfg       Config
	routes    []api.Route
	selecting chan struct{} // held while servers are probed
	selection sync.WaitGroup

	mu           sync.Mutex
	current      string    // "" before the first selection
	lastResponse time.Time // when current last passed a probe or responded; zero after a failure
	lastProbe    time.Time // when current was selected
	healthy      bool      // whether current was in contact with the leader when selected
}

// New returns a transport. It does not connect.
func New(cfg Config) *Transport {
	return &Transport{cfg: cfg, routes: api.Routes(), selecting: make(chan struct{}, 1)}
}

const (
	// freshFor is how long after a response a server is assumed to be alive without a probe.
	freshFor = 2 * time.Second
	// relearnInterval is how often a busy transport refreshes its list of servers.
	relearnInterval = time.Minute
	// maxAttempts is the maximum number of servers that one request is sent to.
	maxAttempts = 3
)

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Response != nil { // a redirect, such as from HTTP to HTTPS, goes to the host that it names
		return t.cfg.Base.RoundTrip(req)
	}
	p := policyOf(t.routes, req)
	var last attempt
	var failed []string
	for range maxAttempts {
		addr, err := t.server(req.Context(), failed)
		if err != nil && len(failed) == 0 {
			if req.Body != nil {
				_ = req.Body.Close() // required of a RoundTripper; err is more useful
			}
			return nil, err
		}
		if err != nil || slices.Contains(failed, addr) || last.leaderless && !t.hasLeader() {
			break
		}
		next := t.send(req, addr, p, len(failed) > 0)
		last = last.merge(next)
		if next.succeeded() || req.Context().Err() != nil {
			break
		}
		t.suspect(addr)
		failed = append(failed, addr)
		if !p.allowsRetry(next) {
			break
		}
	}
	return last.res, last.err
}

// CloseIdleConnections waits for any selection in progress and then closes the idle connections of the base transport.
func (t *Transport) CloseIdleConnections() {
	t.selecting <- struct{}{}
	t.selection.Wait()
	<-t.selecting
	if base, ok := t.cfg.Base.(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}

// Current returns the address of the selected server, or "" before the first request.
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

// attempt is the result of sending a request to one server.
type attempt struct {
	res          *http.Response
	err          error
	refused      bool // the server responded that it cannot serve the request now
	maybeApplied bool // the request failed, but may have taken effect
	// leaderless is set if the server timed out waiting for a leader. Retrying at another server without a leader would
	// only repeat the wait.
	leaderless bool
}

func (a attempt) succeeded() bool { return a.err == nil && !a.refused }

// merge returns whichever of a and the next attempt should be reported to the caller, and discards the other.
func (a attempt) merge(next attempt) attempt {
	if a.maybeApplied && !next.maybeApplied && !next.succeeded() { // reporting next would wrongly imply no effect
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
func (t *Transport) send(req *http.Request, addr string, p policy, retry bool) attempt {
	target, err := url.Parse(addr)
	if err != nil {
		return attempt{err: err}
	}
	var sent atomic.Bool
	ctx, cancel := context.WithCancelCause(req.Context())
	out := req.Clone(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}))
	out.URL.Scheme = target.Scheme
	out.URL.Host = target.Host
	out.Host = ""
	if retry && req.GetBody != nil {
		if out.Body, err = req.GetBody(); err != nil {
			cancel(err)
			return attempt{err: err}
		}
	}
	w := &watchdog{t: t, addr: addr, policy: p, ctx: ctx, cancel: cancel}
	stop := w.start()
	res, err := t.cfg.Base.RoundTrip(out)
	stop()
	if err != nil {
		err = w.cause(err)
		cancel(err)
		return attempt{err: err, maybeApplied: sent.Load() && p.write}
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
		return attempt{res: res, refused: true, leaderless: true, maybeApplied: true}
	case api.CodeUnavailable: // the agent is stopping, perhaps in the middle of the request
		return attempt{res: res, refused: true, maybeApplied: p.write}
	}
	t.responded(addr)
	return attempt{res: res}
}

func (t *Transport) responded(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == addr {
		t.lastResponse = time.Now()
	}
}

// suspect marks addr as possibly failed, so that the next request probes the servers.
func (t *Transport) suspect(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == addr {
		t.lastResponse = time.Time{}
	}
}

// watchedBody is a response body whose server is probed while a read is stalled.
type watchedBody struct {
	io.ReadCloser
	w *watchdog
}

func (b *watchedBody) Read(p []byte) (int, error) {
	if b.w.policy.resumable {
		defer b.w.start()()
	}
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		b.w.t.suspect(b.w.addr)
		err = b.w.cause(err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.w.cancel(nil)
	return b.ReadCloser.Close()
}
