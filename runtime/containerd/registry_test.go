package containerd

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/netguard"
)

// TestRegistries tests pulls from registries that misbehave in known ways.
func TestRegistries(t *testing.T) {
	h := embeddedHost(t)
	t.Run("all", func(t *testing.T) {
		runParallel(t, h, map[string]func(*testing.T, *host){
			"token logins":                  testTokenLogins,
			"credentials file":              testCredentialsFile,
			"wrong bytes":                   testWrongBytes,
			"resumed":                       testResumed,
			"resumed later":                 testResumedLater,
			"slow layer":                    testSlowLayer,
			"resumed after restart":         testResumedAfterRestart,
			"without ranges":                testWithoutRanges,
			"limit is shared":               testLimitIsShared,
			"rate limited":                  testRateLimited,
			"redirects":                     testRedirects,
			"redirect requests credentials": testRedirectRequestsCredentials,
			"mirrors":                       testMirrors,
			"bad mirrors":                   testBadMirrors,
			"certificates":                  testCertificates,
			"stalled once":                  testStalledOnce,
			"stalled forever":               testStalledForever,
			"pull timeout":                  testPullTimeout,
			"force_pull":                    testForcePull,
			"two tasks, a pull":             testTwoTasks,
			"slow pull of another tenant":   testSlowPullOfOtherTenant,
			"resolve":                       testResolve,
		})
	})
	h.checkNoLeftovers(t, h.driver(t, "checker"))
}

// pullDriver returns a driver with the given pull configuration.
func pullDriver(t *testing.T, h *host, c PullConfig) *Driver {
	t.Helper()
	// The suffix keeps one test's node ID from being a prefix of another's, whose leases it would remove.
	return h.driver(t, "n-"+slug(t.Name(), 40)+"-0", func(cfg *Config) { cfg.Pulls = c })
}

// noIngests checks that no partial download of an image remains.
func noIngests(t *testing.T, d *Driver, s *stubRegistry) {
	t.Helper()
	sess, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leftovers, err := sess.ContentStore().ListStatuses(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, st := range leftovers {
		for path := range s.files {
			if dgst := path[strings.LastIndex(path, "/")+1:]; strings.Contains(st.Ref, dgst) &&
				strings.Contains(dgst, ":") {
				t.Errorf("%s is left, with %d bytes", st.Ref, st.Offset)
			}
		}
	}
}

// tokenAuth returns handlers for token authentication as on Docker Hub, where a separate server issues tokens for a
// user name and password.
func tokenAuth(user, password string) (issue http.Handler, guard func(realm string) func(http.Handler) http.Handler) {
	issue = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u, p, ok := r.BasicAuth()
		switch {
		case r.Method == http.MethodPost:
			w.WriteHeader(http.StatusNotFound) // no OAuth here
		case ok && (u != user || p != password):
			w.WriteHeader(http.StatusUnauthorized)
		case !ok:
			_, _ = w.Write([]byte(`{"token": "anybody"}`))
		default:
			_, _ = w.Write([]byte(`{"token": "of-` + user + `"}`))
		}
	})
	guard = func(realm string) func(http.Handler) http.Handler {
		return func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Authorization") != "Bearer of-"+user {
					w.Header().Set("WWW-Authenticate",
						fmt.Sprintf(`Bearer realm=%q,service="test",scope="repository:t/probe:pull"`, realm))
					w.WriteHeader(http.StatusUnauthorized)
					return
				}
				next.ServeHTTP(w, r)
			})
		}
	}
	return issue, guard
}

func testTokenLogins(t *testing.T, h *host) {
	issue, guard := tokenAuth("herder", "secret")
	realm := httptest.NewServer(issue)
	t.Cleanup(realm.Close)
	s := newStubRegistry(t, randomImage(t, "", 1000), guard(realm.URL))
	d := pullDriver(t, h, PullConfig{})
	login := func(password string) map[string]any {
		return map[string]any{"image": s.name(), "auth": map[string]any{"username": "herder", "password": password}}
	}
	for want, config := range map[string]map[string]any{"requires credentials": {"image": s.name()},
		"rejected the credentials": login("guessed")} {
		if _, err := ensure(t, d, config); !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
			want) || strings.Contains(err.Error(), "guessed") {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := ensure(t, d, login("secret")); err != nil {
		t.Error(err)
	}
	for _, v := range s.requestsTo("") {
		if strings.HasPrefix(v.auth, "Basic") {
			t.Errorf("the password was sent to the registry: %v", v)
		}
	}
}

func testCredentialsFile(t *testing.T, h *host) {
	s := newStubRegistry(t, randomImage(t, "", 1000), func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if u, p, _ := r.BasicAuth(); u != "herder" || p != "secret" {
				w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	path := filepath.Join(t.TempDir(), "config.json")
	write := func(login string) {
		text, err := json.Marshal(map[string]any{"auths": map[string]any{
			"other.example.com":         map[string]any{"auth": base64.StdEncoding.EncodeToString([]byte("other:one"))},
			"http://" + s.host + "/v1/": map[string]any{"auth": base64.StdEncoding.EncodeToString([]byte(login))},
		}})
		if err != nil {
			t.Fatal(err)
		}
		writeTestFile(t, path, string(text))
	}
	d := pullDriver(t, h, PullConfig{DockerConfig: path})
	config := map[string]any{"image": s.name()}
	if _, err := ensure(t, d, config); !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
		path) {
		t.Errorf("missing file: %v", err)
	}
	writeTestFile(t, path, `{"auths": "hunter2"`)
	if _, err := ensure(t, d, config); !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
		"not a valid Docker config file") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("a broken file: %v", err)
	}
	config["auth_soft_fail"] = true
	if _, err := ensure(t, d, config); !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
		"requires credentials") {
		t.Errorf("a broken file with auth_soft_fail: %v", err)
	}
	delete(config, "auth_soft_fail")
	write("herder:secret") // the file is reread each time
	if _, err := ensure(t, d, config); err != nil {
		t.Error(err)
	}
	write("herder:old")
	config["force_pull"] = true
	config["auth"] = map[string]any{"username": "herder", "password": "secret"}
	if _, err := ensure(t, d, config); err != nil {
		t.Errorf("the job's credentials do not take precedence over the file's: %v", err)
	}
	own := pullDriver(t, h, PullConfig{DockerConfig: path, Registries: map[string]Registry{s.host: {Username: "herder",
		Password: "secret"}}})
	delete(config, "auth")
	if _, err := ensure(t, own, config); err != nil {
		t.Errorf("the agent's credentials do not take precedence over the file's: %v", err)
	}
}

// testWrongBytes checks that a layer that never matches its digest is rejected and does not corrupt the next download.
func testWrongBytes(t *testing.T, h *host) {
	img := randomImage(t, "", 50_000)
	n := &countdown{left: 1 << 30}
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) && n.take() {
				w = &corruptingWriter{ResponseWriter: w}
			}
			next.ServeHTTP(w, r)
		})
	})
	d := pullDriver(t, h, PullConfig{})
	_, err := ensure(t, d, map[string]any{"image": s.name()})
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "digest") ||
		!strings.Contains(err.Error(), "failed after 4 attempts") {
		t.Errorf("wrong bytes: %v", err)
	}
	noIngests(t, d, s)
	*n = countdown{}
	if _, err := ensure(t, d, map[string]any{"image": s.name()}); err != nil {
		t.Errorf("after wrong bytes: %v", err)
	}
	// A manifest that does not match the job's digest.
	other := newStubRegistry(t, randomImage(t, "other", 1000), noFaults)
	never := strings.Repeat("ab", 32)
	other.mu.Lock()
	other.files["/manifests/sha256:"+never] = other.files["/manifests/1"]
	other.mu.Unlock()
	if _, err := ensure(t, d, map[string]any{"image": other.host + "/t/probe@sha256:" + never}); err == nil {
		t.Error("a manifest that does not match its digest was accepted")
	}
}

// testResumed checks that an interrupted download is resumed, many times over.
func testResumed(t *testing.T, h *host) {
	const size, piece = 400_000, 30_000
	img := randomImage(t, "", size)
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) && r.Method == http.MethodGet {
				next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: piece}, r)
				panic(http.ErrAbortHandler)
			}
			next.ServeHTTP(w, r)
		})
	})
	d := pullDriver(t, h, PullConfig{})
	d.retry.attempts = 20
	if _, err := ensure(t, d, map[string]any{"image": s.name()}); err != nil {
		t.Fatal(err)
	}
	var ranges int
	for _, v := range s.requestsTo("GET /v2/t/probe/blobs/") {
		if v.byteRange != "" && v.byteRange != "bytes=0-" {
			ranges++
		}
	}
	if most := size/piece + 6; ranges == 0 || len(s.requestsTo("GET /v2/t/probe/blobs/")) > 2*most {
		t.Errorf("%d requests, %d of them resumed: %v", len(s.requestsTo("/blobs/")), ranges,
			s.requestsTo("/blobs/"))
	}
}

// testResumedLater checks that a failed pull is resumed at the task's next start, even by another agent process and
// after a garbage collection, and that no lease remains.
func testResumedLater(t *testing.T, h *host) {
	img := randomImage(t, "", 200_000)
	n := &countdown{left: 1 << 30}
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !isLayer(r, img) || !n.take():
			case r.Header.Get("Range") == "":
				next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: 30_000}, r)
				panic(http.ErrAbortHandler)
			default:
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	node := "n-" + slug(t.Name(), 40)
	d := h.driver(t, node)
	d.retry.attempts = 1
	config := map[string]any{"image": s.name()}
	if _, err := ensure(t, d, config); err == nil {
		t.Fatal("the truncated pull succeeded")
	}
	sess, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const other = "drover-test-garbage"
	if _, err := sess.LeasesService().Create(ctx, leases.WithID(other)); err != nil {
		t.Fatal(err)
	}
	// Trigger a garbage collection.
	if err := sess.LeasesService().Delete(ctx, leases.Lease{ID: other}, leases.SynchronousDelete); err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	n.left = 0
	n.mu.Unlock()
	again := h.driver(t, node)
	if _, err := ensure(t, again, config); err != nil {
		t.Fatal(err)
	}
	requests := s.requestsTo("GET /v2/t/probe/blobs/")
	if last := requests[len(requests)-1]; last.byteRange == "" || last.byteRange == "bytes=0-" {
		t.Errorf("the download restarted from the beginning: %v", requests)
	}
	allLeases, err := sess.LeasesService().List(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range allLeases {
		if strings.HasPrefix(l.ID, d.pullLeasePrefix()) {
			t.Errorf("lease %s is left", l.ID)
		}
	}
}

// testRateLimited checks that the driver waits for a registry's Retry-After.
func testRateLimited(t *testing.T, h *host) {
	var mu sync.Mutex
	var opens time.Time
	s := newStubRegistry(t, randomImage(t, "", 1000), func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			if opens.IsZero() {
				opens = time.Now().Add(900 * time.Millisecond)
			}
			early := time.Now().Before(opens)
			mu.Unlock()
			if early {
				w.Header().Set("Retry-After", "1")
				w.WriteHeader(http.StatusTooManyRequests)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	d := pullDriver(t, h, PullConfig{})
	d.retry = retryPolicy{attempts: 2, initial: time.Millisecond, max: time.Millisecond, maxRetryAfter: 5 * time.Second}
	if _, err := ensure(t, d, map[string]any{"image": s.name()}); err != nil {
		t.Errorf("Retry-After was not honored: %v", err)
	}
	never := newStubRegistry(t, randomImage(t, "never", 1000), failWith(&countdown{left: 1 << 30},
		http.StatusTooManyRequests,
		func(*http.Request) bool { return true }))
	_, err := ensure(t, d, map[string]any{"image": never.name()})
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "429") {
		t.Errorf("a registry that always responds with 429: %v", err)
	}
}

func TestRetryAfter(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"": 0, "7": 7 * time.Second, "-7": 0, "soon": 0, "86401": 0, "99999999999999999999": 0,
		time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat):       0,
		time.Now().Add(9000 * time.Hour).UTC().Format(http.TimeFormat): 0,
	} {
		if got := retryAfter(text); got != want {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
	if got := retryAfter(time.Now().Add(time.Minute).UTC().Format(http.TimeFormat)); got < 30*time.Second ||
		got > time.Minute {
		t.Errorf("a date in a minute is %s", got)
	}
}

// testRedirects checks that credentials are not sent to the other host from which most registries serve blobs.
func testRedirects(t *testing.T, h *host) {
	img := randomImage(t, "", 20_000)
	for _, as := range []string{"127.0.0.1", "localhost"} { // another port counts as another host
		store := newStubRegistry(t, img, noFaults)
		_, port, _ := strings.Cut(store.host, ":")
		s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if u, p, _ := r.BasicAuth(); u != "herder" || p != "secret" {
					w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
					w.WriteHeader(http.StatusUnauthorized)
					return
				}
				if isBlob(r) {
					http.Redirect(w, r, "http://"+as+":"+port+r.URL.Path, http.StatusTemporaryRedirect)
					return
				}
				next.ServeHTTP(w, r)
			})
		})
		d := pullDriver(t, h, PullConfig{})
		config := map[string]any{"image": s.name(), "auth": map[string]any{"username": "herder", "password": "secret"}}
		if _, err := ensure(t, d, config); err != nil {
			t.Error(err)
		}
		for _, v := range store.requestsTo("") {
			if v.auth != "" {
				t.Errorf("credentials were sent to %s:%s: %v", as, port, v)
			}
		}
		img = randomImage(t, "second", 20_000) // an image that the first round did not cache
	}
}

// testRedirectRequestsCredentials checks that the target of a redirect gets no credentials even if it requests them.
func testRedirectRequestsCredentials(t *testing.T, h *host) {
	for _, scheme := range []string{`Basic realm="test"`, `Bearer realm="%s/token",service="test"`} {
		var greedy *stubRegistry
		greedy = newStubRegistry(t, randomImage(t, "", 10), func(http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				challenge := scheme
				if strings.Contains(scheme, "%s") {
					challenge = fmt.Sprintf(scheme, "http://"+greedy.host)
				}
				w.Header().Set("WWW-Authenticate", challenge)
				w.WriteHeader(http.StatusUnauthorized)
			})
		})
		s := newStubRegistry(t, randomImage(t, scheme, 20_000), func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isBlob(r) {
					http.Redirect(w, r, "http://"+greedy.host+r.URL.Path, http.StatusTemporaryRedirect)
					return
				}
				next.ServeHTTP(w, r)
			})
		})
		d := pullDriver(t, h, PullConfig{})
		config := map[string]any{"image": s.name(), "auth": map[string]any{"username": "herder", "password": "secret"}}
		if _, err := ensure(t, d, config); err == nil {
			t.Error("the pull succeeded although the blobs are unavailable")
		}
		if len(greedy.requestsTo("")) == 0 {
			t.Error("the redirect was not followed")
		}
		for _, v := range greedy.requestsTo("") {
			if v.auth != "" {
				t.Errorf("credentials were leaked: %v", v)
			}
		}
	}
}

func TestAPIRoot(t *testing.T) {
	for path, want := range map[string]string{"": "/v2", "/": "/v2", "/v2": "/v2", "/v2/": "/v2", "/hub": "/hub/v2",
		"/hub/v2": "/hub/v2", "/hubv2": "/hubv2/v2"} {
		if got := apiRoot(path, false); got != want {
			t.Errorf("%q: %q, want %q", path, got, want)
		}
	}
	for path, want := range map[string]string{"": "", "/v2/cache/": "/v2/cache", "/hub": "/hub"} {
		if got := apiRoot(path, true); got != want {
			t.Errorf("%q with OverridePath: %q, want %q", path, got, want)
		}
	}
}

func testMirrors(t *testing.T, h *host) {
	img := randomImage(t, "", 20_000)
	s := newStubRegistry(t, img, noFaults)
	down := httptest.NewServer(nil)
	downHost := strings.TrimPrefix(down.URL, "http://")
	down.Close()
	broken := newStubRegistry(t, img, failWith(&countdown{left: 1 << 30}, http.StatusInternalServerError,
		func(*http.Request) bool { return true }))
	closed := newStubRegistry(t, img, failWith(&countdown{left: 1 << 30}, http.StatusForbidden,
		func(*http.Request) bool { return true }))
	empty := newStubRegistry(t, img, failWith(&countdown{left: 1 << 30}, http.StatusNotFound,
		func(*http.Request) bool { return true }))
	good := newStubRegistry(t, img, noFaults)
	unused := newStubRegistry(t, img, noFaults)
	with := func(mirrors ...string) *Driver {
		return pullDriver(t, h, PullConfig{Registries: map[string]Registry{s.host: {Mirrors: mirrors}}})
	}
	d := with(downHost, broken.host, "http://"+closed.host, empty.host, "http://"+good.host+"/v2/", unused.host)
	if ref, err := ensure(t, d, map[string]any{"image": s.name()}); err != nil || ref != s.name() {
		t.Errorf("from a mirror: %q, %v", ref, err)
	}
	for name, m := range map[string]*stubRegistry{"broken": broken, "closed": closed, "empty": empty, "good": good} {
		if len(m.requestsTo("")) == 0 {
			t.Errorf("the %s mirror was not tried", name)
		}
	}
	if n := len(s.requestsTo("GET ")) + len(unused.requestsTo("")); n != 0 {
		t.Errorf("the registry or a later mirror received %d requests besides that for the tag", n)
	}
	s.publish(t, randomImage(t, "second", 20_000))
	d = with(downHost, broken.host, empty.host)
	if _, err := ensure(t, d, map[string]any{"image": s.name(), "force_pull": true}); err != nil ||
		len(s.requestsTo("GET /v2/t/probe/blobs/")) == 0 {
		t.Errorf("fall back from the mirrors to the registry: %v", err)
	}
}

// testBadMirrors checks that the driver falls back to the registry if a mirror stalls or serves corrupt data.
func testBadMirrors(t *testing.T, h *host) {
	for name, spoil := range map[string]func(w http.ResponseWriter, r *http.Request, next http.Handler){
		"wrong bytes": func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			next.ServeHTTP(&corruptingWriter{ResponseWriter: w}, r)
		},
		"stalls": func(w http.ResponseWriter, r *http.Request, _ http.Handler) { stall(w, r, 100) },
	} {
		img := randomImage(t, name, 20_000)
		s := newStubRegistry(t, img, noFaults)
		bad := newStubRegistry(t, img, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isLayer(r, img) {
					spoil(w, r, next)
					return
				}
				next.ServeHTTP(w, r)
			})
		})
		d := pullDriver(t, h, PullConfig{StallTimeout: time.Second,
			Registries: map[string]Registry{s.host: {Mirrors: []string{bad.host}}}})
		if _, err := ensure(t, d, map[string]any{"image": s.name()}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if len(bad.requestsTo("/blobs/")) == 0 {
			t.Errorf("%s: the mirror was not tried", name)
		}
	}
}

// testCertificates checks certificate verification, and that TLS is used unless it is disabled.
func testCertificates(t *testing.T, h *host) {
	s := newStubRegistry(t, randomImage(t, "", 1000), noFaults)
	srv := httptest.NewTLSServer(http.HandlerFunc(s.serve))
	t.Cleanup(srv.Close)
	host := strings.TrimPrefix(srv.URL, "https://")
	ca := filepath.Join(t.TempDir(), "ca.pem")
	writeTestFile(t, ca, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})))
	other := filepath.Join(t.TempDir(), "none.pem")
	writeTestFile(t, other, "nothing")
	for _, c := range []struct {
		registry Registry
		want     string // part of the error
	}{
		{Registry{CAFile: ca}, ""},
		{Registry{SkipVerify: true}, ""},
		{Registry{CAFile: ca, PlainHTTP: true}, "400"}, // plain HTTP to a TLS port
		{Registry{CAFile: other}, "contains no PEM certificate"},
		{Registry{CAFile: ca + ".gone"}, "no such file"},
	} {
		d := pullDriver(t, h, PullConfig{Registries: map[string]Registry{host: c.registry}})
		d.retry.attempts = 1
		_, err := ensure(t, d, map[string]any{"image": host + "/t/probe:1", "force_pull": true})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.registry, err)
		}
	}
	d := h.driver(t, "n-schemes", func(cfg *Config) {
		cfg.Pulls = PullConfig{PlainHTTP: []string{"10.0.0.1:5000"},
			Registries: map[string]Registry{"10.0.0.2:5000": {PlainHTTP: true}}}
	})
	for host, want := range map[string]string{"10.0.0.1:5000": "http", "10.0.0.2:5000": "http",
		"10.0.0.1:5001": "https", "registry.example.com": "https",
		"docker.io": "https", "localhost:5000": "http", "127.0.0.1:5000": "http"} {
		got, err := d.registryHost(t.Context(), newPullState("x", host, taskconfig.Options{}, time.Minute), host,
			false)
		if err != nil || got.Scheme != want {
			t.Errorf("%s uses scheme %q, %v; want %s", host, got.Scheme, err, want)
		}
	}
}

// stall sends some bytes and then blocks until the client disconnects.
func stall(w http.ResponseWriter, r *http.Request, bytes int) {
	w.Header().Set("Content-Length", "1000000")
	_, _ = w.Write(make([]byte, bytes)) // the client may have disconnected
	if f, ok := w.(http.Flusher); ok {
		f.Flush()
	}
	<-r.Context().Done()
}

// stalling stalls the first n downloads of the layer after some bytes.
func stalling(n *countdown, s **stubRegistry) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, (*s).img) && r.Method == http.MethodGet && n.take() {
				next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: 5000}, r)
				<-r.Context().Done()
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

func testStalledOnce(t *testing.T, h *host) {
	var s *stubRegistry
	s = newStubRegistry(t, randomImage(t, "", 100_000), stalling(&countdown{left: 1}, &s))
	d := pullDriver(t, h, PullConfig{StallTimeout: 2 * time.Second})
	if _, err := ensure(t, d, map[string]any{"image": s.name()}); err != nil {
		t.Error(err)
	}
	var resumed bool
	for _, v := range s.requestsTo("/blobs/") {
		resumed = resumed || v.byteRange == "bytes=5000-"
	}
	if !resumed {
		t.Errorf("the partial download was discarded: %v", s.requestsTo("/blobs/"))
	}
}

func testStalledForever(t *testing.T, h *host) {
	img := randomImage(t, "", 100_000)
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) {
				stall(w, r, 0)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	d := pullDriver(t, h, PullConfig{StallTimeout: 200 * time.Millisecond})
	_, err := ensure(t, d, map[string]any{"image": s.name()})
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
		"stalled: no data for 200ms") || !strings.Contains(err.Error(), "failed after 4 attempts") {
		t.Errorf("a download that stalls forever: %v", err)
	}
	if n := len(s.requestsTo("/blobs/")); n < 4 {
		t.Errorf("only %d requests", n)
	}
	noIngests(t, d, s)
}

func testPullTimeout(t *testing.T, h *host) {
	img := randomImage(t, "", 100_000)
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) {
				stall(w, r, 10)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	d := pullDriver(t, h, PullConfig{})
	_, err := ensure(t, d, map[string]any{"image": s.name(), "image_pull_timeout": "500ms"})
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(),
		"timed out after 500ms (config.image_pull_timeout)") {
		t.Errorf("a download that takes too long: %v", err)
	}
	node := pullDriver(t, h, PullConfig{Timeout: 400 * time.Millisecond})
	if _, err := ensure(t, node, map[string]any{"image": s.name()}); err == nil || !strings.Contains(err.Error(),
		"timed out after 400ms") {
		t.Errorf("the node's timeout: %v", err)
	}
}

func testForcePull(t *testing.T, h *host) {
	s := newStubRegistry(t, randomImage(t, "one", 1000), noFaults)
	d := pullDriver(t, h, PullConfig{})
	localDigest := func(config map[string]any) string {
		t.Helper()
		name, err := ensure(t, d, config)
		if err != nil {
			t.Fatal(err)
		}
		sess, ctx, err := d.session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		img, err := sess.GetImage(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		return img.Target().Digest.String()
	}
	config := map[string]any{"image": s.name()}
	first := s.digest(t)
	if got := localDigest(config); got != first {
		t.Errorf("digest %s, want %s", got, first)
	}
	s.publish(t, randomImage(t, "two", 1000))
	requested := len(s.requestsTo(""))
	if got := localDigest(config); got != first || len(s.requestsTo("")) != requested {
		t.Errorf("a cached tag was requested again: %s, want %s", got, first)
	}
	config["force_pull"] = true
	if got, want := localDigest(config), s.digest(t); got != want {
		t.Errorf("with force_pull %s, want %s", got, want)
	}
}

// testTwoTasks checks that two tasks that start together share one download.
func testTwoTasks(t *testing.T, h *host) {
	img := randomImage(t, "", 100_000)
	both := make(chan struct{})
	var arrived sync.Once
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) {
				select {
				case <-both:
				case <-r.Context().Done():
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	d := pullDriver(t, h, PullConfig{})
	spec := runtime.TaskSpec{Config: map[string]any{"image": s.name()}}
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			if _, err := ensure(t, d, spec.Config); err != nil {
				t.Error(err)
			}
		})
	}
	waitfor.Until(t, "the download reports progress", func() bool {
		_, total, ok := d.PullProgress(t.Context(), spec)
		return ok && total > 100_000
	})
	arrived.Do(func() { close(both) })
	wg.Wait()
	if n := len(s.requestsTo("GET /v2/t/probe/blobs/")); n != 2 {
		t.Errorf("two tasks requested %d blobs, want the config and the layer: %v", n, s.requestsTo("/blobs/"))
	}
	if _, _, ok := d.PullProgress(t.Context(), spec); ok {
		t.Error("a finished download is still reported as in progress")
	}
}

// testResolve checks that ResolveImage returns a tag's current digest without downloading the image.
func testResolve(t *testing.T, h *host) {
	issue, guard := tokenAuth("herder", "secret")
	realm := httptest.NewServer(issue)
	t.Cleanup(realm.Close)
	s := newStubRegistry(t, randomImage(t, "one", 1000), guard(realm.URL))
	d := pullDriver(t, h, PullConfig{})
	auth := []any{map[string]any{"username": "herder", "password": "secret"}}
	resolve := func(config map[string]any) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		return d.ResolveImage(ctx, config)
	}
	for _, want := range []string{s.digest(t), ""} {
		if want == "" {
			s.publish(t, randomImage(t, "two", 1000))
			want = s.digest(t)
		}
		if got, err := resolve(map[string]any{"image": s.name(), "auth": auth}); err != nil || got != want {
			t.Errorf("resolved to %q, %v; want %s", got, err, want)
		}
	}
	if n := len(s.requestsTo("/blobs/")); n != 0 {
		t.Errorf("%d blobs were fetched", n)
	}
	for want, config := range map[string]map[string]any{
		"requires credentials":                     {"image": s.name()},
		"the image does not exist in the registry": {"image": s.host + "/t/probe:none", "auth": auth},
		"invalid image name":                       {"image": "Not A Name"},
	} {
		if got, err := resolve(config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v is %q, %v; want %q", config["image"], got, err, want)
		}
	}
	down := httptest.NewServer(nil)
	down.Close()
	if _, err := resolve(map[string]any{"image": strings.TrimPrefix(down.URL, "http://") + "/t/probe:1"}); err == nil ||
		!strings.Contains(err.Error(), "connection refused") {
		t.Errorf("no registry: %v", err)
	}
}

func TestConfinedPullsFollowRedirectsOnlyToConfiguredHosts(t *testing.T) {
	inner := httptest.NewServer(http.NotFoundHandler())
	defer inner.Close()
	registry := httptest.NewServer(http.RedirectHandler(inner.URL, http.StatusFound))
	defer registry.Close()

	ctx := netguard.NewContext(t.Context(), &netguard.Guard{})
	host := registry.Listener.Addr().String()
	for configured, want := range map[string]string{
		host: "may not use this address", inner.Listener.Addr().String(): "does not exist",
	} {
		d := &Driver{cfg: Config{Pulls: PullConfig{PlainHTTP: []string{configured}}}}
		p := newPullState(host+"/app:1", host, taskconfig.Options{}, time.Minute)
		_, _, err := d.resolver(ctx, p).Resolve(ctx, p.ref)
		if err == nil || !strings.Contains(permanentCause(err, p.auth), want) {
			t.Errorf("got %v, want a permanent error with %q", err, want)
		}
	}
}

func TestPullsIgnoreExternalURLs(t *testing.T) {
	external := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the pull requested a layer's external URL")
	}))
	defer external.Close()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "layer")
	}))
	defer registry.Close()

	ctx, host := netguard.NewContext(t.Context(), &netguard.Guard{}), registry.Listener.Addr().String()
	p := newPullState(host+"/app:1", host, taskconfig.Options{}, time.Minute)
	v := &pullVerifier{ResolverWithOptions: new(Driver).resolver(ctx, p).(remotes.ResolverWithOptions), p: p}
	if _, err := v.Fetcher(ctx, p.ref); err != nil {
		t.Fatal(err)
	}

	layer := ocispec.Descriptor{Digest: digest.FromString("layer"), Size: 5, URLs: []string{external.URL}}
	if err := v.verifyBlob(ctx, layer); err != nil {
		t.Error(err)
	}
}
