package proxy

import (
	"compress/gzip"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/drover-io/drover/state"
)

func redirects(r state.RouteRedirect) state.Middleware { return state.Middleware{Redirect: &r} }

func TestMiddlewares(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		middlewares []state.Middleware
		request     string // method, URL and headers
		want        []string
	}{
		"plain": {nil, "GET http:///a%2Fb?x=1;y|X-Forwarded-For: 1.2.3.4|X-Forwarded-Prefix: /evil",
			[]string{"200", "GET shop.example.com /a%2Fb?x=1;y", "X-Forwarded-For: 127.0.0.1\n",
				"X-Forwarded-Host: shop.example.com\nX-Forwarded-Port: 80\nX-Forwarded-Proto: http\n"}},
		"dots": {nil, "GET http:///a/%2e%2e/b/./.well-known/", []string{" /b/.well-known/ "}},
		"strip": {[]state.Middleware{{StripPrefix: []string{"/other", "/api"}}}, "GET http:///api/v1%2F2",
			[]string{"GET shop.example.com /v1%2F2 ", "X-Forwarded-Prefix: /api\n"}},
		"strip all": {[]state.Middleware{{StripPrefix: []string{"/api"}}}, "GET http:///api", []string{" / "}},
		"strip none": {[]state.Middleware{{StripPrefix: []string{"/api"}}}, "GET http:///v1/api",
			[]string{" /v1/api "}},
		"add": {[]state.Middleware{{AddPrefix: "/app"}}, "GET http:///x", []string{" /app/x "}},
		"strip, add": {[]state.Middleware{{StripPrefix: []string{"/a"}}, {AddPrefix: "/b"}}, "GET http:///a/x",
			[]string{" /b/x "}},
		"https": {[]state.Middleware{redirects(state.RouteRedirect{Scheme: "https", Permanent: true})},
			"GET http:///x?y=z|Host: shop.example.com:8080",
			[]string{"301", "Location: https://shop.example.com/x?y=z\n"}},
		"https, posted": {[]state.Middleware{redirects(state.RouteRedirect{Scheme: "https"})}, "POST http:///",
			[]string{"307", "Location: https://shop.example.com/\n"}},
		"https, port": {[]state.Middleware{redirects(state.RouteRedirect{Scheme: "https", Port: 8443})}, "GET http:///",
			[]string{"302", "Location: https://shop.example.com:8443/\n"}},
		"https already": {[]state.Middleware{redirects(state.RouteRedirect{Scheme: "https"})}, "GET https:///x",
			[]string{"200", "X-Forwarded-Port: 443\nX-Forwarded-Proto: https"}},
		"regex": {[]state.Middleware{redirects(state.RouteRedirect{Regex: "^http://shop[.](.*)",
			Replacement: "https://www.${1}"})},
			"GET http:///x", []string{"302", "Location: https://www.example.com/x\n"}},
		"regex elsewhere": {[]state.Middleware{redirects(state.RouteRedirect{Regex: "^http://www", Replacement: "x"})},
			"GET http:///x", []string{"200"}},
		"bad regex": {[]state.Middleware{redirects(state.RouteRedirect{Regex: "("})}, "GET http:///",
			[]string{"500", `invalid redirect pattern "("`}},
		"headers": {[]state.Middleware{{Headers: &state.RouteHeaders{
			Request:  map[string]string{"X-Team": "blue", "Authorization": "", "Host": "inner"},
			Response: map[string]string{"X-Frame-Options": "DENY", "Date": ""}}}},
			"GET http:///|Authorization: x",
			[]string{"GET inner / \nX-Forwarded-For", "X-Team: blue", "X-Frame-Options: DENY\n"}},
		"outer headers win": {[]state.Middleware{
			{Headers: &state.RouteHeaders{Response: map[string]string{"X-A": "outer"}}},
			{Headers: &state.RouteHeaders{Response: map[string]string{"X-A": "inner"}}}},
			"GET http:///", []string{"X-A: outer\n"}},
		"replace": {[]state.Middleware{{ReplacePath: &state.RouteReplace{Regex: "^/old/(.*)", Replacement: "/new/$1"}}},
			"GET http:///old/a%2Fb", []string{" /new/a%2Fb "}},
		"replace none": {[]state.Middleware{{ReplacePath: &state.RouteReplace{Regex: "^/old/", Replacement: "/new"}}},
			"GET http:///x", []string{" /x "}},
		"allowed": {[]state.Middleware{{Allow: []string{"192.0.2.1", "127.0.0.0/8"}}}, "GET http:///", []string{"200"}},
		"not allowed": {[]state.Middleware{{Allow: []string{"192.0.2.1"}}}, "GET http:///",
			[]string{"403", "access from this address"}},
		"bad allowed": {[]state.Middleware{{Allow: []string{"here"}}}, "GET http:///",
			[]string{"500", `allows "here"`}},
		"missing": {[]state.Middleware{{Missing: "no such name"}}, "GET http:///",
			[]string{"500", "is missing: no such name"}},
		"preflight": {[]state.Middleware{{Headers: &state.RouteHeaders{Preflight: true,
			Response: map[string]string{"Access-Control-Allow-Origin": "*"}}}},
			"OPTIONS http:///|Origin: http://a.example|Access-Control-Request-Method: PUT",
			[]string{"200 OK\nAccess-Control-Allow-Origin: *\nContent-Length: 0\n"}},
		"origin": {[]state.Middleware{{Headers: &state.RouteHeaders{Origins: []string{"^https://a[.]example$"}}}},
			"GET http:///|Origin: https://a.example",
			[]string{"Access-Control-Allow-Origin: https://a.example\n", "Vary: Origin\n"}},
		"other origin": {[]state.Middleware{{Headers: &state.RouteHeaders{Preflight: true,
			Origins: []string{"^a$", "^b$"}}}},
			"OPTIONS http:///|Origin: https://c.example|Access-Control-Request-Method: PUT",
			[]string{"200 OK\nContent-Length: 0\n", "Vary: Origin\n"}},
		"unknown": {[]state.Middleware{{}}, "GET http:///", []string{"500", "does not support"}},
		"no users": {[]state.Middleware{{BasicAuth: &state.RouteBasicAuth{}}}, "GET http:///",
			[]string{"500", "has no users"}},
		"bad hash": {[]state.Middleware{{BasicAuth: &state.RouteBasicAuth{Users: []string{"ann:secret"}}}},
			"GET http:///",
			[]string{"500", `password for user "ann" that is not an htpasswd hash`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, state.Route{Middlewares: c.middlewares})
			s.setEndpoints(s.endpoint("a", echo))
			parts := strings.Split(c.request, "|")
			method, url, _ := strings.Cut(parts[0], " ")
			r, text := s.do(method, url, "", parts[1:]...)
			var got strings.Builder
			got.WriteString(r.Status + "\n")
			if err := r.Header.Write(&got); err != nil {
				t.Fatal(err)
			}
			whole := strings.ReplaceAll(got.String(), "\r", "") + text
			for _, want := range c.want {
				if !strings.Contains(whole, want) {
					t.Errorf("no %q in:\n%s", want, whole)
				}
			}
		})
	}
}

func TestBasicAuth(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t, state.Route{Middlewares: []state.Middleware{{BasicAuth: &state.RouteBasicAuth{RemoveHeader: true,
		Realm: "the shop", Users: []string{ // as htpasswd writes "secret"
			"bcrypt:$2y$" + strings.TrimPrefix(string(hash), "$2a$"),
			"apr1:$apr1$C3F0Te6p$y1bgx0dB/ERGxqJ7YCiAa1",
			"sha:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}}}}})
	s.setEndpoints(s.endpoint("a", echo))
	try := func(name, password string) (*http.Response, string) {
		req, _ := http.NewRequest("GET", "", nil)
		req.SetBasicAuth(name, password)
		return s.do("GET", "http:///", "", "Authorization: "+req.Header.Get("Authorization"))
	}
	for range 2 { // the second round uses the cache
		for _, name := range []string{"bcrypt", "apr1", "sha"} {
			if r, text := try(name, "secret"); r.StatusCode != 200 || strings.Contains(text, "Authorization") {
				t.Errorf("%s: %s, %s", name, r.Status, text)
			}
			if r, _ := try(name, "other"); r.StatusCode != 401 {
				t.Errorf("%s with another password: %s", name, r.Status)
			}
		}
	}
	r, _ := s.do("GET", "http:///", "")
	if got := r.Header.Get("WWW-Authenticate"); r.StatusCode != 401 || got != `Basic realm="the shop"` {
		t.Errorf("without a password: %s, %s", r.Status, got)
	}
}

func TestRateLimit(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Middlewares: []state.Middleware{
		{RateLimit: &state.RouteRateLimit{Average: 2, Period: time.Hour, Burst: 3}}}})
	s.setEndpoints(s.endpoint("a", respondWith("ok")))
	for i, want := range []int{200, 200, 200, 429} {
		s.table.Services[0].Routes = slices.Clone(s.table.Services[0].Routes) // as when the table is sent again
		s.setEndpoints(s.endpoint("b", respondWith("ok")))
		if r, text := s.do("GET", "http:///", ""); r.StatusCode != want {
			t.Errorf("request %d: %s %s, want %d", i, r.Status, text, want)
		} else if want == 429 && r.Header.Get("Retry-After") != "1800" {
			t.Errorf("headers %v", r.Header)
		}
	}
}

func TestCompress(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Middlewares: []state.Middleware{{Compress: true}}})
	page := strings.Repeat("a page ", 1000)
	s.setEndpoints(s.endpoint("a", respondWith(page)))
	r, text := s.do("GET", "http:///", "", "Accept-Encoding: gzip")
	if len(text) > 200 || r.Header.Get("Content-Encoding") != "gzip" {
		t.Fatalf("%d bytes, headers %v", len(text), r.Header)
	}
	z, err := gzip.NewReader(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(z); err != nil || string(got) != page {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}
