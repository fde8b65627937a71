package state

import (
	"maps"
	"net/netip"
	"testing"
)

// TestFloatingIPHolder checks that a floating IP stays with its holder while the node is up, even without its agent,
// and fails over to the longest-running node. A returning node does not take it back.
func TestFloatingIPHolder(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.10")
	h := newTestStore(t).raise()
	join := func(id string) {
		n := podNode(id)
		n.Attributes = map[string]string{AttrShared: addr.String()}
		h.must(RegisterNode{Node: n})
	}
	now := int64(0)
	judge := func(id, status string) {
		now++
		h.must(SetNodeStatus{Term: testTerm, Time: now, Changes: []NodeStatusChange{{NodeID: id, Boot: 1,
			Status: status}}})
	}
	want := func(id string) {
		t.Helper()
		if got := h.snap().Holders(); !maps.Equal(got, map[string]netip.Addr{id: addr}) {
			t.Errorf("holders are %v, want %s", got, id)
		}
	}
	h.must(RegisterNode{Node: podNode("n0")}) // this node has no floating IP
	join("n2")
	want("n2")
	join("n1")
	join("n3")
	want("n2")
	judge("n2", NodeStatusDisconnected)
	want("n2")
	judge("n2", NodeStatusDown)
	want("n1")
	judge("n2", NodeStatusReady)
	want("n1")
	judge("n1", NodeStatusDown)
	want("n3")
	judge("n1", NodeStatusReady)
	judge("n3", NodeStatusDown)
	want("n2")
	now++
	h.must(YieldAddress{Term: testTerm, Time: now, NodeIDs: []string{"n2"}}) // unreachable, but not yet marked down
	want("n1")
	join("n2") // it registers again
	want("n1")
}

// TestHolderKeepsItsAddress checks that an older node that starts sharing a floating IP later does not take it over,
// even before the holder has confirmed the address. Otherwise both would briefly serve it.
func TestHolderKeepsItsAddress(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: podNode("old")})
	h.must(RegisterNode{Node: podNode("new")})
	for _, id := range []string{"new", "old", "new"} {
		n := podNode(id)
		n.Attributes = map[string]string{AttrShared: "192.0.2.10"}
		h.must(RegisterNode{Node: n})
		if got := h.snap().Holders(); len(got) != 1 || !got["new"].IsValid() {
			t.Errorf("after %s registered, holders are %v, want new", id, got)
		}
	}
}
