package agenttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestMaxRunDurationIsNotRescheduled checks that an allocation that exceeds its maximum run duration has failed and is
// not replaced.
func TestMaxRunDurationIsNotRescheduled(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		via, job := c.Nodes[0], Job("stuck", 1)
		job.Type = state.JobTypeBatch
		job.TaskGroups[0].MaxRunDuration = time.Minute
		job.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{Attempts: 1, Interval: 24 * time.Hour,
			Delay: 5 * time.Second, DelayFunction: state.DelayConstant}
		if err := c.Run(via, job); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "stuck", 1, 20*time.Second)
		checkFailed := func() error {
			allocs, err := c.Allocs(via, "stuck")
			if err != nil || len(allocs) != 1 {
				return fmt.Errorf("%d allocations, want 1 (%v)", len(allocs), err)
			}
			if a := allocs[0]; a.ClientStatus != state.ClientFailed ||
				!strings.HasPrefix(a.ClientDescription, state.ExceededRunDuration) {
				return fmt.Errorf("%s is %s: %s", a.Name, a.ClientStatus, a.ClientDescription)
			}
			return nil
		}
		c.Eventually(2*time.Minute, checkFailed)
		c.Always(time.Minute, checkFailed)
	})
}
