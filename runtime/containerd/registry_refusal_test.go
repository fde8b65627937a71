package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// refuse answers with an error body, and with a header if its name and value are given.
func refuse(status int, message string, header ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if len(header) > 0 {
			w.Header().Set(header[0], header[1])
		}
		w.WriteHeader(status)
		reason := map[string]any{"code": "DENIED", "message": message}
		_ = json.NewEncoder(w).Encode(map[string]any{"errors": []any{reason}})
	})
}

func serve(t *testing.T, h http.Handler) (host string) {
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

func TestQueryShowsTheReasonOfARefusal(t *testing.T) {
	for status, want := range map[int]error{
		http.StatusUnauthorized: taskconfig.ErrRefused, http.StatusForbidden: taskconfig.ErrRefused,
		http.StatusNotFound: taskconfig.ErrUnknownImage, http.StatusPreconditionFailed: taskconfig.ErrBlocked,
		http.StatusTooManyRequests: taskconfig.ErrRateLimited, http.StatusPaymentRequired: nil,
	} {
		host := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("WWW-Authenticate", `Basic realm="r"`)
			if _, password, ok := r.BasicAuth(); ok {
				refuse(status, "token "+password+"\x1b\n has\u202e expired "+strings.Repeat("x", 5000)).ServeHTTP(w, r)
			} else {
				refuse(http.StatusUnauthorized, "log in").ServeHTTP(w, r)
			}
		}))

		c := PullConfig{Registries: map[string]Registry{host: {Username: "node", Password: "hunter2"}}}
		_, err := c.ResolveImage(t.Context(), map[string]any{"image": host + "/app:1"})
		text := fmt.Sprint(err)
		typed := want == nil || errors.Is(err, want)
		if !typed || !strings.Contains(text, "token *** has expired") || len(text) > 600 {
			t.Errorf("%d: got %.700q, want %v with the reason", status, text, want)
		}
	}
}

func TestUntrustedCertificate(t *testing.T) {
	srv := httptest.NewUnstartedServer(http.NotFoundHandler())
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)
	srv.StartTLS()
	defer srv.Close()

	host := serve(t, http.RedirectHandler(srv.URL, http.StatusFound)) // loopback is plain HTTP by default
	_, err := PullConfig{}.ResolveImage(t.Context(), map[string]any{"image": host + "/app:1"})
	if !errors.Is(err, taskconfig.ErrUntrusted) {
		t.Errorf("got %v", err)
	}
}

func TestRateLimitWaits(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var l rateLimits
		key := limitKey{host: "a"}
		for i, step := range []struct{ asked, want, later time.Duration }{
			{0, 2 * time.Minute, 0}, {0, 4 * time.Minute, 0}, {0, maxGuessedLimit, time.Hour}, {0, 2 * time.Minute, 0},
			{time.Second, time.Second, 0}, {6 * time.Hour, maxLimit, 0},
		} {
			l.record(key, &refusal{retryAfter: step.asked}, 2*time.Minute)
			_, got := l.check(key)
			_, other := l.check(limitKey{host: "a", auth: [32]byte{1}})
			if got != step.want || other != 0 {
				t.Errorf("step %d: waits for %s, and %s with a login; want %s", i, got, other, step.want)
			}
			_ = pause.For(t.Context(), got+step.later)
		}
	})
}

// publicWithTokens returns a registry that requires a token from issue, but accepts any.
func publicWithTokens(t *testing.T, issue http.Handler) *stubRegistry {
	realm := "http://" + serve(t, issue)
	return newStubRegistry(t, randomImage(t, "", 10), func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == "" {
				refuse(http.StatusUnauthorized, "", "WWW-Authenticate", `Bearer realm="`+realm+`"`).ServeHTTP(w, r)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
}

func TestLockedOutLoginLeavesAnonymousAccess(t *testing.T) {
	s := publicWithTokens(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if password := r.PostFormValue("password"); password != "" {
			refuse(http.StatusTooManyRequests, "wrong: "+password, "Retry-After", "900").ServeHTTP(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"token": "anybody"}`)
	}))

	d := PullConfig{}.withoutDaemon()
	config := map[string]any{"image": s.name(), "auth": []any{map[string]any{"username": "ci", "password": "old"}}}
	_, err := d.ResolveImage(t.Context(), config)
	p := &pullState{auth: taskconfig.AuthOf(config)}
	limited := errors.Is(err, taskconfig.ErrRateLimited) && p.isLoginLimited(err)
	if !limited || !strings.Contains(err.Error(), "wrong: ***") {
		t.Errorf("with the login: %v", err)
	}
	if _, err := d.ResolveImage(t.Context(), map[string]any{"image": s.name()}); err != nil {
		t.Errorf("without it: %v", err)
	}
}

func TestFailingHelperBlocksOnlyPrivateImages(t *testing.T) {
	issue, guard := tokenAuth("ci", "secret")
	public := publicWithTokens(t, issue)
	private := newStubRegistry(t, randomImage(t, "", 10), guard("http://"+serve(t, issue)))

	c := PullConfig{Helper: "that-is-not-installed"}
	if _, err := c.ResolveImage(t.Context(), map[string]any{"image": public.name()}); err != nil {
		t.Errorf("public: %v", err)
	}
	_, err := c.ResolveImage(t.Context(), map[string]any{"image": private.name()})
	if !strings.Contains(fmt.Sprint(err), "docker-credential-that-is-not-installed") {
		t.Errorf("private: %v", err)
	}
}

func TestTagComesFromMirrorOnlyWithoutRegistry(t *testing.T) {
	mirror := newStubRegistry(t, randomImage(t, "stale", 10), noFaults)
	current := newStubRegistry(t, randomImage(t, "current", 10), noFaults)
	silent := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }))
	silentRegistries.Store(ownedName(silent, ""), true)
	defer silentRegistries.Delete(ownedName(silent, ""))

	for host, want := range map[string]string{
		current.host: current.digest(t), silent: mirror.digest(t),
		serve(t, refuse(http.StatusForbidden, "by the proxy")): mirror.digest(t),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), originGrace)
		c := PullConfig{Registries: map[string]Registry{host: {Mirrors: []string{mirror.host}}}}
		got, registryError, err := c.ResolveTag(ctx, map[string]any{"image": host + "/t/probe:1"})
		if got != want || (registryError == "") != (host == current.host) {
			t.Errorf("got %s, %q, %v; want %s", got, registryError, err, want)
		}
		cancel()
	}
}
