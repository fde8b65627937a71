package agenttest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// TestLastingVersionMix checks the warning about a dedicated server and a worker that run different versions.
func TestLastingVersionMix(t *testing.T) {
	tier.Slow(t, "simulates an hour")
	dedicated := func(i int, c *config.Config) { c.Client.Enabled = i > 0 }
	inBubble(t, Options{Servers: 1, Clients: 1, Config: dedicated, Idle: true}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		warningAfter := func(d time.Duration) string {
			time.Sleep(d)
			o, err := server.API.Overview(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			i := slices.IndexFunc(o.Warnings, func(p state.Problem) bool { return p.Kind == state.ProblemUpgrade })
			if i < 0 {
				return ""
			}
			return o.Warnings[i].Why
		}

		server.Version, worker.Version = "2.0.0", "1.0.0"
		server.Start()
		worker.Start()
		if got := warningAfter(upgrade.MixGrace - time.Minute); got != "" {
			t.Errorf("early warning: %s", got)
		}

		want := "1.0.0 on " + worker.Name + "; 2.0.0 on " + server.Name
		if got := warningAfter(3 * time.Minute); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}

		worker.Version = server.Version
		worker.Stop()
		worker.Start()
		if got := warningAfter(10 * time.Second); got != "" {
			t.Errorf("warning after the upgrade: %s", got)
		}
	})
}
