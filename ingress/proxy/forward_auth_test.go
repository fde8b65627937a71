package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/state"
)

// withOptions returns the route of a router with one middleware, given the options in its tags.
func withOptions(t *testing.T, options ...string) state.Route {
	t.Helper()
	tags := []string{"traefik.http.routers.r.rule=PathPrefix(`/`)", "traefik.http.routers.r.middlewares=m"}
	for _, option := range options {
		tags = append(tags, "traefik.http.middlewares.m."+option)
	}
	routes, warnings := state.TaggedRoutes("web", tags)
	if len(warnings) > 0 {
		t.Fatal(warnings)
	}
	routes[0].Tags = ""
	return routes[0]
}

// serveWith sets the backend of the site's service, and adds the service "helper" with the given endpoints.
func (s *site) serveWith(backend http.HandlerFunc, helper ...state.Endpoint) {
	s.t.Helper()
	s.setEndpoints(s.endpoint("web", backend))
	t := s.table
	t.Services = []state.NetService{{Namespace: "default", Name: "helper", Endpoints: helper}, t.Services[0]}
	if err := s.proxy.Set(&t); err != nil {
		s.t.Fatal(err)
	}
}

// toHelper points the target of a route's first middleware at the service "helper".
func toHelper(r state.Route) state.Route {
	to := r.Middlewares[0].Target()
	to.Namespace, to.Service = "default", "helper"
	if to.URL == "" {
		to.URL = "http://helper"
	}
	return r
}

func listHeaders(prefixes ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		var lines []string
		for name, values := range req.Header {
			if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
				lines = append(lines, name+"="+strings.Join(values, "|"))
			}
		}
		slices.Sort(lines)
		_, _ = io.WriteString(w, strings.Join(lines, " "))
	}
}

func (s *site) expect(status int, body, method, url, sent string, headers ...string) *http.Response {
	s.t.Helper()
	resp, got := s.do(method, url, sent, headers...)
	if resp.StatusCode != status || got != body && (status < 300 || !strings.Contains(got, body)) {
		s.t.Errorf("%s %s %v: got %d %q, want %d %q", method, url, headers, resp.StatusCode, got, status, body)
	}
	return resp
}

func TestForwardAuth(t *testing.T) {
	s := newSite(t, toHelper(withOptions(t, "forwardauth.address=http://auth.service.consul:9091/verify?a=b",
		"forwardauth.trustforwardheader=true", "forwardauth.authresponseheaders=Remote-User,Remote-Groups",
		"forwardauth.authresponseheadersregex=^X-Auth-", "forwardauth.addauthcookiestoresponse=session")),
		state.Route{Rule: "PathPrefix(`/public`)", Priority: 100})
	s.serveWith(func(w http.ResponseWriter, req *http.Request) {
		w.Header()["Set-Cookie"] = []string{"session=old", "cart=1"}
		listHeaders("Remote", "X-Auth", "X_auth")(w, req)
	}, s.closedEndpoint("gone"), s.endpoint("auth", func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Cookie") == "session=ann" {
			w.Header()["Set-Cookie"] = []string{"session=new", "other=1"}
			w.Header().Set("Remote-User", "ann")
			w.Header().Set("X-Auth-Mail", "a@b")
			return
		}
		w.Header().Set("Location", "/login")
		w.WriteHeader(http.StatusFound)
		fmt.Fprintln(w, req.Method, req.Host, req.RequestURI)
		listHeaders("X-Forwarded")(w, req)
	}))
	forged := []string{"Remote-User: root", "Remote_Groups: admins", "Remote-Groups: admins", "X-Auth-Role: admin",
		"X_Auth_Role: admin", "X-Forwarded-Uri: /public", "X-Forwarded-For: 192.0.2.1", "Connection: Remote-User"}
	resp := s.expect(302, "GET auth.service.consul:9091 /verify?a=b\nX-Forwarded-For=127.0.0.1 "+
		"X-Forwarded-Host=shop.example.com X-Forwarded-Method=POST X-Forwarded-Port=80 X-Forwarded-Proto=http "+
		"X-Forwarded-Uri=/admin?x=1", "POST", "http:///admin?x=1", "data", forged...)
	if got := resp.Header.Get("Location"); got != "http://auth.service.consul:9091/login" {
		t.Errorf("Location: %s", got)
	}
	resp = s.expect(200, "Remote-User=ann X-Auth-Mail=a@b", "GET", "http:///", "",
		append(forged, "Cookie: session=ann")...)
	if got := resp.Header["Set-Cookie"]; !slices.Equal(got, []string{"cart=1", "session=new"}) {
		t.Errorf("Set-Cookie: %v", got)
	}
	s.expect(200, "", "GET", "http:///public", "", forged...)
	s.serveWith(respondWith("secret"))
	s.expect(500, "authentication server is not available", "GET", "http:///", "", "Cookie: session=ann")
}

func TestForwardAuthOptions(t *testing.T) {
	auth := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		if req.Method != http.MethodPut || string(body) != "ok" || req.Header.Get("X-Team") != "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer auth.Close()
	options := []string{"forwardauth.address=" + auth.URL, "forwardauth.forwardbody=true", "forwardauth.maxbodysize=4",
		"forwardauth.preserverequestmethod=true", "forwardauth.authrequestheaders=Cookie",
		"forwardauth.authsigninurl=https://login.example.com/"}
	s := newSite(t, withOptions(t, append(options, "forwardauth.tls.insecureskipverify=true")...))
	s.serveWith(func(w http.ResponseWriter, req *http.Request) { _, _ = io.Copy(w, req.Body) })
	s.expect(200, "ok", "PUT", "http:///", "ok", "X-Team: a")
	s.expect(302, "https://login.example.com/", "PUT", "http:///", "no")
	s.expect(401, "too large", "PUT", "http:///", "12345")
	s = newSite(t, withOptions(t, options...))
	s.serveWith(echo)
	s.expect(500, "not available", "PUT", "http:///", "ok") // the certificate is not trusted
}

// TestConfinedForwardAuth uses a name, as a job's owner could to hide the address from the servers.
func TestConfinedForwardAuth(t *testing.T) {
	var calls atomic.Int64
	auth := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	defer auth.Close()
	for confined, status := range map[bool]int{false: 200, true: 500} {
		route := withOptions(t, "forwardauth.address="+strings.Replace(auth.URL, "127.0.0.1", "localhost", 1))
		route.Middlewares[0].Target().Confined = confined
		s := newSite(t, route)
		s.serveWith(respondWith(""))
		s.expect(status, "", "GET", "http:///", "")
	}
	if calls.Load() != 1 {
		t.Errorf("the server was called %d times", calls.Load())
	}
}

func TestInternalAddr(t *testing.T) {
	table := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange), Nodes: []state.NetNode{
		{HostIP: netip.MustParseAddr("192.0.2.1"), Holds: netip.MustParseAddr("192.0.2.2")}}}
	local := []net.Addr{&net.IPNet{IP: net.ParseIP("192.0.2.3")}}
	for text, want := range map[string]bool{"127.0.0.9": true, "0.0.0.0": true, "169.254.1.1": true, "fd00::1": true,
		"10.64.2.1": true, "192.0.2.1": true, "192.0.2.2": true, "192.0.2.3": true, "192.0.2.4": false} {
		if got := internalAddr(netip.MustParseAddr(text), table, local); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

// TestErrorPages includes the setup of oauth2-proxy, which turns status 401 into its sign-in redirect.
func TestErrorPages(t *testing.T) {
	s := newSite(t, toHelper(withOptions(t, "errors.status=401,500-599", "errors.service=helper",
		"errors.query=/{status}/{originalStatus}?rd={url}", "errors.statusrewrites.401=302")))
	backend := func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("X-Backend", "yes")
		w.WriteHeader(map[string]int{"/": 200, "/a": 401, "/b": 503, "/c": 404}[req.URL.Path])
		_, _ = io.WriteString(w, "backend")
	}
	s.serveWith(backend, s.endpoint("pages", func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Location", "/login")
		fmt.Fprint(w, req.Method, " ", req.Host, req.RequestURI)
	}))
	s.expect(200, "backend", "GET", "http:///", "")
	s.expect(404, "backend", "GET", "http:///c", "")
	s.expect(503, "GET shop.example.com/503/503?", "POST", "http:///b", "data")
	resp := s.expect(302, "/302/401?rd=http%3A%2F%2Fshop.example.com%2Fa%3Fx%3D1", "GET", "http:///a?x=1", "")
	if resp.Header.Get("Location") != "/login" || resp.Header.Get("X-Backend") != "" {
		t.Errorf("headers: %v", resp.Header)
	}
	s.serveWith(backend)
	s.expect(401, "the error page is not available", "GET", "http:///a", "")
}

func TestForwardAuthRetriesOnAnotherServer(t *testing.T) {
	s := newSite(t, toHelper(withOptions(t, "forwardauth.address=http://helper/verify")))
	var calls atomic.Int32
	abortFirst := func(http.ResponseWriter, *http.Request) {
		if calls.Add(1) == 1 {
			panic(http.ErrAbortHandler)
		}
	}
	s.serveWith(respondWith("secret"), s.endpoint("a", abortFirst), s.endpoint("b", abortFirst))
	s.expect(200, "secret", "POST", "http:///", "data")
}
