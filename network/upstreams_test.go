package network

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// A pod reaches the current endpoints of an upstream through localhost, and is rejected immediately if there are none.
// Other localhost ports are not affected.
func TestUpstreams(t *testing.T) {
	n := open(t, testConfig(t))
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	b := serve(t, n, Pod{AllocID: "b", Slot: 2})
	client := serve(t, n, Pod{AllocID: "client", Slot: 9,
		Upstreams: []Upstream{{Port: 5432, Service: state.ServiceKey{Name: "web"}}}})
	expect := func(at, want string) {
		t.Helper()
		inNetns(t, n.Netns(client.AllocID), func() error {
			got, err := fetch(at)
			if want == "" && !errors.Is(err, unix.ECONNREFUSED) || want != "" && (err != nil || got != want) {
				t.Errorf("at %s: %q, %v, want %q", at, got, err, want)
			}
			return nil
		})
	}
	expect("127.0.0.1:5432", "")
	setEndpoints(t, n, []*server{a})
	expect("127.0.0.1:5432", "a 10.64.6.9")
	expect("127.0.0.2:5432", "a 10.64.6.9")
	expect("127.0.0.1:80", "client 127.0.0.1")
	setEndpoints(t, n, []*server{b})
	expect("127.0.0.1:5432", "b 10.64.6.9")
	setEndpoints(t, n, []*server{client}) // the pod itself
	expect("127.0.0.1:5432", "client 10.64.6.0")
	setEndpoints(t, n, nil)
	expect("127.0.0.1:5432", "")
}
