package server

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestCanPing(t *testing.T) {
	target := &state.Node{Site: "house", NetKey: "key"}
	for _, c := range []struct {
		site, key, fault string
		want             bool
	}{
		{"cloud", "key", "", true},
		{"cloud", "key", state.AttrNoPods, false},
		{"cloud", "key", state.AttrUnencrypted, false},
		{"cloud", "", state.AttrUnencrypted, false},
		{"house", "", state.AttrUnencrypted, true},
	} {
		n := &state.Node{Number: 1, MTU: 1500, Site: c.site, NetKey: c.key, Attributes: map[string]string{c.fault: "x"}}
		if got := canPing(n, target); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
