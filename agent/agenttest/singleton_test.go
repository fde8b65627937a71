package agenttest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// holder is one run of a task of the job "db".
type holder struct {
	log            *holderLog
	node           *Node
	alloc, index   string
	token          string
	started, ended time.Time
}

func (h *holder) Signal(syscall.Signal) {}

func (h *holder) Close() {
	h.log.mu.Lock()
	defer h.log.mu.Unlock()
	h.ended = time.Now()
}

// holderLog records every run of the job "db". It fails the test if two allocations of an index overlap, or if an
// index's fencing token does not grow from one allocation to the next.
type holderLog struct {
	mu   sync.Mutex
	runs []*holder
}

func watchHolders(t *testing.T, c *Cluster) *holderLog {
	l := &holderLog{}
	for _, n := range c.Nodes {
		n.Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) {
			h := &holder{log: l, node: n, alloc: spec.ID.AllocID, index: spec.Env["NOMAD_ALLOC_INDEX"],
				token: spec.Env["DROVER_FENCE_TOKEN"], started: time.Now()}
			if spec.Env["NOMAD_JOB_ID"] != "db" {
				return h, nil
			}
			file, _ := os.ReadFile(filepath.Join(spec.Dirs.Secrets, "fence_token"))
			if got := strings.TrimSpace(string(file)); got != h.token {
				t.Errorf("the token file has %q, and the environment %q", got, h.token)
			}
			l.add(t, h)
			return h, nil
		})
	}
	return l
}

func (l *holderLog) add(t *testing.T, h *holder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.runs {
		switch {
		case o.index != h.index || o.alloc == h.alloc:
		case o.ended.IsZero():
			t.Errorf("index %s started on %s while it was running on %s", h.index, h.node.Name, o.node.Name)
		case h.token != "" && h.token <= o.token:
			t.Errorf("index %s got token %s after %s", h.index, h.token, o.token)
		}
	}
	l.runs = append(l.runs, h)
}

func (l *holderLog) all() (runs []holder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.runs {
		runs = append(runs, *h)
	}
	return runs
}

// await waits until there have been exactly n runs, and returns them.
func (l *holderLog) await(c *Cluster, n int, limit time.Duration) (runs []holder) {
	c.t.Helper()
	c.Eventually(limit, func() error {
		if runs = l.all(); len(runs) != n {
			return fmt.Errorf("%d runs, want %d", len(runs), n)
		}
		return nil
	})
	return runs
}

// singletonJob returns a singleton that only SIGKILL stops, and that fails with the first exit that counts.
func singletonJob(count int, version string) *state.Job {
	j := rollingJob("db", count, version)
	g := &j.TaskGroups[0]
	g.Singleton = true
	g.Tasks[0].Config = map[string]any{"ignore_term": true}
	g.Tasks[0].KillTimeout = 20 * time.Second // outlasts the lease, which must be renewed during a stop
	g.Tasks[0].RestartPolicy.Attempts = 0
	return j
}

func (c *Cluster) submit(via *Node, job *state.Job) {
	c.t.Helper()
	if err := c.Run(via, job); err != nil {
		c.t.Fatal(err)
	}
}

// withSingleton runs a singleton on one of two workers.
func withSingleton(t *testing.T, servers int, f func(t *testing.T, c *Cluster, l *holderLog, first holder)) {
	inBubble(t, Options{Servers: servers, Clients: 2, Config: serversOnly(servers)}, func(t *testing.T, c *Cluster) {
		l := watchHolders(t, c)
		c.submit(c.Nodes[0], singletonJob(1, "1"))
		c.waitDeployment(c.Nodes[0], "db", time.Minute)
		f(t, c, l, l.await(c, 1, time.Second)[0])
	})
}

func TestSingletonSurvivesAgentRestart(t *testing.T) {
	withSingleton(t, 1, func(t *testing.T, c *Cluster, l *holderLog, first holder) {
		for _, n := range []*Node{first.node, c.Nodes[0]} {
			n.Crash()
			time.Sleep(map[bool]time.Duration{true: 5 * time.Second, false: 2 * time.Second}[n == first.node])
			n.Restart()
			time.Sleep(time.Minute)
			if runs := l.all(); len(runs) != 1 || !runs[0].ended.IsZero() {
				t.Fatalf("the task was disturbed by a restart of %s: %+v", n.Name, runs)
			}
		}
	})
}

func TestSingletonIsFenced(t *testing.T) {
	faults := map[string]func(c *Cluster, n *Node){
		"agent dead":     func(_ *Cluster, n *Node) { n.Crash() },
		"host frozen":    func(c *Cluster, n *Node) { c.Net.Freeze(n.Host) },
		"cannot send":    func(c *Cluster, n *Node) { c.Net.CutOneWay(n.Host, c.Nodes[0].Host) },
		"cannot receive": func(c *Cluster, n *Node) { c.Net.CutOneWay(c.Nodes[0].Host, n.Host) },
		"declared lost":  func(c *Cluster, n *Node) { c.isolateAndDeclareLost(n) },
		"purged, and run": func(c *Cluster, n *Node) {
			c.isolateAndDeclareLost(n)
			c.purgeAndRun(singletonJob(1, "1"))
		},
		"no singleton now": func(c *Cluster, n *Node) {
			c.isolateAndDeclareLost(n)
			c.submit(c.Nodes[0], rollingJob("db", 1, "2"))
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			withSingleton(t, 1, func(t *testing.T, c *Cluster, l *holderLog, first holder) {
				start := time.Now()
				fault(c, first.node)
				runs := l.await(c, 2, 40*time.Second)
				if after := runs[0].ended.Sub(start); after < 8*time.Second || after > 10100*time.Millisecond {
					t.Errorf("the task was killed after %s, want 8s to 10.1s", after)
				}
				if gap := runs[1].started.Sub(runs[0].ended); gap < 1900*time.Millisecond {
					t.Errorf("the replacement started %s after the kill, want at least 2s", gap)
				}
				c.Net.Heal()
				c.Net.Thaw(first.node.Host)
				if !first.node.Running() {
					first.node.Restart()
				}
				time.Sleep(time.Minute)
				if runs := l.all(); len(runs) != 2 || !runs[1].ended.IsZero() || len(first.node.Machine.Tasks()) > 0 {
					t.Errorf("after the node returned: runs %+v, its tasks %v", runs, first.node.Machine.Tasks())
				}
			})
		})
	}
}

func (c *Cluster) isolateAndDeclareLost(n *Node) {
	c.t.Helper()
	c.Net.Isolate(n.Host)
	if _, err := c.Nodes[0].API.DeclareNodeLost(c.t.Context(), n.ID(), api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) purgeAndRun(job *state.Job) {
	c.t.Helper()
	if _, err := c.Nodes[0].API.StopJob(c.t.Context(), job.ID, true, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(time.Second)
	c.submit(c.Nodes[0], job)
}

// TestSingletonIsReplacedWithoutOverlap covers the voluntary replacements. Each waits for a kill timeout that is longer
// than the lease.
func TestSingletonIsReplacedWithoutOverlap(t *testing.T) {
	withSingleton(t, 1, func(t *testing.T, c *Cluster, l *holderLog, _ holder) {
		via, w := c.Nodes[0], api.WriteOptions{}
		surging := rollingJob("db", 1, "4")
		surging.TaskGroups[0].Update.MaxSurge = new(1)
		surging.TaskGroups[0].Tasks = singletonJob(1, "4").TaskGroups[0].Tasks
		steps := []func(last holder) error{
			func(holder) error { return c.Run(via, singletonJob(1, "2")) },
			func(h holder) error { _, err := via.API.StopAllocation(t.Context(), h.alloc, w); return err },
			func(holder) error { c.purgeAndRun(singletonJob(1, "3")); return nil },
			func(holder) error { return c.Run(via, surging) },
			func(holder) error { return c.Run(via, singletonJob(1, "5")) },
			func(h holder) error {
				_, err := via.API.DrainNode(t.Context(), h.node.ID(), drainWithin(time.Hour), w)
				return err
			},
		}
		for i, step := range steps {
			start := time.Now()
			if err := step(l.all()[i]); err != nil {
				t.Fatal(err)
			}
			if took := l.await(c, i+2, time.Minute)[i].ended.Sub(start); took < 20*time.Second {
				t.Errorf("step %d: the task was killed after %s, before its kill timeout", i, took)
			}
			time.Sleep(15 * time.Second)
		}
	})
}

func drainWithin(d time.Duration) api.DrainRequest {
	return api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: d}}
}

// TestBecomingSingletonWaitsForLostAlloc checks that an allocation without a lease keeps a singleton out until its node
// is declared lost.
func TestBecomingSingletonWaitsForLostAlloc(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2, Config: serversOnly(1)}, func(t *testing.T, c *Cluster) {
		l, via := watchHolders(t, c), c.Nodes[0]
		c.submit(via, rollingJob("db", 1, "1"))
		home := l.await(c, 1, 10*time.Second)[0].node
		id := home.ID()
		home.Crash()
		c.submit(via, singletonJob(1, "2"))
		time.Sleep(6 * time.Minute) // until the node is down
		advice := "drover node lost " + home.Name
		why, _, err := via.API.ExplainJob(t.Context(), "db", api.QueryOptions{})
		if err != nil || !strings.Contains(fmt.Sprint(why.Groups[0].Waits), advice) {
			t.Fatalf("job why = %+v, %v; want %q", why, err, advice)
		}
		if o, err := via.API.Overview(t.Context()); err != nil || !strings.Contains(fmt.Sprint(o.Problems), advice) {
			t.Fatalf("health = %+v, %v; want %q", o, err, advice)
		}
		home.Machine.Reboot()
		if _, err := via.API.DeclareNodeLost(t.Context(), id, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		l.await(c, 2, 10*time.Second)
	})
}

func TestSingletonStopsWithoutQuorum(t *testing.T) {
	withSingleton(t, 3, func(t *testing.T, c *Cluster, l *holderLog, first holder) {
		c.submit(c.Nodes[0], Job("web", 2))
		c.WaitRunning(c.Nodes[0], "web", 2, 10*time.Second)
		followers := slices.DeleteFunc(slices.Clone(c.Nodes[:3]), func(n *Node) bool { return n == c.Leader() })
		for _, n := range followers {
			n.Crash()
		}
		time.Sleep(10100 * time.Millisecond)
		if l.all()[0].ended.IsZero() || c.Tasks() != 2 {
			t.Fatalf("%d tasks are running, want only the 2 of web", c.Tasks())
		}
		time.Sleep(time.Minute)
		l.await(c, 1, 0)
		for _, n := range followers {
			n.Restart()
		}
		// The restart policy allows no attempts, so this start did not count as one.
		if again := l.await(c, 2, 30*time.Second)[1]; again.alloc != first.alloc || again.token != first.token {
			t.Errorf("allocation %s with token %s started, want %s with %s", again.alloc, again.token, first.alloc,
				first.token)
		}
		c.WaitRunning(c.Nodes[0], "db", 1, 20*time.Second)
	})
}

// TestLapsedBatchSingletonRunsAgain checks that a task that exits successfully because its lease lapsed is not
// complete, and that a fenced allocation skips its poststop task.
func TestLapsedBatchSingletonRunsAgain(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1, Config: serversOnly(1)}, func(t *testing.T, c *Cluster) {
		job, server, n := Job("db", 1), c.Nodes[0], c.Nodes[1]
		job.Type = state.JobTypeBatch
		g := &job.TaskGroups[0]
		hook := g.Tasks[0]
		hook.Name, hook.Lifecycle = "after", &state.Lifecycle{Hook: state.HookPoststop}
		g.Tasks[0].Config = map[string]any{"ignore_term": true}
		g.Singleton, g.Tasks = true, append(g.Tasks, hook)
		l := watchHolders(t, c)
		c.submit(server, job)
		id := runtime.TaskID{AllocID: l.await(c, 1, 10*time.Second)[0].alloc, Task: "t"}
		server.Crash()
		time.Sleep(8500 * time.Millisecond)
		if err := n.Machine.Exit(id, runtime.Exit{}); err != nil {
			t.Fatal(err)
		}
		server.Restart()
		time.Sleep(20 * time.Second)
		if got := n.Machine.Starts(id); got != 2 {
			t.Fatalf("the task started %d times, want 2", got)
		}
		c.Net.Isolate(n.Host)
		time.Sleep(20 * time.Second)
		c.Net.Heal()
		if next := l.await(c, 3, time.Minute)[2]; next.alloc == id.AllocID {
			t.Errorf("a task of the fenced allocation started")
		}
	})
}

// TestSingletonTokensGrowAcrossRestore restores a backup whose allocation has been replaced twice: once while its node
// was reachable, and once while it was not, so that it could start again.
func TestSingletonTokensGrowAcrossRestore(t *testing.T) {
	for _, partitioned := range []bool{false, true} {
		t.Run(fmt.Sprint("partitioned=", partitioned), func(t *testing.T) {
			withSingleton(t, 1, func(t *testing.T, c *Cluster, l *holderLog, first holder) {
				via := c.Nodes[0]
				backup := c.backup(via)
				if partitioned {
					c.Net.Isolate(first.node.Host)
				} else {
					c.submit(via, singletonJob(1, "2"))
				}
				second := l.await(c, 2, time.Minute)[1]
				time.Sleep(5 * time.Second)
				c.restore(via, backup)
				c.Net.Heal()
				if partitioned {
					c.Net.Isolate(second.node.Host)
				}
				if third := l.await(c, 3, 2*time.Minute)[2]; third.token[:11] <= second.token[:11] {
					t.Errorf("token %s has no later generation than %s", third.token, second.token)
				}
			})
		})
	}
}

// TestSingletonsNeverOverlap kills fifty leaders, during partitions, while clocks are up to 14% off
// the leader's.
func TestSingletonsNeverOverlap(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 3, Clients: 1, Seed: 18}, func(t *testing.T, c *Cluster) {
		r, l := rand.New(rand.NewPCG(18, 0)), watchHolders(t, c)
		for i, n := range c.Nodes {
			n.Machine.SetClockRate([]float64{0.86, 1.14}[i%2])
		}
		c.submit(c.Nodes[0], singletonJob(3, "1"))
		c.WaitRunning(c.Nodes[0], "db", 3, time.Minute)
		pause := func(limit time.Duration) { time.Sleep(time.Duration(r.Int64N(int64(limit)))) }
		allocs := func() int {
			seen := map[string]bool{}
			for _, h := range l.all() {
				seen[h.alloc] = true
			}
			return len(seen)
		}
		// Not every round leads to fencing, so continue until enough have.
		for round := 0; round < 10 || allocs() < 6 && round < 40; round++ {
			runs := l.all()
			c.Net.Isolate(runs[len(runs)-1-r.IntN(3)].node.Host)
			quiet := r.IntN(5)
			for kill := range 5 {
				pause(time.Second)
				if kill == quiet { // the next leader dies soon after it has fenced
					time.Sleep(13 * time.Second)
				}
				c.restartLeader(func() { pause(time.Second) })
			}
			c.Net.Heal()
			time.Sleep(5 * time.Second)
		}
		c.WaitRunning(c.Nodes[0], "db", 3, 10*time.Minute)
		if allocs() < 6 {
			t.Errorf("only %d allocations ran, so the faults caused too little fencing", allocs())
		}
	})
}

// restartLeader waits for a leader, kills it, and starts it again once down returns.
func (c *Cluster) restartLeader(down func()) {
	c.t.Helper()
	var leader *Node
	c.Eventually(time.Minute, func() error {
		if leader = c.Leader(); leader == nil {
			return errors.New("no leader")
		}
		return nil
	})
	leader.Crash()
	down()
	leader.Restart()
}
