package proxy

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"

	"github.com/drover-io/drover/state"
)

func TestCompressOptions(t *testing.T) {
	page := strings.Repeat("a page ", 200)
	for _, c := range []struct{ option, accept, want string }{
		{"=true", "br", "br"},
		{"=true", "br, gzip", "gzip"},
		{"=true", "br, gzip;q=0.5", "br"},
		{"=true", "br;q=0", ""},
		{".encodings=br,gzip", "zstd, gzip, br", "br"},
		{".excludedContentTypes=text/plain", "gzip", ""},
		{".excludedContentTypes=text/plain", "br", ""},
		{".includedContentTypes=text/html", "gzip", ""},
		{".minResponseBodyBytes=2000", "gzip", ""},
	} {
		s := newSite(t, withOptions(t, "compress"+c.option))
		s.setEndpoints(s.endpoint("a", respondWith(page)))
		resp, body := s.do("GET", "http:///", "", "Accept-Encoding: "+c.accept)
		if got := resp.Header.Get("Content-Encoding"); got != c.want {
			t.Errorf("%v: got %q", c, got)
		} else if got == "br" && string(must(io.ReadAll(brotli.NewReader(strings.NewReader(body))))) != page {
			t.Errorf("%v: the body differs", c)
		}
	}
}

func TestHSTSNeedsTLS(t *testing.T) {
	for _, force := range []string{"false", "true"} {
		s := newSite(t, withOptions(t, "headers.stsSeconds=60", "headers.forceSTSHeader="+force))
		s.setEndpoints(s.endpoint("a", echo))
		for url, want := range map[string]bool{"https:///": true, "http:///": force == "true"} {
			if resp, _ := s.do("GET", url, ""); (resp.Header.Get("Strict-Transport-Security") != "") != want {
				t.Errorf("%s, forced %s: %v", url, force, resp.Header)
			}
		}
	}
}

func TestEmptyOptionsReachTheBackend(t *testing.T) {
	s := newSite(t, withOptions(t, "headers.accessControlAllowCredentials=false", "replacePathRegex.regex=^/api",
		"replacePathRegex.replacement="))
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, req.URL.Path)
	}))
	s.expect(200, "/x", "OPTIONS", "http:///api/x", "",
		"Origin: http://a", "Access-Control-Request-Method: PUT")
}

func TestDenyList(t *testing.T) {
	s := newEntrySite(t)
	port := s.listen("")
	s.configure(state.EntryPoint{Name: "db", Ports: []int{port}})
	deny := []state.Middleware{{Deny: []string{outsideIP + "/32"}}}
	s.add("default", "web", s.endpoint("a", respondWith("ok")), state.Route{Rule: "Host(`a`)", Middlewares: deny},
		state.Route{Entry: "db/tcp", Rule: "HostSNI(`*`)", Middlewares: deny})

	for from, want := range map[string]string{insideIP: "ok ok", outsideIP: "403 closed"} {
		got := fetch(s.dial(from, publicIP, 80), "http://a") + " " + fetch(s.dial(from, publicIP, port), "http://a")
		if got != want {
			t.Errorf("from %s: got %s, want %s", from, got, want)
		}
	}
}
