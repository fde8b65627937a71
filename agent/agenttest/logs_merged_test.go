package agenttest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// followMerged collects the lines of a request for logs as "JOB text", and returns the response's status.
func followMerged(t *testing.T, c *Cluster, path string, into *logCollector) int {
	t.Helper()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.admin.Dial(ctx, addr) }
	req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+c.Leader().Host.IP()+":4646"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true, DialContext: dial}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })

	go func() { // until the body is closed
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			var l api.LogLine
			if json.Unmarshal(lines.Bytes(), &l) == nil {
				l.Name, _, _ = strings.Cut(l.Job, "/")
				_ = into.add(l) // it never fails
			}
		}
	}()
	return resp.StatusCode
}

// TestLogsOfSeveralJobs checks that one stream has running jobs, a stopped job, the last runs and later runs.
func TestLogsOfSeveralJobs(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		say := func(job, line string) {
			a := c.WaitRunning(leader, job, 1, time.Minute)[0]
			for _, n := range c.Nodes {
				if n.ID() == a.NodeID {
					writeLogLine(t, n, a, line)
				}
			}
			time.Sleep(6 * time.Second)
		}
		stop := func(job string) {
			if _, err := leader.API.StopJob(t.Context(), job, false, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(6 * time.Second)
		}
		run := func(line string) {
			r, err := leader.API.ForcePeriodicJob(t.Context(), "report", api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			say(r.DispatchedJobID, line)
			stop(r.DispatchedJobID)
		}

		report := Job("report", 1)
		report.Type, report.TaskGroups[0].Update = state.JobTypeBatch, state.UpdateStrategy{}
		report.Periodic = &state.Periodic{Spec: "0 3 1 6 *", Enabled: true}
		for _, job := range []*state.Job{Job("web", 1), Job("worker", 1), Job("other", 1), report} {
			if err := c.Run(leader, job); err != nil {
				t.Fatal(err)
			}
		}
		say("web", "listening")
		say("other", "unrelated")
		say("worker", "last words")
		stop("worker")
		for i := range 4 {
			run(fmt.Sprint("run ", i))
		}

		var lines logCollector
		followMerged(t, c, "/v1/job/worker/logs?follow&recent&with=web&with=report", &lines)
		time.Sleep(6 * time.Second)
		want := "web listening, worker last words, report run 1, report run 2, report run 3"
		if got := lines.drain(); got != want {
			t.Errorf("the backlog is %q, want %q", got, want)
		}

		run("run 4")
		say("web", "request")
		if got, want := lines.drain(), "report run 4, web request"; got != want {
			t.Errorf("the new lines are %q, want %q", got, want)
		}

		for query, want := range map[string]int{
			"with=absent":                    http.StatusNotFound,
			strings.Repeat("with=web&", 201): http.StatusBadRequest,
		} {
			if got := followMerged(t, c, "/v1/job/web/logs?"+query, &lines); got != want {
				t.Errorf("%.20s: got status %d, want %d", query, got, want)
			}
		}
	})
}
