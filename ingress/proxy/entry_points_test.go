package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// entrySite is a proxy with configured entry points. It listens on two loopback addresses, and clients connect from two
// others.
type entrySite struct {
	*site
	ports map[int]int // the sockets that stand for the ports 80 and 443
}

const outsideIP, insideIP, publicIP, privateIP = "127.0.0.1", "127.0.9.1", "127.0.0.2", "127.0.0.3"

func newEntrySite(t *testing.T) *entrySite {
	s := &entrySite{site: newSite(t), ports: map[int]int{}}
	s.table.Services = nil
	s.ports[80], s.ports[443] = s.listen(state.EntryHTTP), s.listen(state.EntryHTTPS)
	return s
}

// listen serves a free port at both addresses.
func (s *entrySite) listen(entry string) int {
	ctx := s.t.Context() // canceled before the cleanup functions run
	first := must(net.Listen("tcp", publicIP+":0"))
	port := portOf(first.Addr())
	for _, l := range []net.Listener{first, must(net.Listen("tcp", fmt.Sprint(privateIP, ":", port)))} {
		done := make(chan error)
		go func() { done <- s.proxy.Serve(ctx, ctx, l, entry) }()
		s.t.Cleanup(func() {
			if err := <-done; err != nil {
				s.t.Error(err)
			}
		})
	}
	return port
}

func (s *entrySite) configure(all ...state.EntryPoint) {
	for _, e := range all {
		s.table.Ingress = must(s.table.Ingress.With(e))
	}
	s.apply()
}

func (s *entrySite) apply() {
	t := s.table
	if err := s.proxy.Set(&t); err != nil {
		s.t.Fatal(err)
	}
}

func (s *entrySite) add(namespace, name string, e state.Endpoint, routes ...state.Route) {
	s.table.Services = append(slices.Clip(s.table.Services), state.NetService{Namespace: namespace, Name: name,
		Endpoints: []state.Endpoint{e}, Routes: routes})
	s.apply()
}

// addWeb adds a service that responds with its name.
func (s *entrySite) addWeb(name, entry, rule string) {
	s.add("default", name, s.endpoint(name, respondWith(name)), state.Route{Entry: entry, Rule: rule})
}

func (s *entrySite) dial(from, to string, port int) net.Conn {
	if mapped := s.ports[port]; mapped != 0 {
		port = mapped
	}
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c := must(d.Dial("tcp", fmt.Sprint(to, ":", port)))
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// fetch returns the body of a response, the target of a redirect, another status, or "closed".
func fetch(c net.Conn, url string, headers ...string) string {
	req := must(http.NewRequest(http.MethodGet, url, nil))
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	if req.URL.Scheme == "https" {
		c = tls.Client(c, &tls.Config{ServerName: req.URL.Hostname(), InsecureSkipVerify: true})
	}
	_ = req.Write(c) // after an error, there is no response
	resp, err := http.ReadResponse(bufio.NewReader(c), req)
	switch {
	case err != nil:
		return "closed"
	case resp.StatusCode == http.StatusOK:
		return string(must(io.ReadAll(resp.Body)))
	case resp.StatusCode == http.StatusMovedPermanently:
		return resp.Header.Get("Location")
	}
	return fmt.Sprint(resp.StatusCode)
}

func TestEntryPointsAreSeparate(t *testing.T) {
	s := newEntrySite(t)
	admin := s.listen("")
	s.configure(
		state.EntryPoint{Name: "internal", Ports: []int{80, 443}, Allow: []string{"127.0.9.0/24"}},
		state.EntryPoint{Name: "vpn", Ports: []int{80, 443}, Addresses: []string{privateIP}, Redirect: "vpn"},
		state.EntryPoint{Name: "secret", Ports: []int{443}},
		state.EntryPoint{Name: "admin", Ports: []int{admin}, Allow: []string{insideIP}})
	s.addWeb("open", "", "Host(`open`, `both`)")
	s.addWeb("internal", "internal/any", "Host(`internal`, `both`)")
	s.addWeb("vpn", "vpn/any", "Host(`vpn`)")
	s.addWeb("secret", "secret/any", "Host(`secret`)")
	s.addWeb("admin", "admin/http", "Host(`admin`)")
	s.addWeb("admin-tls", "admin/https", "Host(`admin`)")
	s.addWeb("unknown", "unknown/any", "Host(`unknown`)")
	for _, c := range []struct {
		from, to  string
		port      int
		url, want string
	}{
		{outsideIP, publicIP, 443, "https://open", "open"},
		{outsideIP, publicIP, 443, "https://both", "open"},
		{outsideIP, publicIP, 443, "https://internal", "404"},
		{outsideIP, privateIP, 443, "https://internal", "404"},
		{outsideIP, publicIP, 80, "http://internal", "404"},
		{insideIP, publicIP, 443, "https://internal", "internal"},
		{insideIP, publicIP, 80, "http://both", "internal"},
		{insideIP, publicIP, 443, "https://open", "open"},
		{insideIP, publicIP, 443, "https://vpn", "404"},
		{outsideIP, privateIP, 443, "https://vpn", "vpn"},
		{outsideIP, privateIP, 80, "http://vpn/a?b", "https://vpn/a?b"},
		{outsideIP, privateIP, 80, "http://open", "open"},
		{insideIP, publicIP, 80, "http://admin", "404"},
		{insideIP, publicIP, 80, "http://unknown", "404"},
		{insideIP, publicIP, admin, "http://admin", "admin"},
		{insideIP, publicIP, admin, "https://admin", "admin-tls"},
		{insideIP, publicIP, admin, "http://open", "404"},
		{outsideIP, publicIP, admin, "http://admin", "closed"},
	} {
		if got := fetch(s.dial(c.from, c.to, c.port), c.url, "X-Forwarded-For", insideIP); got != c.want {
			t.Errorf("%s from %s at %s:%d: got %s, want %s", c.url, c.from, c.to, c.port, got, c.want)
		}
	}

	s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix(insideIP + "/32")})
	for _, c := range [][3]string{
		{"internal", "192.0.2.1", "404"}, {"internal", "127.0.9.7", "internal"},
		{"open", "192.0.2.1", "open"}, {"secret", "192.0.2.1", "404"},
	} {
		got := fetch(s.dial(insideIP, publicIP, 80), "http://"+c[0], "X-Forwarded-For", c[1], "X-Forwarded-Proto",
			"https")
		if got != c[2] {
			t.Errorf("%s from %s through a trusted proxy: got %s, want %s", c[0], c[1], got, c[2])
		}
	}
	s.proxy.Trust(nil)

	kept := s.dial(insideIP, publicIP, 80)
	before := fetch(kept, "http://internal")
	s.configure(state.EntryPoint{Name: "internal", Ports: []int{80}, Allow: []string{"10.0.0.0/8"}})
	if after := fetch(kept, "http://internal"); before != "internal" || after != "404" {
		t.Errorf("an open connection gets %s before and %s after its client was excluded", before, after)
	}
}

// tcpEndpoint returns an endpoint whose connections are served by handle.
func (s *entrySite) tcpEndpoint(handle func(net.Conn)) state.Endpoint {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	s.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			handle(c)
			_ = c.Close()
		}
	}()
	return endpointAt("tcp", l.Addr().String())
}

// greet sends a greeting, and then echoes what it has received once the client is done.
func greet(c net.Conn) {
	_, _ = io.WriteString(c, "hi ")
	received, _ := io.ReadAll(c)
	_, _ = c.Write(received)
}

func converse(c net.Conn, text string) string {
	_, _ = io.WriteString(c, text)
	_ = closeWrite(c)
	got, _ := io.ReadAll(c)
	return string(got)
}

func TestTLSRoutesSharePort443(t *testing.T) {
	s := newEntrySite(t)
	backend := httptest.NewTLSServer(respondWith("passed"))
	t.Cleanup(backend.Close)
	passed := endpointAt("p", backend.Listener.Addr().String())
	s.configure(state.EntryPoint{Name: "internal", Ports: []int{443}, Allow: []string{insideIP}})
	s.table.Owners = &state.HostOwners{Claimed: map[string][]string{"web": {"default"}, "owned": {"default"}}}
	s.addWeb("web", "https", "Host(`web`)")
	s.addWeb("plain", "", "Host(`pass`)")
	s.add("other", "pass", passed, state.Route{Entry: "https/passthrough", Rule: "HostSNI(`pass`, `web`, `owned`)"},
		state.Route{Entry: "internal/passthrough", Rule: "HostSNIRegexp(`^in`)"},
		state.Route{Entry: "https/passthrough", Rule: "HostSNI(`closed`)",
			Middlewares: []state.Middleware{{Missing: "x"}}},
		state.Route{Entry: "https/passthrough", Rule: "HostSNI(`listed`)",
			Middlewares: []state.Middleware{{Allow: []string{insideIP + "/32"}}}})
	s.add("other", "echo", s.tcpEndpoint(greet), state.Route{Entry: "https/tls", Rule: "HostSNI(`echo`)"})
	check := func(from, host, want string) {
		t.Helper()
		if got := fetch(s.dial(from, publicIP, 443), "https://"+host); got != want {
			t.Errorf("%s from %s: got %s, want %s", host, from, got, want)
		}
	}
	for host, want := range map[string]string{"web": "web", "pass": "passed", "owned": "404", "inside": "404",
		"closed": "closed", "listed": "closed", "else": "404"} {
		check(outsideIP, host, want)
	}
	check(insideIP, "inside", "passed")
	check(insideIP, "listed", "passed")

	config := &tls.Config{ServerName: "echo", InsecureSkipVerify: true}
	if got := converse(tls.Client(s.dial(outsideIP, publicIP, 443), config), "there"); got != "hi there" {
		t.Errorf("with TLS termination: got %q", got)
	}
	postgres := s.dial(outsideIP, publicIP, 443)
	if err := requestStartTLS(postgres); err != nil {
		t.Fatal(err)
	}
	if got := converse(tls.Client(postgres, config), "SQL"); got != "hi SQL" {
		t.Errorf("after PostgreSQL's request for TLS: got %q", got)
	}

	s.add("other", "rest", passed, state.Route{Entry: "https/passthrough", Rule: "HostSNI(`*`)", Priority: 1000})
	for host, want := range map[string]string{"web": "web", "owned": "404", "else": "passed", "closed": "closed"} {
		check(outsideIP, host, want)
	}
}

func TestPlainTCPRoute(t *testing.T) {
	s := newEntrySite(t)
	port := s.listen("")
	s.configure(state.EntryPoint{Name: "db", Ports: []int{port}, Allow: []string{insideIP}})
	s.table.Owners = &state.HostOwners{Claimed: map[string][]string{fmt.Sprint("port ", port): {"default"}}}
	s.add("other", "later", s.closedEndpoint("x"), state.Route{Entry: "db/tcp", Rule: "HostSNI(`*`)", Priority: 9})
	s.add("default", "db", s.tcpEndpoint(greet), state.Route{Entry: "db/tcp", Rule: "HostSNI(`*`)",
		Scheme: state.SchemeProxyV1})
	got := converse(s.dial(insideIP, publicIP, port), "GET / ")
	if !strings.HasPrefix(got, "hi PROXY TCP4 "+insideIP+" "+publicIP) || !strings.HasSuffix(got, "\r\nGET / ") {
		t.Errorf("got %q", got)
	}
	if got := converse(s.dial(outsideIP, publicIP, port), "x"); got != "" {
		t.Errorf("a client that is not allowed gets %q", got)
	}

	s.addWeb("web", "db/any", "Host(`web`)")
	if got := fetch(s.dial(insideIP, publicIP, port), "http://web"); got != "web" {
		t.Errorf("an HTTP request on the same port gets %q", got)
	}
	greeting := make([]byte, 3)
	if _, err := io.ReadFull(s.dial(insideIP, publicIP, port), greeting); err != nil || string(greeting) != "hi " {
		t.Errorf("a silent client gets %q, %v", greeting, err)
	}
}

func TestUDPRoute(t *testing.T) {
	s := newEntrySite(t)
	socket := must(net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(publicIP)}))
	done := make(chan error)
	go func() { done <- s.proxy.ServeUDP(t.Context(), socket) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	var endpoints []state.Endpoint
	received := make(chan string, 10)
	for _, name := range []string{"a", "b"} {
		backend := must(net.ListenPacket("udp", "127.0.0.1:0"))
		t.Cleanup(func() { _ = backend.Close() })
		go func() {
			buf := make([]byte, 100)
			for n, from, err := backend.ReadFrom(buf); err == nil; n, from, err = backend.ReadFrom(buf) {
				received <- string(buf[:n])
				_, _ = backend.WriteTo(append([]byte(name), buf[:n]...), from)
			}
		}()
		endpoints = append(endpoints, endpointAt(name, backend.LocalAddr().String()))
	}
	s.configure(state.EntryPoint{Name: "game", Ports: []int{portOf(socket.LocalAddr())}, Allow: []string{insideIP},
		Addresses: []string{publicIP}})
	client := func(ip string) *net.UDPConn {
		c := must(net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)}, socket.LocalAddr().(*net.UDPAddr)))
		_ = c.SetDeadline(time.Now().Add(30 * time.Second))
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	inside, outside, buf := client(insideIP), client(outsideIP), make([]byte, 100)
	for _, e := range endpoints { // the session moves when its backend is replaced
		s.table.Services = nil
		s.add("default", "game", e, state.Route{Entry: "game/udp", Rule: "HostSNI(`*`)"})
		must(outside.Write([]byte("denied")))
		must(inside.Write([]byte("1")))
		if got, first := string(buf[:must(inside.Read(buf))]), <-received; got != e.AllocID+"1" || first != "1" {
			t.Errorf("backend %s receives %q, and the client %q", e.AllocID, first, got)
		}
	}
}

func TestPorts(t *testing.T) {
	var config *state.IngressConfig
	for _, e := range []state.EntryPoint{{Name: "a", Ports: []int{8080, 8081}}, {Name: "b", Ports: []int{9000}},
		{Name: "to-a", Ports: []int{7000}, Redirect: "a"}} {
		config = must(config.With(e))
	}
	for _, c := range []struct {
		route state.Route
		want  string
	}{
		{state.Route{Entry: "https"}, "[80 443] []"},
		{state.Route{Entry: "a/any"}, "[7000 8080 8081] []"},
		{state.Route{Entry: "b/tls", Certificate: state.TLSResolver}, "[80 9000] []"},
		{state.Route{Entry: "b/udp"}, "[] [9000]"},
	} {
		table := &state.NetTable{Ingress: config, Services: []state.NetService{{Routes: []state.Route{c.route}}}}
		if got := fmt.Sprint(Ports(table)); got != c.want {
			t.Errorf("%+v: got %s, want %s", c.route, got, c.want)
		}
	}
}

func TestEqualEntryPointsCompeteByPriority(t *testing.T) {
	s := newEntrySite(t)
	s.configure(state.EntryPoint{Name: "public", Ports: []int{80, 443}},
		state.EntryPoint{Name: "internal", Ports: []int{443}, Allow: []string{insideIP}})
	add := func(name, entry, rule string, middlewares ...state.Middleware) {
		s.add("default", name, s.endpoint(name, respondWith(name)),
			state.Route{Entry: entry, Rule: rule, Priority: len(rule), Middlewares: middlewares})
	}
	add("site", "public/any", "Host(`a`, `b`)")
	add("inside", "internal/any", "Host(`a`)")
	add("admin", "", "Host(`a`) && Path(`/admin`)")
	add("rest", "", "Path(`/`)")
	add("staff", "", "Host(`b`) && Path(`/staff`)",
		state.Middleware{TLS: &state.RouteTLS{Name: "staff", ClientAuth: int(tls.RequireAnyClientCert)}})
	for _, c := range [][3]string{{outsideIP, "https://a/", "site"}, {outsideIP, "https://a/admin", "admin"},
		{insideIP, "https://a/admin", "inside"}, {outsideIP, "https://b/staff", "closed"}} {
		if got := fetch(s.dial(c[0], publicIP, 443), c[1]); got != c[2] {
			t.Errorf("%s from %s: got %s, want %s", c[1], c[0], got, c[2])
		}
	}
}

func TestTCPRouteWithTLSOptions(t *testing.T) {
	ann, staffCA := newIdentity(t, "ann")
	bob, _ := newIdentity(t, "bob")
	s := newEntrySite(t)
	route := func(host string, options *state.RouteTLS) state.Route {
		return state.Route{Entry: "https/tls", Rule: "HostSNI(`" + host + "`)",
			Middlewares: []state.Middleware{{TLS: options}}}
	}
	s.add("default", "db", s.tcpEndpoint(greet),
		route("db", &state.RouteTLS{Name: "staff", ClientAuth: int(tls.RequireAndVerifyClientCert), CAs: staffCA}),
		route("strict", &state.RouteTLS{Name: "strict", SNIStrict: true}))
	for _, c := range []struct {
		host string
		cert *tls.Certificate
		want string
	}{{"db", ann, "hi there"}, {"db", bob, ""}, {"db", &tls.Certificate{}, ""}, {"strict", ann, ""}} {
		config := &tls.Config{ServerName: c.host, InsecureSkipVerify: true, NextProtos: []string{"postgresql"},
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.cert, nil }}
		if got := converse(tls.Client(s.dial(outsideIP, publicIP, 443), config), "there"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.host, got, c.want)
		}
	}
}

func TestExcludedEndpoints(t *testing.T) {
	s := newSite(t, state.Route{Tags: "rule", Except: []uint64{xxhash.Sum64String("rule\nauth")}})
	open, protected := s.endpoint("a", respondWith("open")), s.endpoint("b", respondWith("protected"))
	open.Tags, protected.Tags = "rule", "rule\nauth"
	s.setEndpoints(protected)
	s.expect(503, "no allocation", "GET", "http:///", "")
	s.setEndpoints(protected, open)
	s.expect(200, "open", "GET", "http:///", "")
}
