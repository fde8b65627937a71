package proxy

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// scriptedConn is a listener with one connection, whose client has already sent all its data.
type scriptedConn struct {
	net.Conn
	from netip.AddrPort
	sent io.Reader
}

func (s *scriptedConn) Accept() (net.Conn, error)       { return s, nil }
func (s *scriptedConn) Addr() net.Addr                  { return &net.TCPAddr{} }
func (s *scriptedConn) LocalAddr() net.Addr             { return s.Addr() }
func (s *scriptedConn) RemoteAddr() net.Addr            { return net.TCPAddrFromAddrPort(s.from) }
func (s *scriptedConn) Read(b []byte) (int, error)      { return s.sent.Read(b) }
func (s *scriptedConn) SetReadDeadline(time.Time) error { return nil }
func (s *scriptedConn) Close() error                    { return nil }

// FuzzProxyProtocol checks that only a trusted proxy can change the client's address, and that the header is all that
// is removed from the stream.
func FuzzProxyProtocol(f *testing.F) {
	const v2 = "\r\n\r\n\x00\r\nQUIT\n"
	f.Add([]byte("PROXY TCP4 203.0.113.9 192.0.2.1 4711 80\r\n" + get("/")))
	f.Add([]byte("PROXY TCP6 2001:db8::1 2001:db8::2 4711 80\r\n"))
	f.Add([]byte("PROXY UNKNOWN\r\n" + get("/")))
	f.Add([]byte(v2 + "\x21\x11\x00\x10\xcb\x00\x71\x09\xc0\x00\x02\x01\x12\x67\x00\x50\x04\x00\x01\x00" + get("/")))
	f.Add([]byte(v2 + "\x21\x31\x00\xd8" + strings.Repeat("a", 216) + get("/")))
	f.Add([]byte(v2 + "\x20\x00\x00\x00"))
	p := must(New(nil))
	balancer := netip.MustParseAddrPort("10.0.0.1:1")
	untrusted := netip.MustParseAddrPort("192.0.2.7:1")
	p.Trust([]netip.Prefix{netip.PrefixFrom(balancer.Addr(), 32)})
	f.Fuzz(func(t *testing.T, sent []byte) {
		for _, from := range []netip.AddrPort{balancer, untrusted} {
			socket := &scriptedConn{from: from, sent: bytes.NewReader(sent)}
			c := &clientConn{Conn: socket, socket: socket}
			p.acceptProxyProtocol(c, headerTimeout)
			client := c.RemoteAddr().String()
			rest, err := io.ReadAll(c)
			header := from == balancer && (bytes.HasPrefix(sent, []byte("PROXY")) || bytes.HasPrefix(sent, []byte(v2)))
			if !header && (client != from.String() || err == nil && !bytes.Equal(rest, sent)) {
				t.Fatalf("from %s without a header: client %s, stream %q", from, client, rest)
			}
			if !bytes.HasSuffix(sent, rest) {
				t.Fatalf("the stream has changed: %q", rest)
			}
		}
	})
}

// FuzzClientHello checks that inspecting a connection does not change what is read from it.
func FuzzClientHello(f *testing.F) {
	f.Add([]byte("\x16\x03\x01\x00\x2d\x01\x00\x00\x29\x03\x03" + strings.Repeat("a", 32) +
		"\x00\x00\x02\x13\x01\x01\x00more"))
	f.Add([]byte(get("/")))
	f.Fuzz(func(t *testing.T, sent []byte) {
		socket := &scriptedConn{sent: bytes.NewReader(sent)}
		c := &clientConn{Conn: socket, socket: socket}
		if c.peek(1) == nil {
			c.peekHello()
		}
		if rest, _ := io.ReadAll(c); !bytes.Equal(rest, sent) {
			t.Fatalf("the stream has changed: %q", rest)
		}
	})
}

// FuzzRequest sends raw requests through the handler. A request that reaches the service by the public route must not
// carry an identity, or have a path that decodes and resolves to a restricted one.
func FuzzRequest(f *testing.F) {
	for _, target := range []string{"/", "//admin/", "/a/..%2fadmin/", `/\admin/`, "/;a/admin/", "http://a/%61dmin/"} {
		f.Add(get(target, "X_User: ann", "X-Forwarded-For: 10.0.0.1", "Connection: X-User, upgrade", annHeader))
	}
	p := must(New(nil))
	if err := p.Set(&state.NetTable{Services: []state.NetService{{Name: "web", Routes: []state.Route{
		{Rule: "PathPrefix(`/`)"},
		{Rule: "PathPrefix(`/admin/`)", Priority: 1, Middlewares: []state.Middleware{{Allow: []string{"10.0.0.1"}},
			{BasicAuth: &state.RouteBasicAuth{Users: []string{annUser}, HeaderField: "X-User"}}}},
	}}}}); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		req, err := http.ReadRequest(bufio.NewReader(strings.NewReader(raw)))
		if err != nil {
			return
		}
		req.RemoteAddr = "192.0.2.7:1"
		w := httptest.NewRecorder()
		(&listener{proxy: p, port: 80}).ServeHTTP(w, req)
		if w.Code != http.StatusServiceUnavailable { // the service has no endpoints
			return
		}
		for _, seen := range []string{req.URL.Path, strings.ReplaceAll(req.URL.Path, `\`, "/")} {
			if strings.HasPrefix(path.Clean(seen), "/admin/") {
				t.Fatalf("%s is forwarded as %s", req.RequestURI, req.URL.EscapedPath())
			}
		}
		for name := range req.Header {
			cgi := strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
			if cgi == "X_USER" || cgi == "X_REAL_IP" || strings.HasPrefix(cgi, "X_FORWARDED_") {
				t.Fatalf("%s is forwarded", name)
			}
		}
	})
}
