package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

const (
	// dialWithin bounds how long an endpoint may take to accept a connection, one lost packet included.
	dialWithin = 1500 * time.Millisecond
	// silentFor is how long a machine may leave packets unanswered before a request goes to another one.
	silentFor = 3 * time.Second
	maxTries  = 5
	// maxHarmed is how many endpoints may break off one request: it could be what harms them.
	maxHarmed = 2
	// idleFor is less than the 5 s after which Node.js and Apache hang up: a request could meet that.
	idleFor   = 4 * time.Second
	copyBytes = 32 << 10
)

var (
	errNobody = errors.New("no allocation serves now")
	errSlow   = errors.New("no answer within the route's timeout")
)

// roads are the ways to endpoints. Connections are kept by address, for all routes.
type roads struct {
	// calls carry requests without a body, and are given up when the endpoint's machine falls silent. Others are not:
	// an endpoint may take its time to read.
	calls, streams *http.Transport
	h2c            *http.Transport
	buffers        sync.Pool
}

func newRoads() *roads {
	h2c := newTransport(silentFor)
	h2c.Protocols = new(http.Protocols)
	h2c.Protocols.SetUnencryptedHTTP2(true)
	r := &roads{calls: newTransport(silentFor), streams: newTransport(0), h2c: h2c}
	r.buffers.New = func() any { return new([copyBytes]byte) }
	return r
}

func newTransport(silence time.Duration) *http.Transport {
	d := &net.Dialer{Timeout: dialWithin,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: silentFor, Interval: time.Second, Count: 3}}
	if silence > 0 {
		d.Control = func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence.Milliseconds()))
			})
		}
	}
	return &http.Transport{
		DialContext: d.DialContext, DisableCompression: true, MaxIdleConnsPerHost: 1024, IdleConnTimeout: idleFor,
		ExpectContinueTimeout: time.Second, ForceAttemptHTTP2: true, TLSHandshakeTimeout: 5 * time.Second,
		MaxResponseHeaderBytes: maxHeader,
		// Endpoints are asked by address, and nobody gives certificates for those.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
}

// Get lends a buffer.
func (r *roads) Get() []byte { return r.buffers.Get().(*[copyBytes]byte)[:] }

// Put takes it back.
func (r *roads) Put(b []byte) { r.buffers.Put((*[copyBytes]byte)(b)) }

// to is the way for a request to an endpoint of a route.
func (r *roads) to(q *http.Request, route *route) (way *http.Transport, scheme string) {
	scheme = "http"
	if route.Scheme == "https" {
		scheme = route.Scheme
	} else if route.Scheme == "h2c" || strings.HasPrefix(q.Header.Get("Content-Type"), "application/grpc") {
		return r.h2c, scheme // gRPC speaks nothing else
	}
	if q.Body == nil && q.Header.Get("Upgrade") == "" {
		return r.calls, scheme
	}
	return r.streams, scheme
}

// forward sends a request to an endpoint and its answer back.
func (v *visit) forward(w http.ResponseWriter, q *http.Request) {
	p := httputil.ReverseProxy{Rewrite: v.rewrite, Transport: v, BufferPool: v.proxy.roads,
		ErrorHandler: v.fail, ErrorLog: v.proxy.quiet}
	p.ServeHTTP(w, q)
}

// rewrite tells the endpoint who has asked for what.
func (v *visit) rewrite(p *httputil.ProxyRequest) {
	p.SetXForwarded()
	proto, port := "http", "80"
	if v.secure {
		proto, port = "https", "443"
	}
	if _, said, err := net.SplitHostPort(p.In.Host); err == nil {
		port = said
	}
	p.Out.Header["X-Forwarded-Proto"] = []string{proto}
	p.Out.Header["X-Forwarded-Port"] = []string{port}
	p.Out.Header["X-Real-Ip"] = p.Out.Header["X-Forwarded-For"]
	for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Port"} {
		if said := p.In.Header[name]; v.behind && len(said) > 0 {
			p.Out.Header[name] = said
		}
	}
	v.overrideForwarding(p.Out.Header)
	p.Out.URL.RawQuery = p.In.URL.RawQuery // as it came, also where Go would not understand it
	p.Out.Body = v.paced.body(p.Out)
	p.Out.Trailer = nil // some services merge trailers into the headers
	if v.route.OwnHost {
		p.Out.Host = ""
	}
}

// overrideForwarding gives the forwarding headers that a middleware has set precedence over those of the proxy.
func (v *visit) overrideForwarding(out http.Header) {
	for _, set := range v.custom {
		for name, value := range set {
			switch http.CanonicalHeaderKey(name) {
			case "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto",
				"X-Real-Ip":
				setHeaders(out, map[string]string{name: value})
			}
		}
	}
}

// RoundTrip asks one endpoint, and others as long as none can have seen the request, or seeing it twice does no harm.
func (v *visit) RoundTrip(q *http.Request) (*http.Response, error) {
	way, scheme := v.proxy.roads.to(q, v.route)
	var sent *body
	if q.Body != nil {
		sent = &body{Reader: q.Body}
		q.Body = sent
	}
	q, answered := v.within(q)
	defer answered()
	var tried []*target
	for harmed, last := 0, errNobody; ; {
		if v.target = v.route.pick(q, tried); v.target == nil {
			return nil, last
		}
		u := *q.URL
		u.Scheme, u.Host = scheme, v.target.host
		try := *q // the one before may still be looked at
		try.URL = &u
		answer, err := way.RoundTrip(&try)
		if err == nil {
			v.remember(q, answer)
			return answer, nil
		}
		if cause := context.Cause(q.Context()); cause != nil {
			return nil, cause
		}
		unseen := unreachable(err)
		if unseen || errors.Is(err, syscall.ETIMEDOUT) {
			v.target.until.Store(time.Now().Add(rest).UnixNano())
		}
		if !unseen {
			harmed++ // perhaps by this very request
		}
		tried, last = append(tried, v.target), err
		if len(tried) == maxTries || sent != nil && sent.begun.Load() || !unseen && (!safe(q) || harmed == maxHarmed) {
			return nil, err
		}
	}
}

// within bounds how long an answer may take to begin. It counts from when the endpoint has the whole request.
func (v *visit) within(q *http.Request) (bounded *http.Request, answered func()) {
	if v.route.Timeout <= 0 {
		return q, func() {}
	}
	ctx, cancel := context.WithCancelCause(q.Context()) // which ends with the request
	var done atomic.Bool
	t := time.AfterFunc(v.route.Timeout, func() {
		if !done.Load() {
			cancel(errSlow)
		}
	})
	if q.Body != nil {
		t.Stop()
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			WroteRequest: func(httptrace.WroteRequestInfo) { t.Reset(v.route.Timeout) }})
	}
	return q.WithContext(ctx), func() {
		done.Store(true)
		t.Stop()
	}
}

// remember has the client come back to the same endpoint.
func (v *visit) remember(q *http.Request, answer *http.Response) {
	if v.route.Sticky != state.StickyCookie {
		return
	}
	if c, err := q.Cookie(v.route.cookie()); err == nil && c.Value == v.target.id {
		return
	}
	c := http.Cookie{Name: v.route.cookie(), Value: v.target.id, Path: "/", HttpOnly: true, Secure: v.secure,
		SameSite: http.SameSiteLaxMode}
	answer.Header.Add("Set-Cookie", c.String())
}

// fail says why there is no answer.
func (v *visit) fail(w http.ResponseWriter, q *http.Request, err error) {
	name := fmt.Sprintf("service %q", v.route.service.Name)
	switch {
	case errors.Is(err, errNobody):
		explain(w, http.StatusServiceUnavailable, "no allocation of "+name+" is ready to serve now")
	case errors.Is(err, errSlow):
		explain(w, http.StatusGatewayTimeout,
			fmt.Sprintf("%s did not begin to answer within %s", name, v.route.Timeout))
	case v.paced.slowBody.Load():
		explain(w, http.StatusRequestTimeout, "the request body arrived too slowly")
	case q.Context().Err() != nil:
		v.status = statusGone
	case unreachable(err):
		explain(w, http.StatusBadGateway, "no allocation of "+name+" can be reached")
	default:
		explain(w, http.StatusBadGateway, name+" ended the connection without an answer that HTTP allows")
	}
	v.err = err
}

// unreachable reports whether nobody has seen the request.
func unreachable(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// safe reports whether a request may be made twice.
func safe(q *http.Request) bool {
	switch q.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return q.Body == nil && q.Header.Get("Upgrade") == ""
	}
	return false
}

// body is a request's. It stays open when an endpoint could not be reached, for the next one.
type body struct {
	io.Reader
	begun atomic.Bool // somebody has read of it
}

// Read reads.
func (b *body) Read(p []byte) (int, error) {
	b.begun.Store(true)
	return b.Reader.Read(p)
}

// Close leaves it open: who gave it closes it.
func (b *body) Close() error { return nil }
