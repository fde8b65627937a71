package state

import (
	"maps"
	"net/netip"
	"testing"
)

// A shared address stays with its holder while that lives, also without its agent, and goes to who has lived longest
// when it dies. Who returns takes nothing back.
func TestSharedHolder(t *testing.T) {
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
	h.must(RegisterNode{Node: podNode("n0")}) // it shares no address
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
	h.must(YieldAddress{Term: testTerm, Time: now, NodeIDs: []string{"n2"}}) // it is silent, and not judged yet
	want("n1")
	join("n2") // it registers again
	want("n1")
}

// Nodes begin to share an address when their pod network is up, in any order. An older one that comes later leaves it
// where it is, even before the holder has said that it answers there: else both would answer for a moment.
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
