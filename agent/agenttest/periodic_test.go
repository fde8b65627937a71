package agenttest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// parentJob returns a batch job whose runs take two seconds. change makes it periodic or parameterized.
func parentJob(id string, change func(*state.Job)) *state.Job {
	j := Job(id, 1)
	j.Type = state.JobTypeBatch
	g := &j.TaskGroups[0]
	g.ReschedulePolicy = state.ReschedulePolicy{Attempts: 5, Interval: 24 * time.Hour, Delay: 5 * time.Second,
		DelayFunction: state.DelayConstant}
	g.Tasks[0].Config = map[string]any{"run_for": "2s"}
	change(j)
	return j
}

// startBeforeDST starts an idle cluster shortly before clocks in Berlin skip from 2:00 to 3:00.
func (c *Cluster) startBeforeDST() {
	time.Sleep(time.Until(time.Date(2000, 3, 26, 0, 57, 0, 0, time.UTC)))
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady(30 * time.Second)
}

// waitRuns waits until a job has exactly these runs and all are complete.
func (c *Cluster) waitRuns(via *Node, job string, want []string) {
	c.t.Helper()
	slices.Sort(want)
	c.Eventually(2*time.Minute, func() error {
		runs, _, err := via.API.RunsOf(c.t.Context(), job, api.QueryOptions{})
		if err != nil {
			return err
		}
		var have []string
		for _, r := range runs {
			have = append(have, r.ID)
			if g := r.JobSummary.Summary["g"]; r.Status != state.JobStatusDead || g.Complete != 1 {
				err = fmt.Errorf("%s is %s: %+v", r.ID, r.Status, g)
			}
		}
		slices.Sort(have)
		if !slices.Equal(have, want) {
			return fmt.Errorf("%s has %d runs, want %d:\n%v\n%v", job, len(have), len(want), have, want)
		}
		return err
	})
}

// TestLeaderKilledDuringLaunches repeatedly kills the leader just as a periodic run is due, across a daylight saving
// change. Every tenth time, its host loses power too. Each scheduled run must be launched once, and each dispatch must
// start one run.
func TestLeaderKilledDuringLaunches(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1, Idle: true}, func(t *testing.T, c *Cluster) {
		c.startBeforeDST()
		via := c.Nodes[3]
		backup := parentJob("backup", func(j *state.Job) {
			j.Periodic = &state.Periodic{Specs: []string{"*/6 * * * * * *", "30 2 * * *"}, TimeZone: "Europe/Berlin",
				Enabled: true}
		})
		convert := parentJob("convert", func(j *state.Job) {
			j.ParameterizedJob = &state.ParameterizedJob{Payload: state.PayloadOptional}
		})
		schedule, err := backup.Periodic.Schedule()
		if err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		for _, j := range []*state.Job{backup, convert} {
			if err := c.Run(via, j); err != nil {
				t.Fatal(err)
			}
		}
		var dispatched []string
		for i := range tier.Repeats(*kills, 3) {
			// Start 100 ms before a launch, and advance by about the duration of a commit in each round.
			time.Sleep(time.Until(schedule.Next(time.Now()).Add(time.Duration(i%20*10-100) * time.Millisecond)))
			l := c.Leader()
			if l == nil {
				t.Fatalf("round %d: no leader", i)
			}
			first := make(chan struct{})
			go func() { // the response to this request may be lost
				_, _ = c.dispatch(via, i)
				close(first)
			}()
			if i%10 == 9 {
				l.Die()
			} else {
				l.Crash()
			}
			c.Eventually(10*time.Second, func() error {
				run, err := c.dispatch(via, i)
				if err == nil {
					dispatched = append(dispatched, run)
				}
				return err
			})
			<-first
			l.Restart()
		}
		c.WaitReady(30 * time.Second)
		var want []string
		for at := schedule.Next(begin); !at.After(time.Now()); at = schedule.Next(at) {
			want = append(want, state.PeriodicID("backup", at.Unix()))
		}
		stop := *backup
		stop.Periodic = &state.Periodic{Spec: "@yearly", Enabled: true}
		if err := c.Run(via, &stop); err != nil {
			t.Fatal(err)
		}
		c.waitRuns(via, "backup", want)
		c.waitRuns(via, "convert", dispatched)
	})
}

// dispatch starts a run of the job "convert", using number as the idempotency token.
func (c *Cluster) dispatch(via *Node, number int) (run string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	resp, err := via.API.DispatchJob(ctx, "convert", &api.DispatchRequest{IdempotencyToken: fmt.Sprint(number)},
		api.WriteOptions{})
	if err != nil {
		return "", err
	}
	return resp.DispatchedJobID, nil
}

// TestMissedRuns checks that only the latest missed run is launched after all servers were down.
func TestMissedRuns(t *testing.T) {
	inBubble(t, Options{Servers: 1, Idle: true}, func(t *testing.T, c *Cluster) {
		c.startBeforeDST()
		n := c.Nodes[0]
		if err := c.Run(n, parentJob("backup", func(j *state.Job) {
			j.Periodic = &state.Periodic{Spec: "0 * * * *", TimeZone: "Europe/Berlin", Enabled: true}
		})); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Minute)
		change := time.Date(2000, 3, 26, 1, 0, 0, 0, time.UTC)
		want := []string{state.PeriodicID("backup", change.Unix())}
		c.waitRuns(n, "backup", want)
		n.Stop()
		time.Sleep(150 * time.Minute)
		n.Start()
		c.WaitReady(30 * time.Second)
		want = append(want, state.PeriodicID("backup", change.Add(2*time.Hour).Unix()))
		c.waitRuns(n, "backup", want)
	})
}
