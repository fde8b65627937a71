package server

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestSupersededAtTheSameAddress(t *testing.T) {
	old := &state.Node{PeerAddr: "a:1", BootID: "x", Boot: 5}
	for _, c := range []struct {
		name        string
		boot        uint64
		again, want bool
	}{
		{"another machine has registered meanwhile", 4, true, true},
		{"a reboot with an older disk", 4, false, false},
		{"the cluster was restored", 6, true, false},
	} {
		n := &state.Node{PeerAddr: "a:1", BootID: "y", Boot: c.boot, Level: state.MaxLevel}
		if got := superseded(old, &api.RegisterRequest{Node: n, Again: c.again}); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
