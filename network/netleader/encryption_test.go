package netleader

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/network/portcheck"
	"github.com/drover-io/drover/state"
)

func TestNextEncryption(t *testing.T) {
	pods := func(id string, number int, encrypts bool) st.Change {
		return func(c *st.Cluster) {
			n := c.Node(id)
			n.Number, n.MTU = number, 1500
			if encrypts {
				n.NetKey = strings.Repeat("A", 43) + "="
			}
		}
	}
	all, some := st.All(pods("a", 1, true), pods("b", 2, true)), st.All(pods("a", 1, true), pods("b", 2, false))
	open := func(id string) st.Change {
		return func(c *st.Cluster) { c.Node(id).Attributes = map[string]string{portcheck.AttrOpen: "true"} }
	}
	routed := func(c *st.Cluster) { c.Node("b").Attributes = map[string]string{state.AttrRouted: "true"} }
	interim := state.SetNetworkDefault{Encryption: state.EncryptionPreferred, Automatic: true}
	other := state.SetNetworkDefault{MTU: new(1300)}

	for name, c := range map[string]struct {
		cluster st.Change
		last    state.SetNetworkDefault
		want    string
	}{
		"the upgrade is not final": {st.All(all, func(c *st.Cluster) { c.Level = 7 }), other, ""},
		"the upgrade is final":     {st.All(some, open("a"), open("b")), other, state.EncryptionPreferred},
		"no node has checked":      {some, other, ""},
		"one node has checked":     {st.All(some, open("b")), other, ""},
		"no path would change":     {all, other, state.EncryptionPreferred},
		"a node is alone":          {pods("a", 1, false), other, state.EncryptionPreferred},
		"a node has no tunnels":    {st.All(some, routed), other, state.EncryptionPreferred},
		"a node does not encrypt":  {some, interim, ""},
		"that node is down":        {st.All(some, st.Down("b")), interim, ""},
		"that node was removed":    {st.All(some, st.Removed("b")), interim, state.EncryptionRequired},
		"all nodes encrypt":        {all, interim, state.EncryptionRequired},
		"an operator chose off":    {all, state.SetNetworkDefault{Encryption: state.EncryptionOff}, ""},
		"or preferred":             {all, state.SetNetworkDefault{Encryption: state.EncryptionPreferred}, ""},
	} {
		if got := nextEncryption(st.New(t, c.cluster).After(c.last)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
