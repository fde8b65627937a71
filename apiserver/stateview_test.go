package apiserver

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestServersAreCompared checks that every server reports its own state hashes, and that a blocking query returns a
// newer state.
func TestServersAreCompared(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RegisterNode{Node: testNode("n1")})
		own := func(at string, index uint64) *api.StateView {
			t.Helper()
			v, _, err := h.client(at).State(t.Context(), api.QueryOptions{Stale: true, Index: index})
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		a, b := own("s1", 0), own("s2", 0)
		if a.NodeID == b.NodeID {
			t.Errorf("both responses are from %s; each server must respond itself", a.NodeID)
		}
		if a.Index != b.Index || cmp.Diff(a.Tables, b.Tables) != "" || a.Rows("nodes") != 1 {
			t.Errorf("servers at one index: got %+v and %+v, want one node and the same hashes", a, b)
		}
		h.must(state.RegisterNode{Node: testNode("n2")})
		if c := own("s1", a.Index); c.Rows("nodes") != 2 || cmp.Diff(a.Tables, c.Tables) == "" {
			t.Errorf("after adding a node: got %+v, want two nodes and different hashes from %+v", c, a)
		}
	})
}
