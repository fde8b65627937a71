package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

// postgresSSLRequest is the message with which a PostgreSQL client requests TLS. The server accepts with 'S'.
const postgresSSLRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"

// offer lists the kinds of routes that a port has at an address.
type offer struct{ http, tcp, tls bool }

func (t *table) offerAt(port int, local netip.Addr) (o offer) {
	for _, l := range t.listeners[port] {
		if l.ListensAt(local) {
			routes := t.routers[l.Name]
			o.http = o.http || routes.http != nil || routes.https != nil || l.Redirect != ""
			o.tcp = o.tcp || routes.tcp != nil
			o.tls = o.tls || routes.tls != nil
		}
	}
	if isFree := !o.tcp && !o.tls; isFree && t.stopped != nil {
		o.http = true
	}
	return o
}

// stream is a TCP connection or a UDP session that is being routed.
type stream struct {
	table    *table
	port     int
	client   netip.Addr
	entries  []entryRoutes // of the entry points that accept it
	request  *http.Request // stands for the stream when rules are matched
	hello    *clientHello  // nil without TLS
	startTLS bool          // the client has negotiated TLS in PostgreSQL's protocol
}

func (t *table) stream(port int, local, client netip.Addr) *stream {
	s := &stream{table: t, port: port, client: client, request: rule.Connection(client, "", nil)}
	for _, l := range t.listeners[port] {
		if l.ListensAt(local) && l.Allows(client) {
			s.entries = append(s.entries, t.routers[l.Name])
		}
	}
	return s
}

// admits reports whether the namespace of a TCP or UDP route may receive the stream. It must own the host, or else
// neither the host nor the port may belong to another namespace.
func (s *stream) admits(r *route) bool {
	owners, namespace := s.table.source.Owners, r.service.Namespace
	if host := rule.RequestHost(s.request.Host); host != "" {
		if owner := owners.Of(host); len(owner.Namespaces) > 0 {
			return owner.Allows(namespace)
		}
	}
	return entrypoint.IsWebPort(s.port) || owners.OfPort(s.port).Allows(namespace)
}

// find returns the first matching route among one router of each entry point.
func (s *stream) find(router func(entryRoutes) *rule.Router[*route], admit func(*route) bool) *route {
	for _, e := range s.entries {
		if r := findAmong(router(e), s.request, admit); r != nil {
			return r
		}
	}
	return nil
}

func (s *stream) findPlain() *route {
	return s.find(func(e entryRoutes) *rule.Router[*route] { return e.tcp }, s.admits)
}

// findTLS returns the TCP route for a TLS connection, or nil if the connection is for the HTTPS routes. As in Traefik,
// the more specific route wins, and HTTPS wins over TCP. plain is the route for connections without TLS, or nil.
func (s *stream) findTLS(hello *clientHello, plain *route) *route {
	if hello == nil {
		return plain
	}
	s.hello, s.request = hello, rule.Connection(s.client, hello.serverName, hello.protocols)
	host := rule.RequestHost(hello.serverName)
	onlyHTTPS := func(r *route) bool { _, protocol := r.EntryPoint(); return protocol == state.EntryHTTPS }
	for _, e := range s.entries {
		if host != "" && s.hasHTTPS(e, host, []string{host}, onlyHTTPS) {
			return nil
		}
		if r := findAmong(e.tls, s.request, func(r *route) bool {
			return r.rule.NamesHosts() && s.admits(r)
		}); r != nil {
			return r
		}
	}
	names := append(rule.CoveringWildcards(host), "")
	if slices.ContainsFunc(s.entries, func(e entryRoutes) bool { return s.hasHTTPS(e, host, names, nil) }) {
		return nil
	}
	if r := s.find(func(e entryRoutes) *rule.Router[*route] { return e.tls }, s.admits); r != nil {
		return r
	}
	if plain != nil && s.admits(plain) {
		return plain
	}
	return nil
}

// hasHTTPS reports whether an entry point has an HTTPS route for a host under one of the names. filter may be nil.
func (s *stream) hasHTTPS(e entryRoutes, host string, names []string, filter func(*route) bool) bool {
	owner := s.table.source.Owners.Of(host)
	applies := func(r *route) bool {
		return owner.Admits(r.service.Namespace, &r.Route) && (filter == nil || filter(r))
	}
	return !s.startTLS &&
		slices.ContainsFunc(names, func(name string) bool { return slices.ContainsFunc(e.httpsHosts[name], applies) })
}

// acceptStartTLS accepts a PostgreSQL client's request for TLS, and inspects the first byte after it. It reports
// whether the connection started with such a request.
func acceptStartTLS(c *clientConn) bool {
	if c.peeked[0] != postgresSSLRequest[0] || c.peek(len(postgresSSLRequest)) != nil ||
		string(c.peeked) != postgresSSLRequest {
		return false
	}
	c.peeked = nil
	if _, err := c.Write([]byte{'S'}); err == nil {
		_ = c.peek(1) // after an error, the caller finds nothing to inspect
	}
	return true
}

// allowsClient reports whether the middlewares of a TCP or UDP route admit a client. Only address lists and TLS
// options apply to them, so any other middleware rejects it.
func (r *route) allowsClient(client netip.Addr) bool {
	_, protocol := r.EntryPoint()
	contains := func(text string) bool {
		n, err := netip.ParsePrefix(text)
		return err == nil && n.Contains(client)
	}
	return !slices.ContainsFunc(r.Middlewares, func(m state.Middleware) bool {
		if len(m.Deny) > 0 {
			return !client.IsValid() || slices.ContainsFunc(m.Deny, contains)
		}
		return !slices.ContainsFunc(m.Allow, contains) && (m.TLS == nil || protocol != state.EntryTLS)
	})
}

// outlastPartitions extends the keepalive of a TCP route's connection to partitionTimeout. TCP_USER_TIMEOUT would also
// limit how long the backend may decline to read.
func outlastPartitions(backend net.Conn) {
	const probes = 64
	if tcp, ok := backend.(*net.TCPConn); ok {
		config := net.KeepAliveConfig{Enable: true, Interval: partitionTimeout / probes, Count: probes}
		_ = tcp.SetKeepAliveConfig(config) // fails only if the socket is closed
	}
}

// dial connects to one of the route's backends, and tries others if it is unreachable.
func (r *route) dial(ctx context.Context, network string, req *http.Request) (net.Conn, *backend, error) {
	var tried []*backend
	err := errNoBackend
	for len(tried) < maxAttempts {
		b := r.pick(req, tried)
		if b == nil {
			break
		}
		var c net.Conn
		if c, err = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, b.host); err == nil {
			return c, b, nil
		}
		if ctx.Err() != nil {
			break // not the backend's fault
		}
		b.cooldownUntil.Store(new(time.Now().Add(cooldown)))
		tried = append(tried, b)
	}
	return nil, nil, err
}

// forwardStream connects a client to a backend of a TCP route, until both are done or ctx is canceled. A failure can
// only be reported to the client by closing the connection.
func (p *Proxy) forwardStream(ctx context.Context, c *clientConn, s *stream, r *route) {
	if !r.allowsClient(s.client) {
		return
	}
	var client net.Conn = c
	_, protocol := r.EntryPoint()
	if protocol == state.EntryTLS {
		var err error
		if client, err = p.terminateTLS(ctx, c, s, r.TLSOptions()); err != nil {
			return
		}
	}
	defer r.trackStream()()
	backend, chosen, err := p.connect(ctx, s, r)
	if err != nil {
		return
	}
	if !s.table.source.Unroutable {
		outlastPartitions(backend)
	}

	chosen.open.Add(1)
	defer chosen.open.Add(-1)
	defer backend.Close()
	defer context.AfterFunc(ctx, func() { _ = backend.Close() })()
	if version := map[string]byte{state.SchemeProxyV1: 1, state.SchemeProxyV2: 2}[r.Scheme]; version != 0 {
		_, err = proxyproto.HeaderProxyFromAddrs(version, c.RemoteAddr(), c.Conn.LocalAddr()).WriteTo(backend)
	}
	if err == nil && s.startTLS && protocol != state.EntryTLS {
		err = requestStartTLS(backend)
	}
	if err == nil {
		p.join(client, backend)
	}
}

// terminateTLS completes the TLS handshake with a client. The backend's protocol is unknown, so it accepts HTTP/1.1 if
// the client offers it, and otherwise the client's first choice. options may be nil.
func (p *Proxy) terminateTLS(ctx context.Context, c net.Conn, s *stream, options *state.RouteTLS) (net.Conn, error) {
	config := p.tlsConfig()
	if options != nil {
		s.table.policies[options.Name].apply(config)
		config.NextProtos = options.ALPN
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if options.SNIStrict && !hasCertificate(config, hello) {
				return nil, errNoCertificate
			}
			return nil, nil
		}
	}
	if len(config.NextProtos) == 0 && len(s.hello.protocols) > 0 {
		config.NextProtos = append([]string{"http/1.1"}, s.hello.protocols...)
	}
	ctx, cancel := context.WithTimeout(ctx, headerTimeout)
	defer cancel()
	conn := tls.Server(c, config)
	return conn, conn.HandshakeContext(ctx)
}

// requestStartTLS repeats a PostgreSQL client's request for TLS to the backend.
func requestStartTLS(backend net.Conn) error {
	var reply [1]byte
	_ = backend.SetDeadline(time.Now().Add(headerTimeout)) // if this fails, so does the write
	_, writeErr := io.WriteString(backend, postgresSSLRequest)
	if _, err := io.ReadFull(backend, reply[:]); writeErr != nil || err != nil || reply[0] != 'S' {
		return errors.Join(errors.New("the backend does not accept TLS"), writeErr, err)
	}
	return backend.SetDeadline(time.Time{})
}

// join copies in both directions. The end of one direction is passed on, and an error ends both.
func (p *Proxy) join(a, b net.Conn) {
	relay := func(to, from net.Conn) {
		defer p.panics.Recover("ingress")
		if _, err := io.Copy(to, from); err != nil || closeWrite(to) != nil {
			_, _ = to.Close(), from.Close()
		}
	}
	var other sync.WaitGroup
	other.Go(func() { relay(a, b) })
	relay(b, a)
	other.Wait()
}

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
