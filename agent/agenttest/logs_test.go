package agenttest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
)

// logCollector collects log lines in the form "g[0] text".
type logCollector struct {
	mu    sync.Mutex
	lines []string
}

func (c *logCollector) add(l api.LogLine) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case l.Note != "":
		c.lines = append(c.lines, "("+l.Note+")")
	case l.Alloc != "":
		c.lines = append(c.lines, l.Name+" "+l.Line)
	}
	return nil
}

// drain returns the lines collected since the last call.
func (c *logCollector) drain() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer func() { c.lines = nil }()
	return strings.Join(c.lines, ", ")
}

// writeLogLine appends a line to the standard output of a fake task.
func writeLogLine(t *testing.T, n *Node, a api.AllocListItem, line string) {
	t.Helper()
	spec, found := n.Machine.Spec(runtime.TaskID{AllocID: a.ID, Task: "t"})
	if !found {
		t.Fatalf("%s is not running on %s", a.Name, n.Name)
	}
	f, err := os.OpenFile(spec.Stdout, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := fmt.Fprintln(f, line); err != nil {
		t.Fatal(err)
	}
}

// TestJobLogs checks that any agent returns the logs of a job's allocations as one stream in time order, filtered on
// the nodes. When an agent stops, only its part of the stream is interrupted. When it returns, no line is missing or
// duplicated.
func TestJobLogs(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		if err := c.Run(leader, Job("web", 5)); err != nil {
			t.Fatal(err)
		}
		allocs := c.WaitRunning(leader, "web", 5, time.Minute)
		slices.SortFunc(allocs, func(a, b api.AllocListItem) int { return a.Index - b.Index })
		owner := func(a api.AllocListItem) *Node {
			return c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID() == a.NodeID })]
		}
		for i := range 10 {
			a := allocs[(3*i)%5]
			writeLogLine(t, owner(a), a, fmt.Sprintf("line %d", i))
			time.Sleep(12 * time.Second)
		}
		want := "g[0] line 0, g[3] line 1, g[1] line 2, g[4] line 3, g[2] line 4, " +
			"g[0] line 5, g[3] line 6, g[1] line 7, g[4] line 8, g[2] line 9"
		all := &api.JobLogsRequest{JobID: "web", Namespace: "default"}
		for _, n := range c.Nodes {
			var s logCollector
			if err := n.API.JobLogs(t.Context(), all, s.add); err != nil {
				t.Fatal(err)
			}
			if got := s.drain(); got != want {
				t.Errorf("%s returned %s\nwant %s", n.Name, got, want)
			}
		}
		found := &api.JobLogsRequest{JobID: "web", Namespace: "default", Match: []string{"/LINE [0-5]/"}}
		found.Tail = 1
		var s logCollector
		if err := leader.API.JobLogs(t.Context(), found, s.add); err != nil || s.drain() !=
			"g[3] line 1, g[1] line 2, g[4] line 3, g[2] line 4, g[0] line 5" {
			t.Errorf("wrong last matching lines (error: %v)", err)
		}

		lost := allocs[slices.IndexFunc(allocs, func(a api.AllocListItem) bool { return !owner(a).server })]
		healthy := allocs[slices.IndexFunc(allocs, func(a api.AllocListItem) bool { return owner(a) == leader })]
		node := owner(lost)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		all.Follow, all.Since = true, time.Now()
		wg.Go(func() { _ = leader.API.JobLogs(ctx, all, s.add) })
		steps := []struct {
			name string
			do   func()
			want string
		}{
			{"a task writes a line", func() { writeLogLine(t, node, lost, "one") }, "one"},
			{"the node's agent stops", node.Stop,
				"(node " + node.Name + " is unreachable: its logs are missing)"},
			{"two tasks write", func() {
				writeLogLine(t, node, lost, "two")
				writeLogLine(t, leader, healthy, "three")
			}, "three"},
			{"the agent restarts", node.Start, "two"},
		}
		for _, step := range steps {
			time.Sleep(2 * time.Second)
			step.do()
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if got := s.drain(); !strings.HasSuffix(got, step.want) || strings.Contains(got, ",") {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
		}
	})
}
