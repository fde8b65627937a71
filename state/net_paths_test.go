package state

import "testing"

func TestImpairmentOfANodeWhosePodNetworkHasFailed(t *testing.T) {
	n := Node{Number: 1, MTU: 1500, Attributes: map[string]string{AttrNoPods: "no WireGuard"}}
	for status, want := range map[string]Impairment{
		NodeStatusReady: ImpairedDown, NodeStatusDisconnected: ImpairedDisconnected, NodeStatusDown: ImpairedDown,
	} {
		n.Status = status
		if got := n.Impairment(); got != want {
			t.Errorf("a %s node has the impairment %q, want %q", status, got, want)
		}
	}
}
