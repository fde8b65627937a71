package proxy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// statusClientClosed is logged for clients that disconnect before the response, as in nginx.
const statusClientClosed = 499

// Proxy is the reverse proxy for ingress requests.
type Proxy struct {
	table      atomic.Pointer[table]
	source     atomic.Pointer[state.NetTable] // the argument of the last call of Set
	certs      atomic.Pointer[[]tls.Certificate]
	acme       atomic.Pointer[acmeCerts]
	trusted    atomic.Pointer[trustedProxies]
	transports *transports
	tunnels    *tunnels // nil unless SetTunnels was called
	tunnelCert func() (tls.Certificate, error)
	metrics    metrics
	holds      holds
	accessLog  *accessLog
	discardLog *log.Logger
	logins     *loginQueues
	spools     spoolQuotas
	panics     *panics.Recorder
	random     randomSource // of the routes

	maxPerClient atomic.Int64  // connections at each port; 0 means no limit
	rejected     atomic.Uint64 // connections rejected by that limit
	pods         atomic.Pointer[map[netip.Addr]string]
	refusals     limit.Refusals
}

// New returns a proxy without routes. It appends its access log to access, which may be nil.
func New(access *os.File) (*Proxy, error) {
	p := &Proxy{transports: newTransports(), accessLog: &accessLog{file: access, due: make(chan struct{}, 1)},
		discardLog: log.New(io.Discard, "", 0), logins: newLoginQueues(),
		panics: panics.NewRecorder(slog.Error, "ingress")}
	p.tunnelCert = sync.OnceValues(func() (tls.Certificate, error) { return selfSigned() })
	p.table.Store(&table{})
	p.Trust(nil)
	p.SetPods(nil)
	p.SetOrdered(&Ordered{})
	return p, p.SetCerts(nil)
}

// request is the state of a request in progress. It is also the ResponseWriter that the middlewares wrap.
type request struct {
	http.ResponseWriter
	proxy           *Proxy
	table           *table // the table in which route was found; nil once a backend has responded
	arrival         arrival
	route           *route
	paced           *pacedWriter
	exchange        *exchange           // nil unless the request is simple
	backend         *backend            // the backend of the last attempt; nil before the first
	secure          bool                // the client uses HTTPS
	viaTrustedProxy bool                // the request came from a trusted proxy
	responseHeaders []map[string]string // that middlewares set on the response
	requestHeaders  []map[string]string // that middlewares have set on the request
	clientHost      string              // the Host header as received, if a middleware has replaced it
	varyOrigin      bool                // the response depends on the Origin header
	err             error               // why the request could not be proxied
	start           time.Time

	latency time.Duration // until the response started
	status  int
	bytes   int64

	tracking tracking
}

// ServeHTTP routes and serves one request.
func (l *listener) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	l.requests.Add(1)
	defer l.requests.Add(-1)
	paced := pace(w, req)
	defer paced.finish()
	w = paced
	if l.draining.Load() {
		w.Header().Set("Connection", "close")
	}
	if req.Method == http.MethodConnect {
		writeStatus(w, http.StatusMethodNotAllowed, "the ingress is not a forward proxy")
		return
	}
	if err := errs.First(checkRequest(req), ingress.NormalizeURL(req.URL)); err != nil {
		writeStatus(w, http.StatusBadRequest, err.Error())
		return
	}
	if l.proxy.acme.Load().AnswerChallenge(w, req) {
		return
	}
	at, viaTrustedProxy := l.arrivalOf(req)
	ingress.CleanHeaders(req.Header, viaTrustedProxy)
	table := l.proxy.table.Load()
	matched, redirect := table.find(at, req)
	if redirect != nil {
		redirectTo(w, req, redirect)
		return
	}
	if table.isStopped(at, req, matched) {
		writeMaintenancePage(w)
		return
	}
	if matched == nil {
		writeStatus(w, http.StatusNotFound, fmt.Sprintf("no route for %s://%s%s", schemeOf(at.secure), req.Host,
			req.URL.EscapedPath()))
		return
	}
	matched = table.shared.balance(matched)
	current := &request{ResponseWriter: w, proxy: l.proxy, route: matched, secure: at.secure,
		viaTrustedProxy: viaTrustedProxy, table: table, arrival: at, paced: paced, start: time.Now()}
	defer current.finish(req) // also if copying the response is aborted
	matched.handler.ServeHTTP(current, req)
}

// checkRequest rejects what the HTTP/2 server accepts but HTTP/1.1 cannot carry. A backend could take it for another
// request than the one that was routed.
func checkRequest(req *http.Request) error {
	switch {
	case !httpguts.ValidHeaderFieldName(req.Method): // both are tokens, see RFC 9110, 9.1
		return errors.New("the method contains an invalid character")
	case !httpguts.ValidHostHeader(req.Host):
		return errors.New("the host contains an invalid character")
	case strings.Contains(req.URL.RawQuery, " "):
		return errors.New("the query contains a space; write it as %20")
	}
	return nil
}

// arrivalOf applies the headers of a trusted proxy to a request, and returns how the request has reached the node.
func (l *listener) arrivalOf(req *http.Request) (at arrival, viaTrustedProxy bool) {
	at = arrival{port: l.port, tls: req.TLS != nil}
	if local, ok := req.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		at.local = ipOf(local)
	}
	scheme, viaTrustedProxy := l.proxy.trusted.Load().applyForwarded(req, schemeOf(at.tls))
	at.secure = scheme == state.EntryHTTPS
	if client, err := netip.ParseAddrPort(req.RemoteAddr); err == nil {
		at.client = client.Addr()
	}
	return at, viaTrustedProxy
}

func schemeOf(secure bool) string {
	if secure {
		return state.EntryHTTPS
	}
	return state.EntryHTTP
}

// routeOf returns the route that another request would take on the same entry point, or nil.
func (r *request) routeOf(req *http.Request) *state.Route {
	if found, _ := r.table.find(r.arrival, req); found != nil {
		return &r.table.shared.memberOf(found, r.route.service).Route
	}
	return nil
}

// finish records the request in the metrics and the access log.
func (r *request) finish(req *http.Request) {
	if r.latency == 0 {
		r.latency = time.Since(r.start)
	}
	r.route.counters.add(r.status, r.latency)
	r.proxy.accessLog.add(r, req)
}

// requestOf returns the request that the middlewares' writers wrap.
func requestOf(w http.ResponseWriter) *request {
	for {
		if r, ok := w.(*request); ok {
			return r
		}
		w = w.(interface{ Unwrap() http.ResponseWriter }).Unwrap()
	}
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (r *request) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// WriteHeader applies the middlewares' response headers and sends the status.
func (r *request) WriteHeader(status int) {
	if status >= 200 || status == http.StatusSwitchingProtocols {
		r.status, r.latency = status, time.Since(r.start)
		for i := len(r.responseHeaders) - 1; i >= 0; i-- { // the first middleware takes precedence
			setHeaders(r.Header(), r.responseHeaders[i])
		}
		if r.varyOrigin {
			r.Header().Add("Vary", "Origin")
		}
		if _, typed := r.Header()["Content-Type"]; !typed {
			r.Header()["Content-Type"] = nil // keeps net/http from guessing one
		}
	}
	r.ResponseWriter.WriteHeader(status)
}

// Write writes a part of the response body.
func (r *request) Write(b []byte) (int, error) {
	if r.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
	n, err := r.ResponseWriter.Write(b)
	r.bytes += int64(n)
	return n, err
}

// Flush sends buffered data to the client.
// the next Write reports the error
func (r *request) Flush() { _ = http.NewResponseController(r.ResponseWriter).Flush() }

// writeStatus sends a response with a one-line, human-readable message.
func writeStatus(w http.ResponseWriter, status int, message string) {
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	// fails only if the client is gone
	_, _ = fmt.Fprintf(w, "%d %s: %s\n", status, strings.ToLower(http.StatusText(status)), message)
}
