package main

import (
	"strings"
	"testing"
)

func TestDrainFailsWhileTheNodeIsNeeded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		fails := func(line string, want ...string) {
			t.Helper()
			x := h.run(strings.Fields(line)...)
			if x.code != 1 || strings.Contains(x.all(), "is empty") || strings.Contains(x.all(), "node remove") {
				t.Errorf("%s: exit %d\n%s", line, x.code, x.all())
			}
			for _, text := range want {
				if !strings.Contains(x.err, text) {
					t.Errorf("%s does not name %s:\n%s", line, text, x.all())
				}
			}
		}

		h.must("volume", "create", "orders", "--capacity", "32MiB")
		fails("node drain --dry-run n1", `Volume "orders"`)

		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 1, `stdout = "x"`)))
		fails("node drain --deadline 5s n1", "has left 1 service down", `Job "web"`, `Volume "orders"`)
		fails("node drain --monitor n1", `Job "web"`, `Volume "orders"`)

		// Neither a stopped service nor a deleted volume needs the node.
		h.must("job", "stop", "web")
		h.must("volume", "delete", "--yes", "orders")
		if out := h.must("node", "drain", "n1"); !strings.Contains(out, "is empty") {
			t.Errorf("the drain printed:\n%s", out)
		}
	})
}
