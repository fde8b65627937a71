package main

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// TestJobRestartWaitsForReady checks that an allocation whose health check does not pass after a restart fails the
// command, and exhausts the disruption budget even if the batch is larger.
func TestJobRestartWaitsForReady(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ln := listen(t)
		h := newStoryCluster(t).ready().asDeveloper()
		h.must("job", "run", h.file("web.hcl", fmt.Sprintf(`job "web" {
  group "g" {
    count = 2
    update { min_healthy_time = "0s" }
    service {
      name = "web"
      port = "%d"
      check {
        type     = "tcp"
        interval = "1h"
        timeout  = "5s"
      }
    }
    task "t" {
      driver = "fake"
    }
  }
}`, ln.Addr().(*net.TCPAddr).Port)))
		h.must("job", "restart", "web")
		if out := h.must("job", "status", "web"); strings.Contains(out, "Last Failure") {
			t.Errorf("a requested restart is shown as a failure:\n%s", out)
		}

		ln.Close()
		h.wantOutput("job restart --batch-size 2 --timeout 15s web", 1, "has not passed yet",
			"waiting for the disruption budget")
		allocs, _, err := h.api.JobAllocations(t.Context(), "web", api.QueryOptions{})
		if err != nil || len(allocs) != 2 || allocs[0].Ready == allocs[1].Ready {
			t.Errorf("want one of two allocations ready: %+v, %v", allocs, err)
		}
	})
}
