package agenttest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestApplyIsAtomicAcrossLeaderCrash kills the leader at different points of an apply that registers four jobs and
// stops one. The apply must take effect completely or not at all, and must not be lost once it is acknowledged.
func TestApplyIsAtomicAcrossLeaderCrash(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		acked, lost := 0, 0
		for round := range 12 {
			before := c.readStack(via, "shop")
			req := api.ApplyRequest{Stack: "shop", StackModifyIndex: before.ModifyIndex}
			old := map[string]api.JobListItem{}
			for _, j := range before.Jobs {
				old[j.ID] = j
			}
			wanted := map[string]bool{}
			for i := range 4 {
				j := Job(fmt.Sprintf("job-%d", (round+i)%5), 0) // each round adds one job and drops one
				j.Meta = map[string]string{"round": strconv.Itoa(round)}
				wanted[j.ID] = true
				req.Jobs = append(req.Jobs, api.ApplyJob{Job: j, JobModifyIndex: old[j.ID].JobModifyIndex})
			}
			for _, j := range before.Jobs {
				if !j.Stop && !wanted[j.ID] {
					at := state.JobAt{Namespace: "default", ID: j.ID, JobModifyIndex: j.JobModifyIndex}
					req.Stops = append(req.Stops, at)
				}
			}
			leader := c.Leader()
			var err error
			var wg sync.WaitGroup
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				_, err = via.API.ApplyJobs(ctx, &req, api.WriteOptions{})
			})
			time.Sleep(time.Duration(round) * 300 * time.Microsecond)
			leader.Crash()
			wg.Wait()

			after := c.readStack(via, "shop")
			rounds := map[string]int{}
			for _, j := range after.Jobs {
				if !j.Stop {
					rounds[j.Meta["round"]]++
				}
			}
			switch done := rounds[strconv.Itoa(round)]; {
			case len(rounds) > 1 || done != 0 && done != 4:
				t.Fatalf("round %d: the apply took effect partially; jobs by round: %v", round, rounds)
			case err == nil && done == 0:
				t.Fatalf("round %d: the acknowledged apply was lost", round)
			case err == nil:
				acked++
			default:
				lost++
			}
			leader.Restart()
			c.WaitReady(time.Minute)
		}
		t.Logf("%d applies were acknowledged, %d were not", acked, lost)
	})
}

// readStack waits for a leader and returns the named stack, or an empty stack if it does not exist.
func (c *Cluster) readStack(via *Node, name string) *api.StackView {
	c.t.Helper()
	out := &api.StackView{}
	c.Eventually(time.Minute, func() error {
		k, _, err := via.API.Stack(c.t.Context(), name, api.QueryOptions{Consistent: true})
		if err == nil {
			out = k
		} else if errors.Is(err, api.ErrNotFound) {
			err = nil
		}
		return err
	})
	return out
}
