package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// apart is a cluster whose servers run no work, so that what is done to them is done to them alone.
type apart struct {
	h                *testbed.Testbed
	servers, workers []*testbed.Node
	web              work            // what the workers run: containers, or without root plain processes
	ran              map[string]bool // its processes
}

// newApart creates a cluster of three servers and two workers, and runs the job.
func newApart(t *testing.T, open bool) *apart {
	t.Helper()
	s := &apart{web: work{id: "web", copies: 4}}
	driver := testbed.DriverExec
	if testbed.Inside() && testbed.OuterUID() == 0 {
		s.web.image = helloImage(t)
		driver = testbed.DriverContainerd
	}
	s.h = form(t, testbed.Options{Servers: 3, Clients: 2, Driver: driver, ServersOnly: true, Open: open})
	s.servers, s.workers = s.h.Nodes[:3], s.h.Nodes[3:]
	command(t, s.workers[0], 0, "job", "run", s.web.file(t))
	settled(t, s.workers[0], "web", 4)
	if s.ran = started(s.workers); len(s.ran) != 4 {
		t.Fatalf("processes: %v, want 4", s.ran)
	}
	return s
}

// TestServersAreLost: whatever befalls the servers, no container is touched.
func TestServersAreLost(t *testing.T) {
	t.Parallel()
	s := newApart(t, false)
	inTurn(t, []chapter{
		{"all move", s.move},
		{"a majority is away", s.majorityAway},
		{"two lose their data", s.recover},
		{"the new servers go on alone", s.withoutSurvivor},
	})
}

// whole waits until the cluster is as it was: all nodes ready, and the same processes on them.
func (s *apart) whole(t *testing.T) {
	t.Helper()
	if _, err := s.h.WaitReady(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}
	settled(t, s.workers[1], "web", 4)
	sameProcesses(t, s.workers, s.ran)
}

// started names every process of hello on the nodes for ever: PID and start time.
func started(nodes []*testbed.Node) map[string]bool {
	out := map[string]bool{}
	for _, n := range nodes {
		for _, p := range testbed.Named(n.Processes(), filepath.Base(env.hello)) {
			out[fmt.Sprintf("%s/%d@%d", n.Name, p.PID, p.Start)] = true
		}
	}
	return out
}

// sameProcesses fails when a process that ran is gone or another one runs.
func sameProcesses(t *testing.T, nodes []*testbed.Node, before map[string]bool) {
	t.Helper()
	after := started(nodes)
	for p := range before {
		if !after[p] {
			t.Errorf("process %s was ended", p)
		}
	}
	for p := range after {
		if !before[p] {
			t.Errorf("process %s was started", p)
		}
	}
}

// written waits until servers have written a file of their data directory.
func written(t *testing.T, name string, ok func(text string) bool, on ...*testbed.Node) {
	t.Helper()
	eventually(t, 40*time.Second, name, func(context.Context) error {
		for _, n := range on {
			text, err := os.ReadFile(filepath.Join(n.Dir, "data", name))
			if err != nil {
				return err
			}
			if !ok(string(text)) {
				return fmt.Errorf("on %s: %s", n.Name, text)
			}
		}
		return nil
	})
}

func endAgent(t *testing.T, n *testbed.Node, sig syscall.Signal) {
	t.Helper()
	if err := n.SignalAgent(sig); err != nil {
		t.Fatal(err)
	}
	if _, err := n.AgentEnd(t.Context(), 20*time.Second); err != nil {
		t.Fatal(err)
	}
}

// settled waits until the allocations of a job run and answer, and nothing was started beside them.
func settled(t *testing.T, ask *testbed.Node, job string, copies int) {
	t.Helper()
	eventually(t, 90*time.Second, "allocations of "+job, answers(job, copies, ask, nil))
}

// move: all servers stop, get other addresses and start again. The quorum forms by itself, and the nodes that ran on
// find it.
func (s *apart) move(t *testing.T) {
	h := s.h
	workers := s.workers
	servers := s.servers
	written(t, "members.json", func(text string) bool { return strings.Count(text, ":4648") == 5 }, servers...)
	for _, n := range servers {
		endAgent(t, n, syscall.SIGTERM)
	}
	for _, n := range servers {
		if err := n.Move(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range servers {
		if err := n.StartAgent(); err != nil {
			t.Fatal(err)
		}
	}
	took := eventually(t, time.Minute, "a leader", func(ctx context.Context) error {
		_, err := h.Leader(ctx)
		return err
	})
	t.Log("a leader after", took)
	took = eventually(t, 2*time.Minute, "every node finds the servers", func(ctx context.Context) error {
		for _, w := range workers {
			health, err := w.API.AgentHealth(ctx)
			if err != nil {
				return err
			}
			if !health.Client.OK {
				return errors.New(w.Name + ": " + health.Client.Message)
			}
		}
		return nil
	})
	t.Log("every node is in touch after", took)
	s.whole(t)
	after := work{id: "after", copies: 1, image: s.web.image}
	command(t, workers[1], 0, "job", "run", after.file(t))
	command(t, workers[1], 0, "job", "stop", "--purge", after.id)
}

// majorityAway: of three servers one is left. It reads from its own state, and says so; it refuses writes in time.
func (s *apart) majorityAway(t *testing.T) {
	left := s.servers[0]
	for _, n := range s.servers[1:] {
		if err := n.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, 10*time.Second, "the leader is missed", func(ctx context.Context) error {
		_, meta, err := left.API.Jobs(ctx, api.QueryOptions{Stale: true})
		if err == nil && meta.KnownLeader {
			err = errors.New("a leader is known")
		}
		return err
	})
	jobs, meta, err := left.API.Jobs(t.Context(), api.QueryOptions{Stale: true})
	if err != nil || len(jobs) == 0 || meta.KnownLeader || meta.LastContact <= 0 {
		t.Errorf("stale read: %d jobs, %+v, %v; want some, no leader, the age of what was read", len(jobs), meta, err)
	}
	out := command(t, left, 0, "job", "status", "--stale")
	says(t, out, "web", "the cluster has no leader", "ago")
	start := time.Now()
	out = command(t, left, 1, "job", "run", "--detach", work{id: "late"}.file(t))
	if took := time.Since(start); took > busy*5*time.Second {
		t.Errorf("the write was refused after %s, want 5 s and a little", took)
	}
	says(t, out, "leader", "majority")
	sameProcesses(t, s.workers, s.ran)
	if err := s.servers[1].StartAgent(); err != nil {
		t.Fatal(err)
	}
	eventually(t, 20*time.Second, "writes are taken again", func(ctx context.Context) error {
		out, err := left.Drover(ctx, "job", "run", "--detach", work{id: "late"}.file(t))
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		return err
	})
	if err := s.servers[2].StartAgent(); err != nil {
		t.Fatal(err)
	}
	s.whole(t)
}

// recover: two of three servers lose their data. `operator recover` on the third brings the cluster back.
func (s *apart) recover(t *testing.T) {
	h, survivor := s.h, s.servers[0]
	says(t, command(t, survivor, 1, "operator", "recover", "--yes"), "has a leader")
	written(t, "standing.json", func(text string) bool { return strings.Contains(text, "Commit") }, survivor)
	for _, n := range h.Nodes[1:3] {
		endAgent(t, n, syscall.SIGKILL)
		if err := os.RemoveAll(filepath.Join(n.Dir, "data")); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.Nodes[1].StartAgent(); err != nil { // one of them comes back with nothing
		t.Fatal(err)
	}
	eventually(t, 30*time.Second, "the survivor knows that it is alone", func(ctx context.Context) error {
		v, err := survivor.API.SurveyRecovery(ctx)
		if err == nil && v.Leader != "" {
			err = errors.New("there is a leader at " + v.Leader)
		}
		return err
	})
	says(t, command(t, survivor, 0, "operator", "recover", "--dry-run"), "known committed", "does not answer",
		"at risk", "kept:")
	says(t, command(t, survivor, 1, "operator", "recover"), "at risk", "--yes")
	says(t, command(t, survivor, 0, "operator", "recover", "--yes"), "at risk", "with server m1 alone")
	eventually(t, 20*time.Second, "the survivor leads", func(ctx context.Context) error {
		l, err := h.Leader(ctx)
		if err == nil && l != survivor {
			err = errors.New(l.Name + " leads")
		}
		return err
	})
	if err := h.Nodes[2].StartAgent(); err != nil {
		t.Fatal(err)
	}
	took := eventually(t, time.Minute, "three servers vote", func(ctx context.Context) error {
		conf, _, err := survivor.API.RaftConfiguration(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		voters := 0
		for _, p := range conf.Servers {
			if p.Voter {
				voters++
			}
		}
		if voters != 3 || len(conf.Servers) != 3 {
			return fmt.Errorf("%d of %d servers vote", voters, len(conf.Servers))
		}
		return nil
	})
	t.Log("three servers vote after", took)
	s.whole(t)
}

// withoutSurvivor: the servers that came after the recovery are a majority by themselves.
func (s *apart) withoutSurvivor(t *testing.T) {
	if err := s.servers[0].KillAgent(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, 30*time.Second, "the other two go on", func(ctx context.Context) error {
		_, err := s.workers[1].API.StopJob(ctx, "web", true, api.WriteOptions{})
		return err
	})
}

// TestRestoreIntoAnotherCluster: a snapshot of one cluster runs the same jobs in another, the first one notices
// nothing, files are the same byte for byte, and one that was cut or changed is refused.
func TestRestoreIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	h := form(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverExec})
	old := h.Nodes
	const soon = "update {\n      min_healthy_time = \"0s\"\n    }"
	command(t, old[1], 0, "job", "run", work{id: "web", copies: 3, group: soon}.file(t))
	command(t, old[1], 0, "job", "run", work{id: "side", copies: 1, group: soon}.file(t))
	settled(t, old[0], "web", 3)
	settled(t, old[0], "side", 1)
	rolledOut(t, old[0], "web", "side")
	before := started(old)
	dir := t.TempDir()
	first := filepath.Join(dir, "1.snap")
	second := filepath.Join(dir, "2.snap")
	third := filepath.Join(dir, "3.snap")
	command(t, old[0], 0, "operator", "snapshot", "save", first)
	command(t, old[0], 0, "operator", "snapshot", "restore", first)
	settled(t, old[0], "web", 3)
	command(t, old[1], 0, "operator", "snapshot", "save", second)
	sameFile(t, first, second)
	sameProcesses(t, old, before)

	young, err := h.AddCluster(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.WaitReadyAt(t.Context(), time.Minute, young); err != nil {
		t.Fatal(err)
	}
	says(t, command(t, young[1], 0, "operator", "snapshot", "restore", first), "restored", "own nodes")
	settled(t, young[0], "web", 3)
	settled(t, young[1], "side", 1)
	if got := len(started(young)); got != 4 {
		t.Errorf("%d processes run in the new cluster, want 4", got)
	}
	sameProcesses(t, old, before)
	rolledOut(t, young[0], "web", "side")
	command(t, young[0], 0, "operator", "snapshot", "save", third)
	refuseDamaged(t, young[0], third)
	settled(t, young[0], "web", 3)
	settled(t, old[0], "web", 3)
	sameProcesses(t, old, before)
}

// rolledOut waits until the cluster calls jobs healthy: it has nothing more to note about them then.
func rolledOut(t *testing.T, ask *testbed.Node, jobs ...string) {
	t.Helper()
	for _, id := range jobs {
		eventually(t, 30*time.Second, id+" is rolled out", func(ctx context.Context) error {
			d, _, err := ask.API.JobDeployment(ctx, id, api.QueryOptions{})
			if err == nil && d.Status != state.RolloutSuccessful {
				err = fmt.Errorf("it is %s", d.Status)
			}
			return err
		})
	}
}

func sameFile(t *testing.T, a, b string) {
	t.Helper()
	x, err := os.ReadFile(a)
	if err != nil {
		t.Fatal(err)
	}
	y, err := os.ReadFile(b)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(x, y) {
		t.Errorf("saved, restored and saved again:\n%s\n%s", x, y)
	}
}

// refuseDamaged sends a server 1,000 damaged files past the command line, which would not send them.
func refuseDamaged(t *testing.T, n *testbed.Node, path string) {
	t.Helper()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 1000 {
		at := rng.IntN(len(whole))
		data := whole[:at]
		if i%2 == 0 {
			data = bytes.Clone(whole)
			data[at] ^= 1 << rng.IntN(8)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		_, err := n.API.RestoreSnapshot(ctx, bytes.NewReader(data), int64(len(data)))
		cancel()
		var refusal *api.Error
		if !errors.As(err, &refusal) || refusal.Code != api.CodeInvalid {
			t.Fatalf("a file damaged at %d (%d bytes): %v, want it refused", at, len(data), err)
		}
	}
	again := filepath.Join(t.TempDir(), "again.snap")
	command(t, n, 0, "operator", "snapshot", "save", again)
	sameFile(t, path, again)
	if out := command(t, n, 0, "operator", "snapshot", "inspect", again); !strings.Contains(out, "Jobs") {
		t.Error(out)
	}
}
