package node

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestSameFingerprint(t *testing.T) {
	base := func() *state.Node {
		return &state.Node{
			ID: "a", Attributes: map[string]string{"kernel.name": "linux", "unique.storage.bytesfree": "1"},
			Resources: state.NodeResources{CPU: 1000, MemoryMB: 1000, DiskMB: 1000},
			Drivers:   map[string]state.DriverInfo{"fake": {Detected: true, Healthy: true}},
		}
	}
	for _, tc := range []struct {
		name   string
		change func(n *state.Node)
		same   bool
	}{
		{"nothing", func(*state.Node) {}, true},
		{"free bytes", func(n *state.Node) { n.Attributes["unique.storage.bytesfree"] = "2" }, true},
		{"many free bytes", func(n *state.Node) { n.Attributes[attrFreeBytes] = "2000000000" }, false},
		{"a little less disk", func(n *state.Node) { n.Resources.DiskMB = 950 }, true},
		{"a little more disk", func(n *state.Node) { n.Resources.DiskMB = 1050 }, true},
		{"much less disk", func(n *state.Node) { n.Resources.DiskMB = 800 }, false},
		{"memory", func(n *state.Node) { n.Resources.MemoryMB = 999 }, false},
		{"attribute", func(n *state.Node) { n.Attributes["kernel.name"] = "plan9" }, false},
		{"driver", func(n *state.Node) { n.Drivers["fake"] = state.DriverInfo{Detected: true} }, false},
	} {
		a, b := base(), base()
		tc.change(b)
		if got := sameFingerprint(a, b); got != tc.same {
			t.Errorf("%s: same machine: %v, want %v", tc.name, got, tc.same)
		}
		if sameFingerprint(b, a) != tc.same || a.Attributes["unique.storage.bytesfree"] != "1" {
			t.Errorf("%s: the comparison is not symmetric or modified its arguments", tc.name)
		}
	}
}

func TestCompatibilityAttributes(t *testing.T) {
	for _, mtu := range []int{0, 1500} {
		n := &state.Node{Name: "n1", Datacenter: "dc1", MTU: mtu, Attributes: map[string]string{}}
		describeCompatibility(n)
		_, bridge := n.Attributes["plugins.cni.version.bridge"]
		if a := n.Attributes; bridge != (mtu > 0) || a["consul.version"] != "1.20.0" ||
			a["consul.datacenter"] != "dc1" {
			t.Errorf("with an MTU of %d: %v", mtu, a)
		}
	}
}
