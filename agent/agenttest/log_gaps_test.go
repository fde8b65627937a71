package agenttest

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
)

// readMarkedLog returns an allocation's stdout with each gap as a line in parentheses. It checks that the plain text
// has only the task's bytes.
func readMarkedLog(t *testing.T, via *Node, allocID string) (string, error) {
	t.Helper()
	req := api.LogsRequest{AllocID: allocID}
	var marked, data strings.Builder
	err := via.API.LogFrames(t.Context(), req, func(f api.StreamFrame) error {
		if f.Note != "" && !strings.Contains(f.Note, "showing the copy") {
			fmt.Fprintf(&marked, "(%s)\n", f.Note)
		}
		marked.Write(f.Data)
		data.Write(f.Data)
		return nil
	})

	if plain, _ := readAllocLog(t, via, req); plain != data.String() {
		t.Errorf("the plain text is %.200q, want %.200q", plain, data.String())
	}
	return marked.String(), err
}

// wantLog checks an allocation's stdout, and that its job's log has a note equally often.
func wantLog(t *testing.T, via *Node, a api.AllocListItem, pattern, note string) {
	t.Helper()
	got, err := readMarkedLog(t, via, a.ID)
	if err != nil || !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("got %q, %v; want %s", got, err, pattern)
	}

	var s logCollector
	err = via.API.JobLogs(t.Context(), &api.JobLogsRequest{JobID: a.JobID, Allocs: []string{a.ID}}, s.add)
	if merged := s.drain(); err != nil || strings.Count(merged, note) != strings.Count(got, note) {
		t.Errorf("the job has the log %q, %v; its allocation has %q", merged, err, got)
	}
}

func TestLostOutputWaitsForItsServer(t *testing.T) {
	tier.Slow(t, "reboots nodes")
	for name, again := range map[string]func(*Node){
		"restart": func(n *Node) { n.Stop(); n.Start() },
		"crash":   func(n *Node) { n.Die(); n.Restart() },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
				const note = "may be missing"
				worker := c.Nodes[3]
				a := runLogger(t, c, worker, "web", "first\nlast")
				spec, _ := worker.Machine.Spec(runtime.TaskID{AllocID: a.ID, Task: "t"})
				holder := waitLogHolders(c, 1)[0]
				worker.Die()
				holder.Die()
				if err := os.Truncate(spec.Stdout, int64(len("first\n"))); err != nil {
					t.Fatal(err)
				}

				worker.Restart()
				time.Sleep(10 * time.Second)
				fmt.Fprintln(appendTo(spec.Stdout), "new output")
				for range 2 {
					time.Sleep(15 * time.Second)
					wantLog(t, c.Leader(), a, `^\(.*`+note+`.*`+holder.Name+`\)\nfirst\nnew output\n$`, note)
					again(worker)
				}

				holder.Restart()
				for _, next := range []func(*Node){again, (*Node).Die, func(*Node) {}} {
					time.Sleep(20 * time.Second)
					wantLog(t, c.Leader(), a, `^first\nnew output\n\(restored output .*\)\nlast\n$`, note)
					next(worker)
				}
			})
		})
	}
}

func TestTruncatedLogKeepsItsCopy(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		a := runLogger(t, c, worker, "web", "first")
		spec, _ := worker.Machine.Spec(runtime.TaskID{AllocID: a.ID, Task: "t"})
		if err := os.WriteFile(spec.Stdout, []byte("second\n"), 0); err != nil {
			t.Fatal(err)
		}

		worker.Stop()
		worker.Start()
		time.Sleep(10 * time.Second)
		wantLog(t, server, a, `^\(.*truncated its stdout.*\)\nsecond\n$`, "truncated")
		worker.Die()
		wantLog(t, server, a, `^first\n\(.*missing here\)\nsecond\n$`, "missing")
	})
}

// wantPurged checks that the routes to an allocation's node refuse it.
func wantPurged(t *testing.T, via *Node, allocID string) {
	t.Helper()
	_, logsErr := readAllocLog(t, via, api.LogsRequest{AllocID: allocID})
	_, filesErr := via.API.ListFiles(t.Context(), api.FileRequest{AllocID: allocID})
	_, statsErr := via.API.AllocationStats(t.Context(), allocID)
	_, checksErr := via.API.AllocationChecks(t.Context(), allocID)
	for route, err := range map[string]error{
		"logs": logsErr, "files": filesErr, "stats": statsErr, "checks": checksErr,
	} {
		if !errors.Is(err, api.ErrNotFound) {
			t.Errorf("%s of a purged allocation: got %v, want not found", route, err)
		}
	}
}

func TestNodeRefusesItsPurgedAllocation(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		for _, n := range c.Nodes {
			a := runLogger(t, c, n, "web", "purged")
			c.succeed(server.API.StopJob(t.Context(), "web", true, api.WriteOptions{}))
			time.Sleep(2 * time.Second)
			wantPurged(t, n, a.ID)
		}

		a := runLogger(t, c, worker, "web", "kept")
		for _, prepare := range []func(){func() {}, server.Die} {
			prepare()
			if got, err := readAllocLog(t, worker, api.LogsRequest{AllocID: a.ID}); err != nil || got != "kept\n" {
				t.Errorf("got %q, %v", got, err)
			}
		}
	})
}
