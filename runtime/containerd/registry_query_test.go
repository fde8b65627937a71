package containerd

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

func TestQueriesWithoutDaemon(t *testing.T) {
	issue, guard := tokenAuth("ci", "secret")
	realm := httptest.NewServer(issue)
	defer realm.Close()
	bearer := newStubRegistry(t, randomImage(t, "one", 10), guard(realm.URL))
	basic := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="r"`)
			w.WriteHeader(http.StatusUnauthorized)
		} else if r.URL.Path != "/v2/" {
			http.NotFound(w, r)
		}
	}))
	defer basic.Close()

	var c PullConfig
	for _, host := range []string{bearer.host, basic.Listener.Addr().String()} {
		for password, want := range map[string]error{"secret": nil, "wrong": taskconfig.ErrRefused} {
			if err := c.TryLogin(t.Context(), host, "ci", password); !errors.Is(err, want) {
				t.Errorf("log in with %s: got %v, want %v", password, err, want)
			}
		}

		for password, want := range map[string]error{
			"secret": taskconfig.ErrUnknownImage, "wrong": taskconfig.ErrRefused, "": taskconfig.ErrRefused,
		} {
			config := map[string]any{"image": host + "/t/probe:none"}
			if password != "" {
				config["auth"] = []any{map[string]any{"username": "ci", "password": password}}
			}
			if _, err := c.ResolveImage(t.Context(), config); !errors.Is(err, want) {
				t.Errorf("resolve with %q: got %v, want %v", password, err, want)
			}
		}
	}

	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	if err := c.TryLogin(t.Context(), other.Listener.Addr().String(), "ci", "secret"); err == nil {
		t.Error("a server that is no registry accepted the login")
	}
}
