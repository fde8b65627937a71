package agent

import (
	"fmt"
	"slices"
	"testing"
)

// TestSortForNode checks that nodes are spread over the live servers, that a node keeps its server while that server is
// alive, and that dead servers come last.
func TestSortForNode(t *testing.T) {
	live := map[string]bool{"a:1": true, "b:1": true, "c:1": true}
	first := map[string]int{}
	for i := range 3000 {
		node := fmt.Sprint("node ", i)
		addrs := []string{"a:1", "gone:1", "b:1", "c:1", "lost:1"}
		other := []string{"c:1", "b:1", "gone:1", "a:1", "lost:1"}
		sortForNode(addrs, node, live)
		sortForNode(other, node, live)
		if !slices.Equal(addrs, other) || addrs[3] != "gone:1" || addrs[4] != "lost:1" {
			t.Fatalf("%s: got orders %v and %v", node, addrs, other)
		}
		first[addrs[0]]++
		less := []string{"a:1", "b:1", "c:1"}
		sortForNode(less, node, map[string]bool{addrs[0]: true, addrs[1]: true})
		if less[0] != addrs[0] {
			t.Fatalf("%s prefers %s, but %s after another server failed", node, addrs[0], less[0])
		}
	}
	for addr, n := range first {
		if n < 900 || n > 1100 {
			t.Errorf("%d of 3000 nodes prefer %s", n, addr)
		}
	}
}
