package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// TestJobStopOnUnreachableNode checks that the command does not report an allocation as stopped until its node has
// confirmed it.
func TestJobStopOnUnreachableNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var peer string
		h := newOpenStoryCluster(t, func(c *config.Config) { peer = fmt.Sprintf("127.0.0.1:%d", c.Ports.RPC) }).ready()
		second := newOpenStoryCluster(t, func(c *config.Config) {
			c.Name = "n2"
			c.Server.Enabled = false
			c.Server.BootstrapExpect = 0
			c.Client.Servers = []string{peer}
			c.Client.HostVolumes = map[string]state.HostVolume{"pg": {Path: t.TempDir()}}
		})
		h.must("job", "run", "--detach", h.file("db.hcl", `job "db" {
  group "g" {
    volume "data" {
      type   = "host"
      source = "pg"
    }
    task "t" {
      driver = "fake"
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
    }
  }
}`))
		h.waitAllocs("db", 1, state.ClientRunning)
		second.stop()
		h.waitAllocs("db", 1, state.ClientUnknown)
		stop := func(args ...string) string {
			t.Helper()
			out := h.must(append([]string{"job", "stop"}, args...)...)
			if strings.Contains(out, "stopped") ||
				!strings.Contains(out, "may still be running on unreachable node n2") {
				t.Errorf("job stop %s printed:\n%s", args, out)
			}
			return out
		}
		if out := stop("db"); !strings.Contains(out, "drover node lost n2") {
			t.Errorf("the output does not explain how to release the volume:\n%s", out)
		}
		h.must("node", "lost", "--yes", "n2")
		stop("db")
		h.wantOutput("job wait --for stopped db", 0, "1 allocation on unreachable nodes may still be running")
		h.must("node", "remove", "--yes", "n2")
		if out := stop("db"); strings.Contains(out, "drover node lost") {
			t.Errorf("the advice would affect a new node with the name of the removed one:\n%s", out)
		}
		if out := stop("--purge", "db"); !strings.Contains(out, "The job was deleted") {
			t.Errorf("the output does not report the deletion:\n%s", out)
		}
	})
}
