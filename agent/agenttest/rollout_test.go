package agenttest

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

var kills = flag.Int("kills", 20, "how often leaders are killed in tests of that")

// rolled is a service that is rolled out as a job file has it by default. work tells versions apart.
func rolled(id string, count int, work string) *state.Job {
	j := Job(id, count)
	g := &j.TaskGroups[0]
	g.Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 5 * time.Minute, ProgressDeadline: 10 * time.Minute}
	g.Migrate = state.MigrateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 5 * time.Minute}
	g.Tasks[0].Env = map[string]string{"WORK": work}
	return j
}

// ended waits until the roll-out of a job's current version has ended, and returns it.
func (c *Cluster) ended(via *Node, job string, limit time.Duration) *api.DeploymentView {
	c.t.Helper()
	var d *api.DeploymentView
	c.Eventually(limit, func() (err error) {
		d, _, err = via.API.JobDeployment(c.t.Context(), job, api.QueryOptions{})
		if err == nil && (d.Status == state.RolloutRunning || d.Status == state.RolloutPaused) {
			err = fmt.Errorf("the roll-out of version %d is %s: %+v", d.JobVersion, d.Status, d.TaskGroups)
		}
		return err
	})
	return d
}

// steady are the tasks that have been running for so long, by what the machines say.
type steady struct {
	c     *Cluster
	since map[string]time.Time
}

func (s *steady) count(d time.Duration) (n int) {
	now, running := time.Now(), map[string]time.Time{}
	for _, m := range s.c.Nodes {
		for _, id := range m.Machine.Running() {
			key := fmt.Sprint(m.Name, id)
			begun, known := s.since[key]
			if !known {
				begun = now
			}
			running[key] = begun
			if now.Sub(begun) >= d {
				n++
			}
		}
	}
	s.since = running
	return n
}

// TestLeadersDieDuringRollouts kills the leader many times while one version after the other is rolled out: every
// roll-out ends, and at no time are there fewer allocations that have proven themselves than the job allows.
func TestLeadersDieDuringRollouts(t *testing.T) {
	const count = 3
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[len(c.Nodes)-1] // a client lives on
		if err := c.Run(via, rolled("web", count, "0")); err != nil {
			t.Fatal(err)
		}
		c.ended(via, "web", time.Minute)
		s := &steady{c: c}
		s.count(0)
		time.Sleep(10 * time.Second)
		watch := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
				if n := s.count(9 * time.Second); n < count-1 {
					t.Fatalf("%d of %d allocations serve", n, count)
				}
			}
		}
		version := 0
		for kill := range *kills {
			if kill%4 == 0 {
				version++
				next := rolled("web", count, fmt.Sprint(version))
				c.Eventually(20*time.Second, func() error { return c.Run(via, next) })
			}
			watch(time.Duration(1+kill*7%13) * time.Second)
			leader := c.Leader()
			for ; leader == nil; leader = c.Leader() {
				watch(250 * time.Millisecond)
			}
			leader.Crash()
			watch(time.Duration(kill%5) * time.Second)
			leader.Restart()
		}
		if d := c.ended(via, "web", 5*time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("the last roll-out is %s: %s", d.Status, d.StatusDescription)
		}
		all, _, err := via.API.JobDeployments(t.Context(), "web", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range all {
			if d.Status == state.RolloutRunning {
				t.Errorf("the roll-out of version %d never ended", d.JobVersion)
			}
		}
		c.WaitRunning(via, "web", count, time.Minute)
	})
}
