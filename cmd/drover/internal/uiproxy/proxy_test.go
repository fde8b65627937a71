package uiproxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/coder/websocket"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func testFiles() fstest.MapFS {
	return fstest.MapFS{"index.html": {Data: []byte(`<base href="{{base}}"><title>Drover</title>`)}}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// newRegion starts a server whose token is "token-" and its name.
func newRegion(t *testing.T, name string, handler http.HandlerFunc) Region {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)

	return Region{Name: name, Base: &url.URL{Scheme: "http", Host: server.Listener.Addr().String()},
		Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
			r.Header.Set(api.TokenHeader, "token-"+name)
			return server.Client().Transport.RoundTrip(r)
		})}
}

func respond(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func unreached(t *testing.T) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the server received %s %s", r.Method, r.URL) }
}

// browser is a client of a proxy.
type browser struct {
	t                     *testing.T
	proxy                 *Proxy
	origin, link, session string
}

func start(t *testing.T, regions ...Region) *browser {
	p, err := Listen(testFiles(), regions)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- p.Serve(t.Context()) }()
	t.Cleanup(func() {
		if err := <-served; err != nil {
			t.Error(err)
		}
	})

	origin, link, _ := strings.Cut(p.Link(), "/ui/#login=")
	return &browser{t: t, proxy: p, origin: origin, link: link}
}

// logIn reports whether the proxy accepts the secret of a link.
func (b *browser) logIn(link string) bool {
	res, body := b.do("PUT", "/v1/acl/token/onetime/exchange", `{"OneTimeSecretID":"`+link+`"}`)
	var token struct{ SecretID string }
	if res.StatusCode != http.StatusOK || json.Unmarshal([]byte(body), &token) != nil {
		return false
	}
	b.session = token.SecretID
	return true
}

func loggedIn(t *testing.T, regions ...Region) *browser {
	b := start(t, regions...)
	if !b.logIn(b.link) {
		t.Fatal("the link was refused")
	}
	return b
}

// open sends a request with the session and the given names and values of headers.
func (b *browser) open(method, path, body string, headers ...string) *http.Response {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, b.origin+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	req.Header.Set(api.TokenHeader, b.session)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")

	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { res.Body.Close() })
	return res
}

func (b *browser) do(method, path, body string, headers ...string) (*http.Response, string) {
	b.t.Helper()
	res := b.open(method, path, body, headers...)
	data, err := io.ReadAll(res.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return res, string(data)
}

func (b *browser) expect(status int, method, path string, headers ...string) {
	b.t.Helper()
	if res, body := b.do(method, path, "", headers...); res.StatusCode != status {
		b.t.Errorf("%s %s with %q: got %d %s, want %d", method, path, headers, res.StatusCode, body, status)
	}
}

func TestBinaryWithoutUI(t *testing.T) {
	if _, err := Listen(fstest.MapFS{".gitkeep": {}}, nil); !errors.Is(err, ErrNoUI) {
		t.Errorf("got %v, want ErrNoUI", err)
	}
}

func TestSession(t *testing.T) {
	b := start(t, newRegion(t, "eu", unreached(t)))
	for _, secret := range []string{"", b.link, b.proxy.session.secret} {
		b.expect(403, "GET", "/v1/jobs?region=eu", api.TokenHeader, secret)
	}

	if b.logIn("") || b.logIn("wrong") || !b.logIn(b.link) || b.logIn(b.link) {
		t.Fatal("only the link must log in, and only once")
	}
	b.expect(200, "GET", "/v1/ui/session")
	b.expect(403, "GET", "/v1/jobs?region=*", api.TokenHeader, b.link)
	b.expect(403, "GET", "/v1/jobs?region=eu", api.TokenHeader, "", "Cookie", "session="+b.session)

	b.expect(200, "DELETE", "/v1/ui/session")
	b.expect(403, "GET", "/v1/jobs?region=eu")
	if b.logIn(b.link) {
		t.Error("the link works again after a logout")
	}
}

func TestLinkExpires(t *testing.T) {
	b := start(t)
	b.proxy.session.mu.Lock()
	b.proxy.session.created = time.Now().Add(-state.LoginLinkTTL - time.Second)
	b.proxy.session.mu.Unlock()

	if b.logIn(b.link) {
		t.Error("an expired link logs in")
	}
}

func TestRefusedRequests(t *testing.T) {
	b := loggedIn(t, newRegion(t, "eu", unreached(t)))
	for _, path := range []string{"/ui/", "/v1/jobs?region=eu"} {
		b.expect(403, "GET", path, "Host", "rebound.example")
		for _, origin := range []string{"null", "http://127.0.0.1:1", "https://eu.example", b.origin + "0"} {
			b.expect(403, "GET", path, "Origin", origin)
		}
	}

	for _, query := range []string{"", "region=", "region=us", "region=eu&region=eu", "region=eu&a;b",
		"region=eu&ws_handshake=true"} {
		b.expect(400, "GET", "/v1/jobs?"+query)
	}
	b.expect(400, "PUT", "/v1/jobs?region=*")
	b.expect(400, "GET", "/v1/nodes?region=*")
	for _, path := range []string{"/region/us/ui/", "/region/eu/v1/jobs?region=eu", "/metrics?region=eu"} {
		b.expect(404, "GET", path)
	}
}

func TestPagesComeFromTheBinary(t *testing.T) {
	b := start(t, newRegion(t, "eu", unreached(t)), Region{Name: `"><b>`})
	for path, want := range map[string]string{
		"/ui/jobs?region=eu":     `<base href="./"><meta name="regions" content="selected=%2A&amp;name=eu&amp;name=%22`,
		"/region/eu/ui/jobs/web": `<base href="./../"><meta name="regions" content="selected=eu&amp;`,
	} {
		if _, body := b.do("GET", path, ""); !strings.HasPrefix(body, want) {
			t.Errorf("%s: got %s, want the prefix %s", path, body, want)
		}
	}
}

func TestRegionReceivesOnlyItsToken(t *testing.T) {
	echo := func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintln(w, r.Method, r.RequestURI, string(body), r.Header)
	}
	b := loggedIn(t, newRegion(t, "eu", unreached(t)), newRegion(t, "us", echo))

	_, got := b.do("PUT", "/v1/job/a%2Fb?region=us", "payload", "Origin", b.origin, "Cookie", "private",
		"Authorization", "private", "X-Nomad-Token", "private", "Referer", "private", "If-None-Match", "tag")
	for _, want := range []string{"PUT /v1/job/a%2Fb?region=us payload", "[token-us]", "If-None-Match:[tag]"} {
		if !strings.Contains(got, want) {
			t.Errorf("the request lacks %s: %s", want, got)
		}
	}
	for _, secret := range []string{"private", b.session, b.origin} {
		if strings.Contains(got, secret) {
			t.Errorf("the request contains %s: %s", secret, got)
		}
	}
}

func TestResponsesAreInert(t *testing.T) {
	b := loggedIn(t, newRegion(t, "eu", func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"Set-Cookie", "Content-Security-Policy", "Access-Control-Allow-Origin", "Refresh",
			"Link", "Location", "Www-Authenticate", "Clear-Site-Data", "Cache-Control", api.TokenHeader} {
			w.Header().Set(name, "hostile")
		}
		w.Header().Set("Content-Type", r.URL.Query().Get("type"))
		w.Header().Set(api.HeaderTotal, "7")
		w.WriteHeader(http.StatusEarlyHints)
		fmt.Fprint(w, "<script>alert(1)</script>")
	}))

	const opaque = "application/octet-stream"
	for sent, want := range map[string]string{"text/html": opaque, "text/javascript": opaque, "image/svg+xml": opaque,
		"": opaque, "text/plain,text/html": opaque, "application/json; charset=utf-8": "application/json"} {
		res, _ := b.do("GET", "/v1/jobs?region=eu&type="+url.QueryEscape(sent), "")
		h := res.Header
		sandboxed := h.Get("Content-Security-Policy") == sandboxPolicy && h.Get("X-Content-Type-Options") == "nosniff"
		filtered := !strings.Contains(fmt.Sprint(h), "hostile") && h.Get(api.HeaderTotal) == "7"
		if !sandboxed || !filtered || h.Get("Content-Type") != want {
			t.Errorf("type %q: got the headers %v", sent, h)
		}
	}
}

func TestRedirectsAreErrors(t *testing.T) {
	us := newRegion(t, "us", unreached(t))
	b := loggedIn(t, us, newRegion(t, "eu", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") != "" {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		http.Redirect(w, r, us.Base.String()+"/v1/jobs", http.StatusTemporaryRedirect)
	}))

	b.expect(502, "GET", "/v1/jobs?region=eu")
	b.expect(502, "DELETE", "/v1/job/web?region=eu")
	b.expect(304, "GET", "/v1/jobs?region=eu", "If-None-Match", "tag")
}

func TestStreamLastsUntilLogout(t *testing.T) {
	b := loggedIn(t, newRegion(t, "eu", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(flusher{w}, "first")
		<-r.Context().Done()
	}))

	res := b.open("GET", "/v1/event/stream?region=eu", "")
	if _, err := io.ReadFull(res.Body, make([]byte, len("first"))); err != nil {
		t.Fatal(err)
	}

	b.expect(200, "DELETE", "/v1/ui/session")
	if _, err := io.ReadAll(res.Body); err == nil {
		t.Error("an interrupted response looks complete")
	}
}

func TestWebSocket(t *testing.T) {
	b := loggedIn(t, newRegion(t, "eu", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "hostile")
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.CloseNow()

		_, data, _ := conn.Read(t.Context())
		_ = conn.Write(t.Context(), websocket.MessageText, fmt.Append(data, r.Header))
		_, _, _ = conn.Read(t.Context())
	}))
	dial := func(origin, session string) (*websocket.Conn, *http.Response, error) {
		return websocket.Dial(t.Context(), b.origin+"/v1/exec?region=eu", &websocket.DialOptions{
			Subprotocols: []string{socketProtocol, session}, HTTPHeader: http.Header{"Origin": {origin}}})
	}

	for origin, session := range map[string]string{b.origin: "wrong", "http://127.0.0.1:1": b.session} {
		if _, res, _ := dial(origin, session); res == nil || res.StatusCode != http.StatusForbidden {
			t.Errorf("origin %s: got %v, want status 403", origin, res)
		}
	}

	conn, res, err := dial(b.origin, b.session)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	if conn.Subprotocol() != socketProtocol || res.Header.Get("Set-Cookie") != "" {
		t.Errorf("got the headers %v", res.Header)
	}

	_ = conn.Write(t.Context(), websocket.MessageText, []byte("hello"))
	_, data, err := conn.Read(t.Context())
	got := string(data)
	if !strings.HasPrefix(got, "hello") || !strings.Contains(got, "token-eu") || strings.Contains(got, b.session) {
		t.Errorf("got %s, %v; want the message and the region's token, but not the session", got, err)
	}

	b.expect(200, "DELETE", "/v1/ui/session")
	if _, _, err := conn.Read(t.Context()); err == nil {
		t.Error("the WebSocket outlives the session")
	}
}

func TestCombinedListNamesMissingRegions(t *testing.T) {
	b := loggedIn(t,
		newRegion(t, "eu", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(api.HeaderTotal, "300")
			w.Header().Set(api.HeaderKnownLeader, "false")
			fmt.Fprintf(w, `[{"ID":%q}]`, r.URL.RawQuery)
		}),
		newRegion(t, "empty", respond("null")),
		newRegion(t, "stalled", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }),
		newRegion(t, "partial", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(flusher{w}, "[")
			<-r.Context().Done()
		}),
		newRegion(t, "invalid", respond(`[{"JobSummary":5}]`)),
		newRegion(t, "large", respond("[]"+strings.Repeat(" ", maxPartBytes))),
		newRegion(t, "long", respond("["+strings.Repeat("{},", maxPartItems)+"{}]")),
		newRegion(t, "denied", func(w http.ResponseWriter, _ *http.Request) { writeError(w, api.ErrForbidden) }),
		Region{Name: "unusable", Err: errors.New("no credentials")},
	)

	_, body := b.do("GET", "/v1/jobs?region=*&stale=true", "")
	var parts []struct {
		part
		Data []api.JobListItem
	}
	if err := json.Unmarshal([]byte(body), &parts); err != nil || len(parts) != 9 {
		t.Fatalf("got %s, %v", body, err)
	}

	eu := parts[0]
	if len(eu.Data) != 1 || eu.Data[0].ID != "region=eu&stale=true" || eu.Total != 300 || !eu.NoLeader {
		t.Errorf("got %+v", eu)
	}
	if empty := parts[1]; empty.Data == nil || empty.Error != nil {
		t.Errorf("got %+v, want an empty list", empty)
	}
	for i, want := range []string{"no response within 3s", "no response within 3s", "invalid", "too large", "too large",
		"not allowed", "no credentials"} {
		if p := parts[i+2]; p.Data != nil || p.Error == nil || !strings.Contains(p.Error.Message, want) {
			t.Errorf("region %s: got %v, want an error with %q", p.Region, p.Error, want)
		}
	}
}

// FuzzWithoutSession checks that no URL reaches a region without the session.
func FuzzWithoutSession(f *testing.F) {
	f.Add("/v1/jobs", "region=eu", "")
	f.Add("/region/eu/ui/../../../v1/jobs", "region=*", "websocket")

	p, err := Listen(testFiles(), []Region{{Name: "eu", Base: &url.URL{},
		Transport: roundTripper(func(*http.Request) (*http.Response, error) { return nil, errors.New("reached") })}})
	if err != nil {
		f.Fatal(err)
	}
	defer p.listener.Close()
	p.session.active = context.Background()

	f.Fuzz(func(t *testing.T, path, query, upgrade string) {
		r := httptest.NewRequest("GET", "http://"+p.listener.Addr().String(), nil)
		r.URL.Path, r.URL.RawQuery = path, query
		r.Header.Set("Upgrade", upgrade)

		w := httptest.NewRecorder()
		p.ServeHTTP(w, r)
		if strings.Contains(w.Body.String(), "is unavailable: reached") {
			t.Errorf("the request was forwarded: %s", w.Body)
		}
	})
}
