package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

const (
	annUser   = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" // the password is "secret"
	annHeader = "Authorization: Basic YW5uOnNlY3JldA=="
)

// send sends a request exactly as written, and returns the status and the body.
func (s *site) send(request string) (int, string) {
	s.t.Helper()
	c, err := net.Dial("tcp", s.http)
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprint(c, request)
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return r.StatusCode, string(body)
}

func get(target string, headers ...string) string {
	return "GET " + target + " HTTP/1.1\r\n" + strings.Join(append(headers, "Host: a.example"), "\r\n") + "\r\n\r\n"
}

func dump(w http.ResponseWriter, req *http.Request) {
	_, _ = io.Copy(io.Discard, req.Body)
	fmt.Fprintf(w, "%s\n%v\n%v", req.RequestURI, req.Header, req.Trailer)
}

func TestNoSpellingBypassesARestrictedPath(t *testing.T) {
	t.Parallel()
	auth := []state.Middleware{{BasicAuth: &state.RouteBasicAuth{Users: []string{annUser}}}}
	s := newSite(t,
		state.Route{Rule: "!PathPrefix(`/private/`) && PathPrefix(`/p`)", Priority: 1},
		state.Route{Rule: "PathRegexp(`^/([^p]|$)`)", Priority: 1},
		state.Route{Rule: "PathPrefix(`/open/`)", Priority: 2},
		state.Route{Rule: "PathPrefix(`/api`)", Priority: 2,
			Middlewares: []state.Middleware{{StripPrefix: []string{"/api"}}}},
		state.Route{Rule: "PathPrefix(`/admin/`) || PathPrefix(`/api/admin`) || Path(`/@me`)", Priority: 3,
			Middlewares: auth})
	s.setEndpoints(s.endpoint("a", dump))
	for want, targets := range map[int][]string{
		401: {"/admin/", "//admin/", "///admin//users", "/./admin/", "/x/../admin/", "/x/%2e%2e/admin/", "/%61dmin/",
			"http://a.example//admin/", "/admin/a%2Fb"},
		400: {"/%2Fadmin/", "/admin%2fusers", `/\admin/`, "/admin%5Cusers", "/x%2F..%2Fadmin/", "/x/..;/admin/",
			"/admin;x/", "/;/admin/", "/.%2Fadmin/", "/%40me", "/apiadmin", "/api./admin", "/api../admin",
			"/api%2Fadmin", "/private%2Fx", "http:admin/"},
	} {
		for _, target := range targets {
			if status, body := s.send(get(target)); status != want {
				t.Errorf("%s: got %d, want %d: %s", target, status, want, body)
			}
		}
	}
	for target, want := range map[string]string{
		"//a/./b/../c?x=//y/..": "/a/c?x=//y/..", "http://a.example": "/", "/open%2Fa": "/open%2Fa",
		"/queues/%2F/.hidden": "/queues/%2F/.hidden", "/keys/a%2Fb|c": "/keys/a%2Fb%7Cc", "/api/a%2Fb|": "/a%2Fb%7C",
		"/fetch/https%3A%2F%2Fa.example%2F.b": "/fetch/https%3A%2F%2Fa.example%2F.b", "/a;v=1": "/a;v=1",
		"/apiary": "/ary", "/public%2Fx": "/public%2Fx",
	} {
		if status, body := s.send(get(target)); status != 200 || !strings.HasPrefix(body, want+"\n") {
			t.Errorf("%s: got %d %s, want %s", target, status, body, want)
		}
	}
	status, body := s.send(get("//admin/a%2Fb", annHeader))
	if status != 200 || !strings.HasPrefix(body, "/admin/a%2Fb\n") {
		t.Errorf("with a password: %d %s", status, body)
	}
}

func TestClientsCannotSetOrRemoveTrustedHeaders(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{}, state.Route{Rule: "PathPrefix(`/in`)", Priority: 1, Middlewares: []state.Middleware{
		{BasicAuth: &state.RouteBasicAuth{Users: []string{annUser}, HeaderField: "X-User"}},
		{Headers: &state.RouteHeaders{Request: map[string]string{"X-Team": "blue", "X-Debug": "",
			"x-forwarded-proto": "https"}}},
		{StripPrefix: []string{"/in"}}}})
	s.setEndpoints(s.endpoint("a", dump))
	forged := func(names string) (headers []string) {
		for name := range strings.FieldsSeq(names) {
			headers = append(headers, name+": forged")
		}
		return headers
	}
	check := func(request string, want ...string) {
		t.Helper()
		status, body := s.send(request)
		if status != 200 || strings.Contains(body, "forged") {
			t.Errorf("the service got: %d %s", status, body)
		}
		for _, text := range want {
			if !strings.Contains(body, text) {
				t.Errorf("no %s in %s", text, body)
			}
		}
	}
	always := forged("X_Forwarded_For x.forwarded.host X-Forwarded_Uri X_Real_IP X-Replaced-Path X-Forwarded-Prefix " +
		"X-Original-URL X-User x_user Forwarded")
	untrusted := forged("X-Forwarded-Tls-Client-Cert X-Forwarded-Uri X-Forwarded-Host X-Real-Ip True-Client-IP")
	check(get("/", append(untrusted, append(always, "X_Own: kept")...)...), "X_own:[kept]")
	check(get("/in", append(forged("X_Team X-Debug X_Debug X-Hop Upgrade"), append(always, annHeader,
		"Connection: x-user, X-Team, X-Forwarded-Prefix", "Connection: X-Real-Ip,X-Hop")...)...),
		"X-User:[ann]", "X-Team:[blue]", "X-Forwarded-Prefix:[/in]", "X-Real-Ip:[127.0.0.1]",
		"X-Forwarded-Proto:[https]")
	check(get("/", "Connection: Upgrade", "Upgrade: h2c, forged"))
	check("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTrailer: X-User\r\n\r\n"+
		"1\r\na\r\n0\r\nX-User: forged\r\nX-Real-Ip: forged\r\n\r\n", "\nmap[]")

	s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	check(get("/", append(always, "X-Forwarded-Tls-Client-Cert: real", "X-Forwarded-Host: b.example",
		"Connection: X-Forwarded-Host")...), "X-Forwarded-Tls-Client-Cert:[real]", "X-Forwarded-Host:[b.example]")
}

func TestContentTypeIsNeverGuessed(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{},
		state.Route{Rule: "Path(`/compress`)", Priority: 1, Middlewares: []state.Middleware{{Compress: true}}},
		state.Route{Rule: "Path(`/removed`)", Priority: 1, Middlewares: []state.Middleware{
			{Headers: &state.RouteHeaders{Response: map[string]string{"Content-Type": ""}}}}})
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != "/removed" {
			w.Header()["Content-Type"] = nil
		}
		fmt.Fprint(w, "<html>"+strings.Repeat("an upload ", len(req.URL.RawQuery)*40))
	}))
	for _, scheme := range []string{"http", "https"} {
		for _, path := range []string{"/", "/compress", "/compress?long", "/removed"} {
			r, _ := s.do("GET", scheme+"://"+path, "", "Accept-Encoding: gzip")
			if got, typed := r.Header["Content-Type"]; typed || r.StatusCode != 200 {
				t.Errorf("%s %s: %s, Content-Type %q", scheme, path, r.Status, got)
			}
		}
	}
}

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{}, state.Route{Rule: "Path(`/bug`)", Priority: 1})
	s.setEndpoints(s.endpoint("a", respondWith("ok")))
	s.proxy.table.Load().services[s.table.Services[0].Key()].routes[1].handler = http.HandlerFunc(
		func(http.ResponseWriter, *http.Request) { panic("a bug") })
	if r, err := s.client.Get("http://" + s.http + "/bug"); err == nil {
		t.Errorf("got %s", r.Status)
		_ = r.Body.Close()
	}
	if _, body := s.send(get("/")); body != "ok" || s.proxy.Panics()["ingress"] != 1 {
		t.Errorf("got %q and panics %v", body, s.proxy.Panics())
	}
}
