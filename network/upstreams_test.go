package network

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// A pod reaches a service at its own localhost, whoever serves, and is refused at once while nobody does. What else
// listens there answers itself.
func TestUpstreams(t *testing.T) {
	n := open(t, testConfig(t))
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	b := serve(t, n, Pod{AllocID: "b", Slot: 2})
	client := serve(t, n, Pod{AllocID: "client", Slot: 9,
		Upstreams: []Upstream{{Port: 5432, Service: state.ServiceKey{Name: "web"}}}})
	ask := func(at, want string) {
		t.Helper()
		within(t, n.Netns(client.AllocID), func() error {
			got, err := call(at)
			if want == "" && !errors.Is(err, unix.ECONNREFUSED) || want != "" && (err != nil || got != want) {
				t.Errorf("at %s: %q, %v, want %q", at, got, err, want)
			}
			return nil
		})
	}
	ask("127.0.0.1:5432", "")
	lead(t, n, []*server{a})
	ask("127.0.0.1:5432", "a 10.64.6.9")
	ask("127.0.0.2:5432", "a 10.64.6.9")
	ask("127.0.0.1:80", "client 127.0.0.1")
	lead(t, n, []*server{b})
	ask("127.0.0.1:5432", "b 10.64.6.9")
	lead(t, n, []*server{client}) // itself
	ask("127.0.0.1:5432", "client 10.64.6.0")
	lead(t, n, nil)
	ask("127.0.0.1:5432", "")
}
