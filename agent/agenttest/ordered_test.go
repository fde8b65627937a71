package agenttest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func orderedJob(count int, version string) *state.Job {
	j := rollingJob("db", count, version)
	j.TaskGroups[0].Ordered = true
	j.TaskGroups[0].Tasks[0].Config = map[string]any{"ignore_term": true}
	return j
}

// history returns the starts and stops since a time, such as "+0 +1 -1".
func (l *holderLog) history(since time.Time) string {
	type event struct {
		at   time.Time
		text string
	}
	var events []event
	for _, h := range l.all() {
		events = append(events, event{h.started, "+" + h.index}, event{h.ended, "-" + h.index})
	}
	slices.SortStableFunc(events, func(a, b event) int { return a.at.Compare(b.at) })
	var texts []string
	for _, e := range events {
		if !e.at.Before(since) {
			texts = append(texts, e.text)
		}
	}
	return strings.Join(texts, " ")
}

func TestOrderedGroup(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		l, via := watchHolders(t, c), c.Nodes[0]
		stop := func(purge bool) func() error {
			return func() error { _, err := via.API.StopJob(t.Context(), "db", purge, api.WriteOptions{}); return err }
		}
		run := func(count int, version string) func() error {
			return func() error { return c.Run(via, orderedJob(count, version)) }
		}
		for _, step := range []struct {
			do   func() error
			want string
		}{
			{run(5, "1"), "+0 +1 +2 +3 +4"},
			{run(3, "1"), "-4 -3"},
			{run(3, "2"), "-2 +2 -1 +1 -0 +0"},
			{stop(false), "-2 -1 -0"},
			{run(3, "2"), "+0 +1 +2"},
			{stop(true), "-2 -1 -0"},
		} {
			start := time.Now()
			if err := step.do(); err != nil {
				t.Fatal(err)
			}
			c.Eventually(2*time.Minute, func() error {
				if o, err := via.API.Overview(t.Context()); err != nil || len(o.Problems) > 0 {
					t.Fatalf("health on the way to %q = %+v, %v", step.want, o, err)
				}
				if got := l.history(start); got != step.want {
					return fmt.Errorf("history = %q, want %q", got, step.want)
				}
				return nil
			})
			time.Sleep(12 * time.Second) // the last allocation becomes healthy
		}
		runs := l.all()
		if gap := runs[1].started.Sub(runs[0].started); gap < 10*time.Second {
			t.Errorf("index 1 started %s after index 0, before min_healthy_time", gap)
		}
		if gap := runs[3].ended.Sub(runs[4].ended); gap < 5*time.Second {
			t.Errorf("index 3 stopped %s after index 4, so their kill timeouts overlapped", gap)
		}
	})
}

// checkedOrderedJob returns an ordered job whose allocations are healthy while port 8080 of their node is open.
func checkedOrderedJob() *state.Job {
	j := serviceJob("db", 3)
	j.TaskGroups[0].Ordered = true
	return j
}

func TestUnhealthyIndexHoldsTheNext(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		l, via := watchHolders(t, c), c.Nodes[0]
		job := checkedOrderedJob()
		u := &job.TaskGroups[0].Update
		u.HealthyDeadline, u.ProgressDeadline = 30*time.Second, time.Minute
		job.TaskGroups[0].Migrate.HealthyDeadline = u.HealthyDeadline
		c.submit(via, job)
		defer serve(t, l.await(c, 1, 10*time.Second)[0].node, "8080").Close()
		second := l.await(c, 2, time.Minute)[1]
		d := c.waitDeployment(via, "db", 3*time.Minute)
		if text := fmt.Sprint(d); !strings.Contains(text, "no progress within 1m0s: db.g[1] is unhealthy") {
			t.Errorf("deployment = %s, want it to fail because of index 1", text)
		}
		l.await(c, 2, 0)
		why, _, err := via.API.ExplainJob(t.Context(), "db", api.QueryOptions{})
		const want = "waits for db.g[1] to be healthy before it starts index 2"
		if err != nil || !strings.Contains(fmt.Sprint(why.Groups[0].Waits), want) {
			t.Errorf("job why = %+v, %v; want %q", why, err, want)
		}
		catalog := via.agent.NetTable().Service(state.ServiceKey{Namespace: "default", Name: "db"}).Catalog
		if u := catalog.Unready; len(u) != 1 || u[0].Index != 1 || !catalog.Details[u[0].Details].Ordered {
			t.Errorf("catalog = %+v, want index 1 as an unready member of an ordered group", catalog)
		}
		defer serve(t, second.node, "8080").Close()
		l.await(c, 3, time.Minute)
	})
}

// TestOrderedGroupRestartsWithoutQuorum checks that all members start again although none becomes healthy on its own.
func TestOrderedGroupRestartsWithoutQuorum(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		l, via := watchHolders(t, c), c.Nodes[0]
		var closers []func() error
		for _, n := range c.Nodes {
			closers = append(closers, serve(t, n, "8080").Close)
		}
		c.submit(via, checkedOrderedJob())
		c.waitDeployment(via, "db", 2*time.Minute)
		if _, err := via.API.StopJob(t.Context(), "db", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for _, closePort := range closers {
			_ = closePort()
		}
		start := time.Now()
		c.submit(via, checkedOrderedJob())
		l.await(c, 6, 70*time.Second)
		if got := l.history(start); got != "+0 +1 +2" {
			t.Errorf("history = %q, want the members in order", got)
		}
	})
}
