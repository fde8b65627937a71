package netleader

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestUntrustedNamespacesReachNodes(t *testing.T) {
	r := newRoutingFixture(t)
	r.store, r.server, r.node = state.NewStore(), New(), &state.NetTable{}
	r.apply(state.Lead{NodeID: "s1"})
	r.apply(state.RaiseLevel{Term: 1, Level: feature.ShortNames - 1})

	after := func(cmd state.Command, want ...string) {
		t.Helper()
		r.apply(cmd)
		if got := r.node.Isolation.Untrusted; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	r.apply(state.PutNamespace{Namespace: &state.Namespace{Name: "shop", Capabilities: state.RestrictedCapabilities()}})
	after(state.RaiseLevel{Term: 1, Level: feature.ShortNames}, "default", "shop")
	after(state.PutNamespace{Namespace: &state.Namespace{Name: "shop", ShortNames: new(true)}}, "default")
}
