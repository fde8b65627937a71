package agenttest

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

var kills = flag.Int("kills", 20, "number of times that the leader is killed in failover tests")

// rollingJob returns a service job with the default update and migrate strategies of a job file. Different values of
// version produce different job versions.
func rollingJob(id string, count int, version string) *state.Job {
	j := Job(id, count)
	g := &j.TaskGroups[0]
	g.Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 5 * time.Minute, ProgressDeadline: 10 * time.Minute}
	g.Migrate = state.MigrateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 5 * time.Minute}
	g.Tasks[0].Env = map[string]string{"WORK": version}
	return j
}

// waitDeployment waits until the deployment of a job's current version has finished, and returns it.
func (c *Cluster) waitDeployment(via *Node, job string, limit time.Duration) *api.DeploymentView {
	c.t.Helper()
	var d *api.DeploymentView
	c.Eventually(limit, func() (err error) {
		d, _, err = via.API.JobDeployment(c.t.Context(), job, api.QueryOptions{})
		if err == nil && (d.Status == state.RolloutRunning || d.Status == state.RolloutPaused) {
			err = fmt.Errorf("the deployment of version %d is %s: %+v", d.JobVersion, d.Status, d.TaskGroups)
		}
		return err
	})
	return d
}

// uptimeTracker records since when each task has been running, according to the fake driver.
type uptimeTracker struct {
	c     *Cluster
	since map[string]time.Time
}

func (s *uptimeTracker) count(d time.Duration) (n int) {
	now, running := time.Now(), map[string]time.Time{}
	for _, m := range s.c.Nodes {
		for _, id := range m.Machine.Running() {
			key := fmt.Sprint(m.Name, id)
			started, known := s.since[key]
			if !known {
				started = now
			}
			running[key] = started
			if now.Sub(started) >= d {
				n++
			}
		}
	}
	s.since = running
	return n
}

// TestLeadersDieDuringRollouts repeatedly kills the leader during a series of rollouts. Every deployment must finish,
// and the number of healthy allocations must never drop below what the update strategy allows.
func TestLeadersDieDuringRollouts(t *testing.T) {
	const count = 3
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[len(c.Nodes)-1] // a worker, which is never killed
		if err := c.Run(via, rollingJob("web", count, "0")); err != nil {
			t.Fatal(err)
		}
		c.waitDeployment(via, "web", time.Minute)
		s := &uptimeTracker{c: c}
		s.count(0)
		time.Sleep(10 * time.Second)
		watch := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
				if n := s.count(9 * time.Second); n < count-1 {
					t.Fatalf("only %d of %d allocations are healthy", n, count)
				}
			}
		}
		version := 0
		for kill := range tier.Repeats(*kills, 3) {
			if kill%4 == 0 {
				version++
				next := rollingJob("web", count, fmt.Sprint(version))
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
		if d := c.waitDeployment(via, "web", 5*time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("the last deployment is %s: %s", d.Status, d.StatusDescription)
		}
		all, _, err := via.API.JobDeployments(t.Context(), "web", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range all {
			if d.Status == state.RolloutRunning {
				t.Errorf("the deployment of version %d never finished", d.JobVersion)
			}
		}
		c.WaitRunning(via, "web", count, time.Minute)
	})
}
