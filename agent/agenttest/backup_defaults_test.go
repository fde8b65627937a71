package agenttest

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// TestFirstDayWithDefaults checks that a cluster without configuration keeps private hourly snapshots, and alerts of
// a volume without a backup until a user accepts that.
func TestFirstDayWithDefaults(t *testing.T) {
	tier.Slow(t, "simulates hours")
	inBubble(t, Options{Servers: 1, Alerts: true}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.Eventually(time.Minute, func() error { // until the feature level has risen
			_, err := n.API.CreateVolume(t.Context(), api.VolumeCreateRequest{Name: "data", NodeID: n.ID()},
				api.WriteOptions{})
			return err
		})
		problems := func(want int) func() error {
			return func() error {
				o, err := n.API.Overview(t.Context())
				if err == nil && len(o.Problems) != want {
					return fmt.Errorf("health shows %+v, want %d problems", o.Problems, want)
				}
				return err
			}
		}

		// Simulating a running agent for a whole day would take a minute.
		time.Sleep(time.Minute)
		n.Crash()
		time.Sleep(22 * time.Hour)
		n.Restart()
		time.Sleep(2*time.Hour - 2*time.Minute)
		c.Eventually(0, problems(0))
		time.Sleep(5 * time.Minute)
		c.Eventually(0, problems(1))
		if got := c.Alerts.Messages(); len(got) != 1 || got[0].Status != "firing" {
			t.Errorf("the webhook has received %+v", got)
		}

		if status, err := n.API.DisableBackups(t.Context()); err != nil || !status.Declined {
			t.Fatalf("got %+v, %v", status, err)
		}
		c.crashAndRestartServers()
		c.Eventually(time.Minute, problems(0))

		v := c.snapshots(n)
		if v.Interval != time.Hour || v.Retain != 24 || len(v.Files) == 0 {
			t.Fatalf("the snapshots are %+v", v)
		}
		if age := time.Since(time.Unix(0, v.Files[0].Confirmed)); age > time.Hour+time.Minute {
			t.Errorf("the newest snapshot was last confirmed %s ago", age)
		}
		for _, path := range []string{v.Directory, v.Files[0].Path} {
			if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s: %v, %v; want it private", path, info, err)
			}
		}
	})
}
