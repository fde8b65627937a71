package ui

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"
)

// testBundle returns a minimal bundle whose script is "hi
// ", compressed.
func testBundle() fstest.MapFS {
	return fstest.MapFS{
		"index.html":    {Data: []byte(`<base href="{{base}}"><script src="assets/app-1.js">`)},
		"terminal.html": {Data: []byte(`<base href="{{base}}">terminal`)},
		"assets/app-1.js.gz": {Data: []byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03\xcb\xc8\xe4\x02\x00" +
			"\x7a\x7a\x6f\xed\x03\x00\x00\x00")},
	}
}

func serve(h http.Handler, method, path string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	for _, name := range headers {
		r.Header.Set(name, "gzip")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestBaseURLResolvesFromEveryPath(t *testing.T) {
	h := Handler(testBundle(), func() string { return "" })
	for _, path := range []string{
		"/ui/", "/ui/jobs", "/ui/jobs/", "/ui/jobs/web@default", "/ui/jobs/nightly%2Fperiodic-7@default", "/ui/a/b/c",
	} {
		w := serve(h, "GET", path)
		_, base, _ := strings.Cut(w.Body.String(), `href="`)
		base, _, _ = strings.Cut(base, `"`)
		pageURL, err := url.Parse("http://proxy/prefix" + path)
		if err != nil {
			t.Fatal(err)
		}
		baseURL, err := pageURL.Parse(base)
		if err != nil || baseURL.String() != "http://proxy/prefix/ui/" {
			t.Errorf("%s: base %q resolves to %s: %v", path, base, baseURL, err)
		}
		if got := w.Header().Get("Cache-Control"); got != "no-store" {
			t.Errorf("%s: Cache-Control %q: an upgrade would break open pages", path, got)
		}
	}
	for _, path := range []string{"/", "/ui"} {
		if w := serve(h, "GET", path); w.Code != http.StatusTemporaryRedirect || w.Header().Get("Location") != "ui/" {
			t.Errorf("%s: %d to %q", path, w.Code, w.Header().Get("Location"))
		}
	}
}

// TestOnlyTerminalAllowsInlineStyles checks that other pages cannot be restyled by injected text, or be framed.
func TestOnlyTerminalAllowsInlineStyles(t *testing.T) {
	h := Handler(testBundle(), func() string { return "" })
	for path, want := range map[string][2]bool{"/ui/terminal": {true, true}, "/ui/jobs": {}, "/ui/terminal/x": {}} {
		p := serve(h, "GET", path).Header().Get("Content-Security-Policy")
		got := [2]bool{strings.Contains(p, "'unsafe-inline'"), strings.Contains(p, "frame-ancestors 'self'")}
		if got != want || strings.Contains(p, "script-src 'self' 'unsafe-inline'") {
			t.Errorf("%s has the policy %s", path, p)
		}
	}
}

func TestAssetsAreCompressedAndCached(t *testing.T) {
	h := Handler(testBundle(), func() string { return "" })
	w := serve(h, "GET", "/ui/assets/app-1.js", "Accept-Encoding")
	if w.Code != 200 || w.Header().Get("Content-Encoding") != "gzip" || w.Body.Len() != 23 {
		t.Errorf("%d, %v, %d bytes", w.Code, w.Header(), w.Body.Len())
	}
	if got := w.Header().Get("Cache-Control"); !strings.Contains(got, "immutable") {
		t.Errorf("Cache-Control: %q", got)
	}
	if w = serve(h, "GET", "/ui/assets/app-1.js"); w.Code != 200 || w.Body.String() != "hi\n" {
		t.Errorf("without compression: %d %q", w.Code, w.Body)
	}
	for _, path := range []string{"/ui/assets/app-2.js", "/ui/assets/../index.html", "/ui/assets/"} {
		if w := serve(h, "GET", path); w.Code != http.StatusNotFound {
			t.Errorf("%s: %d %q", path, w.Code, w.Body)
		}
	}
	if w = serve(h, "PUT", "/ui/"); w.Code != http.StatusMethodNotAllowed {
		t.Errorf("PUT: %d", w.Code)
	}
}

func TestFallbackPageWithoutBundle(t *testing.T) {
	w := serve(Handler(fstest.MapFS{}, func() string { return "Node <n1> is healthy." }), "GET", "/ui/jobs")
	for _, want := range []string{"This build has no web UI", "Node &lt;n1&gt; is healthy.", "make build"} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("the page does not contain %q:\n%s", want, w.Body)
		}
	}
	if got := w.Header().Get("Content-Security-Policy"); strings.Contains(got, "script-src") {
		t.Errorf("the fallback page allows scripts: %s", got)
	}
}
