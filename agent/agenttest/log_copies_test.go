package agenttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// runLogger runs a job on a node, writes to its log, and waits for as long as a copy may be behind.
func runLogger(t *testing.T, c *Cluster, n *Node, id, text string, edits ...func(*state.Task)) api.AllocListItem {
	t.Helper()
	job := Job(id, 1)
	job.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: n.Name}}
	for _, edit := range edits {
		edit(&job.TaskGroups[0].Tasks[0])
	}
	if err := c.Run(c.Leader(), job); err != nil {
		t.Fatal(err)
	}
	a := c.WaitRunning(c.Leader(), id, 1, time.Minute)[0]
	writeLogLine(t, n, a, text)
	time.Sleep(5 * time.Second)
	return a
}

// logHolders returns the running servers that have copies on their disks.
func logHolders(c *Cluster) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool {
		files, _ := filepath.Glob(filepath.Join(n.Dir, "task-logs", "*"))
		return len(files) == 0 || !n.Running()
	})
}

func waitLogHolders(c *Cluster, want int) []*Node {
	c.t.Helper()
	c.Eventually(10*time.Second, func() error {
		if got := len(logHolders(c)); got != want {
			return fmt.Errorf("%d servers have copies, want %d", got, want)
		}
		return nil
	})
	return logHolders(c)
}

func readAllocLog(t *testing.T, via *Node, req api.LogsRequest) (string, error) {
	body, err := via.API.Logs(t.Context(), req)
	if err != nil {
		return "", err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	return string(data), err
}

// wantLogCopy checks that both routes promptly return an allocation's last line.
func wantLogCopy(t *testing.T, via *Node, a api.AllocListItem, line string) {
	t.Helper()
	start := time.Now()
	req := api.LogsRequest{AllocID: a.ID, Tail: 1}
	if got, err := readAllocLog(t, via, req); err != nil || got != line+"\n" {
		t.Errorf("%s returned %q, %v", via.Name, got, err)
	}

	var s logCollector
	stopped := a.DesiredStatus == state.DesiredStop
	err := via.API.JobLogs(t.Context(), &api.JobLogsRequest{LogsRequest: req, JobID: a.JobID, All: stopped}, s.add)
	if got := s.drain(); !strings.Contains(got, "showing the copy") || !strings.HasSuffix(got, "), g[0] "+line) {
		t.Errorf("%s returned %q, %v", via.Name, got, err)
	}
	if took := time.Since(start); took > 6*time.Second {
		t.Errorf("two reads took %s", took)
	}
}

func TestLogsOfDeadNode(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		server, worker, dead := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		a := runLogger(t, c, dead, "web", "first")
		spec, _ := dead.Machine.Spec(runtime.TaskID{AllocID: a.ID, Task: "t"})
		for _, part := range []string{"last", " words\n"} {
			fmt.Fprint(appendTo(spec.Stdout), part)
			time.Sleep(5 * time.Second)
		}
		dead.Die()
		wantLogCopy(t, worker, a, "last words")

		c.WaitStatus(server, state.NodeStatusDown, time.Minute, dead)
		server.Stop()
		server.Start()
		c.WaitStatus(server, state.NodeStatusReady, time.Minute, worker)
		wantLogCopy(t, server, a, "last words")
		c.remove(server, a.NodeID)
		wantLogCopy(t, server, a, "last words")

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var s logCollector
		follow := api.LogsRequest{AllocID: a.ID, Follow: true}
		_, err := readAllocLog(t, server, follow)
		req := &api.JobLogsRequest{LogsRequest: follow, JobID: "web", Allocs: []string{a.ID}}
		if err := errors.Join(err, server.API.JobLogs(ctx, req, s.add)); err != nil || len(s.lines) != 3 {
			t.Errorf("following returned %q, %v", s.lines, err)
		}

		if _, err := server.API.StopJob(t.Context(), "web", true, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if got, err := readAllocLog(t, server, follow); err == nil {
			t.Errorf("the purged job has the log %q", got)
		}
		waitLogHolders(c, 0)
	})
}

func TestLogsOfQuietTaskAreSentAgain(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		n := c.Leader()
		a := runLogger(t, c, n, "web", "quiet")
		first := waitLogHolders(c, 1)[0]
		first.Die()
		waitLogHolders(c, 1)

		first.Restart()
		time.Sleep(15 * time.Second)
		for _, holders := range []int{0, 1} {
			req := &api.LogConfigRequest{Retention: new(holders > 0)}
			if _, err := n.API.SetLogConfig(t.Context(), req, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			waitLogHolders(c, holders)
		}

		n.Die()
		wantLogCopy(t, first, a, "quiet")
	})
}

func TestLogCopiesWithTwoServers(t *testing.T) {
	inBubble(t, Options{Servers: 2}, func(t *testing.T, c *Cluster) {
		n, other := c.Leader(), c.Follower()
		failing := func(want bool) {
			t.Helper()
			c.Eventually(time.Minute, func() error {
				if err := n.checkHealthMessage("cannot copy its task logs"); (err == nil) != want {
					return fmt.Errorf("want the condition: %t, got %v", want, err)
				}
				return nil
			})
		}
		other.Full.Store(true)
		a := runLogger(t, c, n, "noisy", "first")
		failing(true)
		waitLogHolders(c, 0)
		other.Full.Store(false)
		failing(false)

		line := strings.Repeat("x", 99) + "\n"
		writeLogLine(t, n, a, strings.Repeat(line, 20_000)+"last")
		time.Sleep(5 * time.Second)
		n.Die()

		got, err := readMarkedLog(t, other, a.ID)
		gap := fmt.Sprintf("(1737906 bytes of the stdout of task t in allocation %.8s are missing here)\n", a.ID)
		if err != nil || got != gap+strings.Repeat(line, 2621)+"last\n" {
			t.Errorf("got %d bytes that start with %.200q, %v", len(got), got, err)
		}
	})
}

func TestNodeStoresOnlyItsOwnLogs(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		own, foreign := runLogger(t, c, worker, "own", "a"), runLogger(t, c, server, "foreign", "b")
		peer, err := api.New(api.Config{Addr: "http://" + server.Host.IP() + ":4647", NodeID: worker.ID(),
			Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return worker.Host.Dial(ctx, addr) }})
		if err != nil {
			t.Fatal(err)
		}
		defer peer.Close()

		cluster := server.agent.Self().ClusterID
		req := &api.StoreLogsRequest{NodeID: worker.ID(), ClusterID: cluster, Copies: []api.LogCopy{
			{AllocID: foreign.ID, Task: "t"}, {AllocID: own.ID, Task: "t"}, {AllocID: own.ID, Task: "../x"}, {},
		}}
		resp, err := peer.StoreLogs(t.Context(), req)
		if err == nil {
			req.StoreID = resp.StoreID
			resp, err = peer.StoreLogs(t.Context(), req)
		}
		if err != nil || !slices.Equal(resp.Rejected, []int{0, 2, 3}) {
			t.Errorf("got %+v, %v", resp, err)
		}

		req.After = &api.LogEnd{AllocID: own.ID, Task: "t"}
		for id, want := range map[string]bool{worker.ID(): true, server.ID(): false} {
			req.NodeID = id
			if resp, err := peer.As(id).StoreLogs(t.Context(), req); err != nil || (len(resp.Lines) > 0) != want {
				t.Errorf("got %+v, %v; want lines: %t", resp, err, want)
			}
		}
	})
}

// runStoppedLogger is like runLogger, but then stops the job.
func runStoppedLogger(t *testing.T, c *Cluster, n *Node, id, text string) api.AllocListItem {
	t.Helper()
	a := runLogger(t, c, n, id, "first")
	writeLogLine(t, n, a, text)
	c.succeed(c.Leader().API.StopJob(t.Context(), id, false, api.WriteOptions{}))
	time.Sleep(5 * time.Second)
	a.DesiredStatus = state.DesiredStop
	return a
}

func TestLogsOfFinishedTaskOutliveTheirServer(t *testing.T) {
	tier.Slow(t, "replaces servers")
	for name, lose := range map[string]func(*Cluster, *Node){
		"removed": func(c *Cluster, holder *Node) {
			c.remove(c.Others(holder)[0], holder.ID())
			holder.Die()
		},
		"wiped": func(_ *Cluster, holder *Node) {
			holder.Die()
			holder.Wipe()
			holder.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
				worker := c.Nodes[3]
				a := runStoppedLogger(t, c, worker, "web", "last")
				holder := waitLogHolders(c, 1)[0]
				lose(c, holder)
				time.Sleep(20 * time.Second)

				worker.Die()
				wantLogCopy(t, c.Others(holder)[0], a, "last")
			})
		})
	}
}

func TestLogsThatTheNodeHasDeleted(t *testing.T) {
	tier.Slow(t, "waits for garbage collection")
	keepOne := func(_ int, c *config.Config) { c.Client.GCMaxAllocs = 1 }
	inBubble(t, Options{Servers: 2, Clients: 1, Config: keepOne}, func(t *testing.T, c *Cluster) {
		for _, n := range c.Nodes[1:] {
			a := runStoppedLogger(t, c, n, "old-"+n.Name, "last")
			runStoppedLogger(t, c, n, "new-"+n.Name, "other")
			time.Sleep(70 * time.Second)
			for _, via := range c.Nodes {
				wantLogCopy(t, via, a, "last")
			}
		}

		worker := c.Nodes[2]
		a := runLogger(t, c, worker, "wiped", "last")
		worker.Die()
		worker.Wipe()
		worker.Restart()
		wantLogCopy(t, c.Leader(), a, "last")
	})
}

func TestDisabledLogsAreNotCopied(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(_ *testing.T, c *Cluster) {
		job := Job("web", 2)
		task := &job.TaskGroups[0].Tasks[0]
		task.LogConfig.Disabled, task.Config = true, map[string]any{"stdout": "private"}
		c.submit(c.Leader(), job)
		c.WaitRunning(c.Leader(), "web", 2, time.Minute)
		time.Sleep(5 * time.Second)
		waitLogHolders(c, 0)
	})
}

func TestJobThatReusesANameLacksThePurgedLogs(t *testing.T) {
	tier.Slow(t, "waits for kill timeouts")
	stopSlowly := func(task *state.Task) {
		task.Config, task.KillTimeout = map[string]any{"ignore_term": true}, 4*time.Second
	}
	for name, again := range map[string]func(*state.Task){"same": stopSlowly, "changed": func(*state.Task) {}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
				server, worker := c.Nodes[0], c.Nodes[1]
				old := runLogger(t, c, worker, "web", "purged", stopSlowly)
				c.succeed(server.API.StopJob(t.Context(), "web", true, api.WriteOptions{}))
				time.Sleep(time.Second)
				runLogger(t, c, worker, "web", "new", again)
				wantPurged(t, worker, old.ID)

				for _, next := range []func(){worker.Die, func() {}} {
					wantPurged(t, server, old.ID)
					var s logCollector
					err := server.API.JobLogs(t.Context(), &api.JobLogsRequest{JobID: "web", All: true}, s.add)
					if got := s.drain(); strings.Contains(got, "purged") || !strings.HasSuffix(got, "new") {
						t.Errorf("the job has the logs %q, %v", got, err)
					}
					next()
				}
				if files, _ := filepath.Glob(filepath.Join(server.Dir, "task-logs", "*"+old.ID)); len(files) > 0 {
					t.Errorf("the server keeps %s", files)
				}
			})
		})
	}
}

func TestLogLinesKeepTheirBytes(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		runLogger(t, c, c.Nodes[1], "web", "text\n\xff\na\r")
		for _, prepare := range []func(){func() {}, c.Nodes[1].Die} {
			prepare()
			var raw string
			err := c.Leader().API.JobLogs(t.Context(), &api.JobLogsRequest{JobID: "web"}, func(l api.LogLine) error {
				raw += l.Raw
				return nil
			})
			if err != nil || raw != "/wo="+"YQ0K" {
				t.Errorf("got %q, %v", raw, err)
			}
		}
	})
}

func TestRebootedNodeRestoresLostOutput(t *testing.T) {
	tier.Slow(t, "reboots nodes")
	for name, tt := range map[string]struct {
		down  time.Duration
		late  bool // the server is down until the log has grown
		lines int
		want  string
	}{
		"restarted": {want: `^first\nlast\n$`},
		"lost":      {down: time.Minute, want: `^first\nlast\n$`},
		"noisy":     {lines: 3000, want: `^first\nla\(\d+ bytes were lost .*\)\n(la+\n)+last\n$`},
		"late":      {late: true, want: `^first\nlanew\n\(restored output .*\)\nlast\n$`},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
				server, worker := c.Nodes[0], c.Nodes[1]
				noise := strings.Repeat("l"+strings.Repeat("a", 98)+"\n", tt.lines)
				a := runLogger(t, c, worker, "web", "first\n"+noise+"last")
				spec, _ := worker.Machine.Spec(runtime.TaskID{AllocID: a.ID, Task: "t"})
				worker.Die()
				if err := os.Truncate(spec.Stdout, int64(len("first\nla"))); err != nil {
					t.Fatal(err)
				}
				time.Sleep(tt.down)

				if tt.late {
					server.Stop()
				}
				worker.Restart()
				if tt.late {
					time.Sleep(5 * time.Second)
					fmt.Fprintln(appendTo(spec.Stdout), "new")
					server.Start()
				}

				for i, next := range []func(){worker.Die, worker.Restart, func() {}} {
					time.Sleep(20 * time.Second)
					got, err := readAllocLog(t, server, api.LogsRequest{AllocID: a.ID})
					partialCopy := tt.lines > 0 && !worker.Running() && strings.HasSuffix(got, "last\n")
					if err != nil || !partialCopy && !regexp.MustCompile(tt.want).MatchString(got) {
						t.Errorf("read %d returned %.200q, %v", i, got, err)
					}
					next()
				}
			})
		})
	}
}
