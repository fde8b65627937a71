package checks

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestStrictChecks(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()

	mux := http.NewServeMux()
	mux.HandleFunc("app.test/ok", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/busy", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) })
	mux.Handle("/near", http.RedirectHandler("/ok", http.StatusFound))
	mux.Handle("/far", http.RedirectHandler(other.URL, http.StatusFound))
	mux.Handle("/loop", http.RedirectHandler("/loop", http.StatusFound))
	server := httptest.NewTLSServer(mux)
	defer server.Close()

	h := loopbackHost(t)
	h.Exec = func(context.Context, string, []string, io.Writer) (int, error) { return 1, nil }
	for _, c := range []struct{ kind, path, want string }{
		{state.CheckHTTP, "/near", "passing: 200"},
		{state.CheckHTTP, "/far", "passing: 302"},
		{state.CheckHTTP, "/busy", "critical: 429"},
		{state.CheckHTTP, "/loop", "critical: ADDR: stopped after 10 redirects"},
		{state.CheckScript, "", "critical: exit code 1"},
	} {
		g := state.TaskGroup{Tasks: []state.Task{{Probes: []state.Probe{{Kind: state.ProbeReadiness, Type: c.kind,
			Path: c.path, Protocol: "https", Header: map[string][]string{"Host": {"app.test"}}}}}}}
		check := Check{ServiceCheck: *g.Checks()[0].ServiceCheck, Addr: server.Listener.Addr().String(), Strict: true}
		if got := probeOnce(t, h, check); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %s: got %q, want %q", c.kind, c.path, got, c.want)
		}
	}
}
