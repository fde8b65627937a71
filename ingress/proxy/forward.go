package proxy

import (
	"cmp"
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
	// dialTimeout limits the time for a backend to accept a connection. It allows for one lost packet.
	dialTimeout = 1500 * time.Millisecond
	// keepAliveIdle is how long a connection to a backend is idle before it is probed.
	keepAliveIdle = 3 * time.Second
	// partitionTimeout ends a connection to a silent node that the cluster never declares lost. It exceeds the default
	// pause of the eviction guard.
	partitionTimeout = 16 * time.Minute
	maxAttempts      = 5
	// maxAborts is how many backends may abort one request, which could be what makes them crash.
	maxAborts = 2
	// backendIdleTimeout is less than the 5 seconds after which Node.js and Apache close idle connections, so that a
	// request does not race with that.
	backendIdleTimeout = 4 * time.Second
	maxIdlePerBackend  = 1024
	copyBufferSize     = 2 * maxFrameData
)

var (
	errNoBackend       = errors.New("no allocation is ready")
	errResponseTimeout = errors.New("no response within the route's timeout")
)

// transports holds the HTTP transports to backends. Connections are pooled by address and shared by all routes.
type transports struct {
	http1, h2c *http.Transport
	// unpooled maps each of them to a transport that opens a new connection for every request.
	unpooled map[*http.Transport]*http.Transport
	// simple holds the connections of exchanges.
	simple             connPool
	buffers, exchanges sync.Pool
	// unroutable is set while the node has no pod network.
	unroutable atomic.Bool
}

func newTransports() *transports {
	t := &transports{}
	dialer := newDialer(t.unroutable.Load)
	t.http1, t.h2c = newTransport(dialer), newTransport(dialer)
	t.h2c.Protocols = new(http.Protocols)
	t.h2c.Protocols.SetUnencryptedHTTP2(true)

	t.unpooled = map[*http.Transport]*http.Transport{}
	for _, pooled := range []*http.Transport{t.http1, t.h2c} {
		t.unpooled[pooled] = pooled.Clone()
		t.unpooled[pooled].DisableKeepAlives = true
	}
	t.buffers.New = func() any { return new([copyBufferSize]byte) }
	t.simple.dialContext = dialer.DialContext
	t.exchanges.New = func() any { return &exchange{header: http.Header{}} }
	return t
}

// newDialer returns a dialer for HTTP backends. Its probes are frequent, because attempt.hopeless counts them.
// On an unroutable node, nothing resets the connections to lost backends, so three unanswered probes end them.
func newDialer(unroutable func() bool) *net.Dialer {
	return &net.Dialer{Timeout: dialTimeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: keepAliveIdle, Interval: time.Second, Count: 3},
		Control: func(_, _ string, c syscall.RawConn) error {
			if unroutable() {
				return nil
			}
			return c.Control(func(fd uintptr) { // overrides the number of probes, which is limited to 127
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT,
					int(partitionTimeout.Milliseconds()))
			})
		}}
}

func newTransport(d *net.Dialer) *http.Transport {
	return &http.Transport{
		DialContext: countingDialer(d), DisableCompression: true,
		MaxIdleConnsPerHost: maxIdlePerBackend, IdleConnTimeout: backendIdleTimeout,
		ExpectContinueTimeout: time.Second, ForceAttemptHTTP2: true, TLSHandshakeTimeout: 5 * time.Second,
		MaxResponseHeaderBytes: maxHeader,
		// Backends are addressed by IP, for which they have no verifiable certificate.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}
}

// Get returns a buffer from the pool. It implements httputil.BufferPool.
func (t *transports) Get() []byte { return t.buffers.Get().(*[copyBufferSize]byte)[:] }

// Put returns a buffer to the pool.
func (t *transports) Put(b []byte) { t.buffers.Put((*[copyBufferSize]byte)(b)) }

// forRequest returns the transport and the URL scheme for a request on a route.
func (t *transports) forRequest(req *http.Request, route *route) (transport *http.Transport, scheme string) {
	scheme = "http"
	if route.Scheme == "https" {
		scheme = route.Scheme
	} else if route.Scheme == "h2c" || isGRPC(req) {
		return t.h2c, scheme // gRPC requires HTTP/2
	}
	return t.http1, scheme
}

// isGRPC reports whether a request is a gRPC call. gRPC-Web is a different protocol, which works over HTTP/1.1.
func isGRPC(req *http.Request) bool {
	rest, found := strings.CutPrefix(req.Header.Get("Content-Type"), "application/grpc")
	return found && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// forward proxies a request to a backend.
func (r *request) forward(w http.ResponseWriter, req *http.Request) {
	r.track()
	defer r.untrack()

	transport := r.transport()
	switch f := r.proxy.failoverOf(r.route); {
	case f != nil && !r.route.backends.Load().usable():
		transport = fallbackTransport{tunnelTransport{r, f}, transport}
	case r.isSimple(req):
		err := r.forwardSimple(w, req)
		if err == nil {
			return
		}
		if f == nil || !unsent(err) {
			r.handleError(w, req, err)
			return
		}
		transport = fallbackTransport{failedTransport{err}, tunnelTransport{r, f}}
	case f != nil:
		transport = fallbackTransport{transport, tunnelTransport{r, f}}
	}

	if req.ContentLength != 0 {
		req.Body = &noCloseBody{source: req.Body}
	}
	p := httputil.ReverseProxy{Rewrite: r.rewrite, Transport: transport, BufferPool: r.proxy.transports,
		ModifyResponse: r.checkResponse, ErrorHandler: r.handleError, ErrorLog: r.proxy.discardLog}
	p.ServeHTTP(w, req)
}

// noCloseBody is a request body whose Close only ends the reading. ReverseProxy closes it before the response is
// flushed, and the Close of net/http would first wait for up to 256 KiB more from the client.
type noCloseBody struct {
	source io.Reader
	closed atomic.Bool
}

// Read fails after Close, because the transport may still call it when the handler has returned.
func (b *noCloseBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.source.Read(p)
}

// Close implements io.Closer.
func (b *noCloseBody) Close() error {
	b.closed.Store(true)
	return nil
}

// checkResponse rejects a status that net/http parses, but cannot send without a panic. It also lets an upload continue
// during the response: to reuse an HTTP/1.1 connection, net/http would first discard up to 256 KiB of the body.
func (r *request) checkResponse(resp *http.Response) error {
	if resp.StatusCode < http.StatusContinue {
		return fmt.Errorf("unexpected status %d", resp.StatusCode)
	}

	if !r.paced.http2 && r.paced.uploading.Load() && resp.StatusCode >= http.StatusOK {
		r.Header().Set("Connection", "close")
	}
	return nil
}

// rewrite prepares the outgoing request and sets its forwarding headers.
func (r *request) rewrite(p *httputil.ProxyRequest) {
	proto, port := "http", "80"
	if r.secure {
		proto, port = "https", "443"
	}
	host := cmp.Or(r.clientHost, p.In.Host)
	if strings.Contains(host, ":") { // otherwise SplitHostPort allocates an error
		if _, value, err := net.SplitHostPort(host); err == nil {
			port = value
		}
	}
	client, _, err := net.SplitHostPort(p.In.RemoteAddr)
	h, values := p.Out.Header, []string{host, proto, port, client}
	h["X-Forwarded-Host"], h["X-Forwarded-Proto"], h["X-Forwarded-Port"] = values[0:1:1], values[1:2:2], values[2:3:3]
	h["X-Forwarded-For"], h["X-Real-Ip"] = values[3:], values[3:]
	if err != nil {
		h["X-Forwarded-For"], h["X-Real-Ip"] = nil, nil
	}

	// Cloudflare sets neither header, and passes on those of a visitor.
	trusted := r.viaTrustedProxy && len(p.In.Header["Cf-Connecting-Ip"]) == 0
	for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Port"} {
		if value := p.In.Header[name]; trusted && len(value) > 0 {
			p.Out.Header[name] = value
		}
	}
	r.overrideForwarding(p.Out.Header)
	if r.route.export != nil {
		keepForwarding(p)
	}
	p.Out.URL.RawQuery = p.In.URL.RawQuery // unchanged, even if Go cannot parse it
	p.Out.Body = r.paced.body(p.Out)
	p.Out.Trailer = nil // some services merge trailers into the headers
	if r.route.OwnHost {
		p.Out.Host = ""
	}
}

// overrideForwarding gives the forwarding headers that a middleware has set precedence over those of the proxy.
func (r *request) overrideForwarding(out http.Header) {
	for _, set := range r.requestHeaders {
		for name, value := range set {
			switch http.CanonicalHeaderKey(name) {
			case "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto",
				"X-Real-Ip":
				setHeaders(out, map[string]string{name: value})
			}
		}
	}
}

// RoundTrip sends a request to a backend. It retries on other backends if none can have received the request, or if the
// request is safe to repeat.
func (r *request) RoundTrip(req *http.Request) (*http.Response, error) {
	body := newReplayBody(req)
	hideIdempotencyKey(req)
	req, stopTimeout := r.withTimeout(req)
	defer stopTimeout()
	var tried []*backend
	for aborts, lastErr := 0, errNoBackend; ; {
		if r.backend = r.trackAt(r.route.pick(req, tried)); r.backend == nil {
			return nil, lastErr
		}
		resp, err := r.sendToBackend(req, body, attempt{r.route, r.backend, tried, safeToRetry(req), r.proxy})
		if err == nil {
			r.table = nil // a long response must not keep replaced routes in memory
			r.trackResponse()
			r.setStickyCookie(req, resp)
			delete(resp.Header, headerUnsent)
			return resp, nil
		}
		if cause := context.Cause(req.Context()); cause != nil {
			return nil, cause
		}
		notSent := isDialError(err)
		if notSent || errors.Is(err, syscall.ETIMEDOUT) {
			r.backend.cooldownUntil.Store(new(time.Now().Add(cooldown)))
		}
		if !notSent {
			aborts++ // possibly caused by this request
		}
		tried = append(tried, r.backend)
		lastErr = err
		mayRepeat := notSent || safeToRetry(req) && aborts != maxAborts
		if len(tried) == maxAttempts || !body.replayable() || !mayRepeat {
			return nil, err
		}
	}
}

// sendToBackend makes one attempt with the current backend.
func (r *request) sendToBackend(req *http.Request, body *replayBody, a attempt) (*http.Response, error) {
	if r.exchange != nil {
		return r.exchange.send(req, a)
	}
	transport, scheme := r.proxy.transports.forRequest(req, r.route)
	u := *req.URL
	u.Scheme, u.Host = scheme, r.backend.host
	out := *req // the transport may still be using the previous attempt
	out.URL = &u

	if r.backend.stalled() {
		out.Body = body.open()
		return a.roundTrip(&out, r.proxy.transports.unpooled[transport].RoundTrip)
	}

	send := func(req *http.Request) (*http.Response, error) { return r.proxy.transports.send(transport, req, body) }
	return a.roundTrip(&out, send)
}

// withTimeout limits the time until the response starts, counted from when the backend has the whole request. The
// caller must call stop when the response has started.
func (r *request) withTimeout(req *http.Request) (limited *http.Request, stop func()) {
	if r.route.Timeout <= 0 {
		return req, func() {}
	}
	ctx, cancel := context.WithCancelCause(req.Context()) // released when the request's context is canceled
	var done atomic.Bool
	t := time.AfterFunc(r.route.Timeout, func() {
		if !done.Load() {
			cancel(errResponseTimeout)
		}
	})
	if req.Body != nil {
		t.Stop()
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			WroteRequest: func(httptrace.WroteRequestInfo) { t.Reset(r.route.Timeout) }})
	}
	return req.WithContext(ctx), func() {
		done.Store(true)
		t.Stop()
	}
}

// setStickyCookie sets the cookie that routes the client to the same backend again.
func (r *request) setStickyCookie(req *http.Request, resp *http.Response) {
	if r.route.Sticky != state.StickyCookie {
		return
	}
	if c, err := req.Cookie(r.route.cookieName()); err == nil && c.Value == r.backend.id {
		return
	}
	c := http.Cookie{Name: r.route.cookieName(), Value: r.backend.id, Path: "/", HttpOnly: true, Secure: r.secure,
		SameSite: http.SameSiteLaxMode}
	resp.Header.Add("Set-Cookie", c.String())
}

// handleError sends the error response for a request that could not be proxied.
func (r *request) handleError(w http.ResponseWriter, req *http.Request, err error) {
	if x := r.route.export; x != nil {
		x.markUnsent(w.Header(), err)
	}

	name := fmt.Sprintf("service %q", r.route.service.Name)
	switch {
	case errors.As(err, new(wakeError)):
		writeWakeError(w, name, err)
	case errors.Is(err, errNoBackend):
		writeStatus(w, http.StatusServiceUnavailable, "no allocation of "+name+" is ready")
	case errors.Is(err, errResponseTimeout):
		writeStatus(w, http.StatusGatewayTimeout,
			fmt.Sprintf("%s did not respond within %s", name, r.route.Timeout))
	case r.paced.slowBody.Load():
		writeStatus(w, http.StatusRequestTimeout, "the request body arrived too slowly")
	case req.Context().Err() != nil:
		r.status = statusClientClosed
	case isDialError(err), errors.Is(err, errSilent):
		writeStatus(w, http.StatusBadGateway, "no allocation of "+name+" is reachable")
	default:
		writeStatus(w, http.StatusBadGateway, name+" closed the connection without a valid HTTP response")
	}
	r.err = err
}

// isDialError reports whether err is a failure to connect, which means that the backend has not received the request.
func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// SetDial replaces the function that connects HTTP requests to backends, for simulations. It must be called before
// Serve.
func (p *Proxy) SetDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	p.transports.setDial(dial)
}

func (t *transports) setDial(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	t.simple.dialContext = dial
	for pooled, unpooled := range t.unpooled {
		pooled.DialContext, unpooled.DialContext = dial, dial
	}
}
