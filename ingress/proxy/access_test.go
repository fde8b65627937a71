package proxy

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestInvalidRestrictionClosesItsRoute(t *testing.T) {
	for name, m := range map[string]state.Middleware{
		"deny list":      {Deny: []string{"office"}},
		"no users":       {BasicAuth: &state.RouteBasicAuth{}},
		"plain password": {BasicAuth: &state.RouteBasicAuth{Users: []string{"ann:secret"}}},
		"missing":        {Missing: "auth", Headers: &state.RouteHeaders{}},
		"unknown":        {},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, state.Route{Middlewares: []state.Middleware{{AddPrefix: "/app"}, m}})
			s.serveWith(respondWith("secret"))
			s.expect(500, "a middleware of the route", "GET", "http:///", "")
		})
	}
}

func TestBasicAuthIdentity(t *testing.T) {
	auth := state.Middleware{BasicAuth: &state.RouteBasicAuth{Users: []string{annUser}, HeaderField: "X-User"}}
	s := newSite(t, state.Route{Middlewares: []state.Middleware{auth}},
		state.Route{Rule: "PathPrefix(`/public`)", Priority: 100})
	s.serveWith(listHeaders("X-User", "X_user"))
	login := func(text string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(text))
	}

	s.expect(200, "X-User=ann", "GET", "http:///", "", login("ann:secret"), "X_User: root")
	s.expect(200, "", "GET", "http:///public", "", "X-User: root")
	for _, notCached := range []string{"root:secret", "an:nsecret", "ann:wrong", "ann:wrong"} {
		s.expect(401, "", "GET", "http:///", "", login(notCached))
	}
}

func TestForwardAuthRequiresACompleteResponse(t *testing.T) {
	route := toHelper(withOptions(t, "forwardauth.address=http://helper"))
	route.Middlewares[0].ForwardAuth.MaxResponseBody = 4
	s := newSite(t, route)
	s.serveWith(respondWith("secret"), s.endpoint("auth", func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Length", req.Header.Get("X-Length"))
		_, _ = io.WriteString(w, req.Header.Get("X-Body"))
	}))

	s.expect(200, "secret", "GET", "http:///", "", "X-Length: 4", "X-Body: 1234")
	s.expect(500, "incomplete", "GET", "http:///", "", "X-Length: 4", "X-Body: 12")
	s.expect(401, "too large", "GET", "http:///", "", "X-Length: 5", "X-Body: 12345")
}

func TestDeniedRequestDoesNotReachTheBackend(t *testing.T) {
	s := newSite(t, toHelper(withOptions(t, "forwardauth.address=http://helper")))
	s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")})
	auth := s.endpoint("auth", func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("X-Forwarded-User") == "" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	s.serveWith(func(http.ResponseWriter, *http.Request) { t.Error("the backend was reached") }, auth)

	s.expect(403, "", "GET", "http:///", "")
	s.expect(403, "", "GET", "http:///", "", "X-Forwarded-User: root") // requires trustForwardHeader
}

func TestDenyListRejectsUnknownClients(t *testing.T) {
	deny := must(denyList([]string{"192.0.2.0/24", "fe80::/10"}))(respondWith(""))
	for client, want := range map[string]int{
		"198.51.100.1:1": 200, "[::ffff:192.0.2.1]:1": 403, "[fe80::1%eth0]:1": 403, "unknown": 403,
	} {
		w := httptest.NewRecorder()
		deny.ServeHTTP(w, &http.Request{RemoteAddr: client})
		if w.Code != want {
			t.Errorf("%s: got %d, want %d", client, w.Code, want)
		}
	}
}

func TestStreamMiddlewares(t *testing.T) {
	office, options := []string{"192.0.2.0/24"}, &state.RouteTLS{}
	for name, tt := range map[string]struct {
		protocol, client string
		middleware       state.Middleware
		want             bool
	}{
		"allowed":                {"tls", "192.0.2.1", state.Middleware{Allow: office}, true},
		"not allowed":            {"tls", "198.51.100.1", state.Middleware{Allow: office}, false},
		"denied":                 {"tcp", "192.0.2.1", state.Middleware{Deny: office}, false},
		"not denied":             {"tcp", "198.51.100.1", state.Middleware{Deny: office}, true},
		"unknown client":         {"tcp", "", state.Middleware{Deny: office}, false},
		"TLS options":            {"tls", "192.0.2.1", state.Middleware{TLS: options}, true},
		"unenforced TLS options": {"passthrough", "192.0.2.1", state.Middleware{TLS: options}, false},
	} {
		r := &route{}
		r.Entry, r.Middlewares = "db/"+tt.protocol, []state.Middleware{tt.middleware}
		client, _ := netip.ParseAddr(tt.client)
		if got := r.allowsClient(client); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}

func TestUDPAllowListEndsSessions(t *testing.T) {
	s := newEntrySite(t)
	backend := must(net.ListenPacket("udp", "127.0.0.1:0"))
	defer backend.Close()
	_ = backend.SetDeadline(time.Now().Add(30 * time.Second))

	socket := must(net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(publicIP)}))
	done := make(chan error)
	go func() { done <- s.proxy.ServeUDP(t.Context(), socket) }()
	t.Cleanup(func() { <-done })
	s.configure(state.EntryPoint{Name: "game", Ports: []int{portOf(socket.LocalAddr())}})

	clients := map[string]*net.UDPConn{}
	for _, ip := range []string{insideIP, outsideIP} {
		clients[ip] = must(net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)}, socket.LocalAddr().(*net.UDPAddr)))
		defer clients[ip].Close()
	}

	for _, tt := range []struct{ allowed, denied string }{{insideIP, outsideIP}, {outsideIP, insideIP}} {
		s.table.Services = nil
		s.add("default", "game", endpointAt("a", backend.LocalAddr().String()), state.Route{Entry: "game/udp",
			Rule: "HostSNI(`*`)", Middlewares: []state.Middleware{{Allow: []string{tt.allowed + "/32"}}}})
		must(clients[tt.denied].Write([]byte("denied")))
		must(clients[tt.allowed].Write([]byte("allowed")))

		buf := make([]byte, 16)
		if n, _, err := backend.ReadFrom(buf); string(buf[:n]) != "allowed" {
			t.Errorf("%+v: the backend receives %q, %v", tt, buf[:n], err)
		}
	}
}

func TestRestrictedEntryPoint(t *testing.T) {
	s := newEntrySite(t)
	s.configure(state.EntryPoint{Name: "https", Ports: []int{443}, Allow: []string{insideIP},
		Addresses: []string{privateIP}})
	s.addWeb("web", "https/https", "Host(`web`)")
	s.add("default", "db", s.tcpEndpoint(greet), state.Route{Entry: "https/tcp", Rule: "HostSNI(`*`)"})
	table := s.proxy.table.Load()

	for _, tt := range []struct {
		from, to string
		want     bool
	}{{insideIP, privateIP, true}, {outsideIP, privateIP, false}, {insideIP, publicIP, false}} {
		// A load balancer has terminated TLS.
		at := arrival{port: 80, secure: true, client: netip.MustParseAddr(tt.from), local: netip.MustParseAddr(tt.to)}
		web, _ := table.find(at, httptest.NewRequest(http.MethodGet, "http://web/", nil))
		db := table.stream(443, at.local, at.client).findPlain()
		if (web != nil) != tt.want || (db != nil) != tt.want {
			t.Errorf("%+v: reaches the HTTP route: %t, the TCP route: %t", tt, web != nil, db != nil)
		}
	}
}

func TestRoutesCannotTakeAnOwnedHost(t *testing.T) {
	s := newEntrySite(t)
	s.table.Owners = &state.HostOwners{Claimed: map[string][]string{"owned": {"default"}}}
	weak := state.Middleware{TLS: &state.RouteTLS{Name: "weak", MinVersion: tls.VersionTLS10}}
	s.add("other", "web", s.endpoint("web", echo),
		state.Route{Rule: "Host(`owned`, `free`)", Middlewares: []state.Middleware{weak}})
	table := s.proxy.table.Load()
	at := arrival{port: 443, tls: true, secure: true}

	for host, want := range map[string]bool{"free": true, "owned": false} {
		r, _ := table.find(at, httptest.NewRequest(http.MethodGet, "https://"+host+"/", nil))
		if policy := table.tlsPolicy(at, host); (r != nil) != want || (policy != nil) != want {
			t.Errorf("%s: has a route: %t, TLS options: %t", host, r != nil, policy != nil)
		}
	}

	plain := table.services[state.ServiceKey{Namespace: "other", Name: "web"}].routes[0]
	for host, want := range map[string]bool{"unrouted": true, "owned": false} {
		r := table.stream(443, at.local, at.client).findTLS(&clientHello{serverName: host}, plain)
		if (r != nil) != want {
			t.Errorf("%s: falls back to the route for plain TCP: %t", host, r != nil)
		}
	}
}

func TestConnectionMeetsTLSOptions(t *testing.T) {
	const suite = tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	conn := &tls.ConnectionState{Version: tls.VersionTLS12, CipherSuite: suite}
	for name, options := range map[string]*state.RouteTLS{
		"met":          {CipherSuites: []uint16{suite}},
		"cipher suite": {CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}},
		"version":      {MinVersion: tls.VersionTLS13},
		"server name":  {SNIStrict: true},
		"certificate":  {ClientAuth: int(tls.RequireAnyClientCert)},
	} {
		if got := newTLSPolicy(options).satisfiedBy(conn); got != (name == "met") {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestAuthServerIsVerifiedWithItsCA(t *testing.T) {
	config := must(clientTLS(&state.RouteClientTLS{CA: "damaged"}, "auth"))
	if config.InsecureSkipVerify || config.RootCAs == nil {
		t.Error("a damaged CA trusts other servers")
	}
}

func TestPublicAddressOfANodeIsInternal(t *testing.T) {
	ip := netip.MustParseAddr("192.0.2.1")
	if !internalAddr(ip, &state.NetTable{Nodes: []state.NetNode{{Public: ip}}}, nil) {
		t.Error("a confined route may connect to it")
	}
}

func TestUnauthenticatedBodyIsNotForwarded(t *testing.T) {
	s := newSite(t, toHelper(withOptions(t, "forwardauth.address=http://helper", "forwardauth.forwardbody=true",
		"forwardauth.maxbodysize=4")))
	unreachable := func(http.ResponseWriter, *http.Request) { t.Error("the request was forwarded") }
	s.serveWith(unreachable, s.endpoint("auth", unreachable))
	s.expect(401, "too large", "PUT", "http:///", "123456")
}

func TestEntryPointRequiresTLS(t *testing.T) {
	s := newEntrySite(t)
	s.configure(state.EntryPoint{Name: "admin", Ports: []int{8443}, TLS: true})

	for at, want := range map[arrival]int{
		{port: 8443, tls: true, secure: true}: 1,
		{port: 8443}:                          0,
		{port: 8443, secure: true}:            0,
	} {
		if got := len(s.proxy.table.Load().accepting(nil, at)); got != want {
			t.Errorf("%+v: %d entry points accept it, want %d", at, got, want)
		}
	}
}

func TestHostGetsItsStrictestOptions(t *testing.T) {
	route := func(rule string, options state.RouteTLS) state.Route {
		return state.Route{Rule: rule, Priority: len(rule), Middlewares: []state.Middleware{{TLS: &options}}}
	}
	s := newSite(t, route("Host(`shop`) && Path(`/old`)", state.RouteTLS{Name: "old"}),
		route("Host(`shop`)", state.RouteTLS{Name: "modern", MinVersion: tls.VersionTLS13}))
	s.serveWith(respondWith(""))

	for config, want := range map[*tls.Config]string{
		{ServerName: "shop"}: " 200 ",
		{ServerName: "shop", MaxVersion: tls.VersionTLS12}: "failed",
		{ServerName: "other"}:                              " 421 ",
	} {
		if got := s.overTLS(config, "shop", "/"); !strings.Contains(got, want) {
			t.Errorf("SNI %q, version %x: got %q, want %q", config.ServerName, config.MaxVersion, got, want)
		}
	}
}
