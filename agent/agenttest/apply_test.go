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

// TestApplyWhileTheLeaderDies: a leader is killed at every moment of an apply of four jobs that also stops one. Either
// all of it has happened, or nothing; what was acknowledged has.
func TestApplyWhileTheLeaderDies(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		acked, lost := 0, 0
		for round := range 12 {
			before := c.stackOf(via, "shop")
			req := api.ApplyRequest{Stack: "shop", StackModifyIndex: before.ModifyIndex}
			old := map[string]api.JobListItem{}
			for _, j := range before.Jobs {
				old[j.ID] = j
			}
			wanted := map[string]bool{}
			for i := range 4 {
				j := Job(fmt.Sprintf("job-%d", (round+i)%5), 0) // one comes, one goes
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
			dies := c.Leader()
			var err error
			var wg sync.WaitGroup
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				_, err = via.API.ApplyJobs(ctx, &req, api.WriteOptions{})
			})
			time.Sleep(time.Duration(round) * 300 * time.Microsecond)
			dies.Crash()
			wg.Wait()

			after := c.stackOf(via, "shop")
			rounds := map[string]int{}
			for _, j := range after.Jobs {
				if !j.Stop {
					rounds[j.Meta["round"]]++
				}
			}
			switch done := rounds[strconv.Itoa(round)]; {
			case len(rounds) > 1 || done != 0 && done != 4:
				t.Fatalf("round %d: a part of it has happened: jobs by round %v", round, rounds)
			case err == nil && done == 0:
				t.Fatalf("round %d: it was acknowledged and is lost", round)
			case err == nil:
				acked++
			default:
				lost++
			}
			dies.Restart()
			c.WaitReady(time.Minute)
		}
		t.Logf("%d were acknowledged, %d were not", acked, lost)
	})
}

// stackOf reads a stack once there is a leader; an empty one stands for none.
func (c *Cluster) stackOf(via *Node, name string) *api.StackView {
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
