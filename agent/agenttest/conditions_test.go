package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/state"
)

// hasConditions returns a check that the overview lists exactly these conditions, each as "NODE CODE".
func hasConditions(t *testing.T, via *Node, tolerance int, want ...string) func() error {
	return func() error {
		o, err := via.API.Overview(t.Context())
		if err != nil {
			return err
		}

		var got []string
		for _, p := range o.Problems {
			if p.Condition != "" {
				got = append(got, p.Subject.Name+" "+string(p.Condition))
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) || o.Cluster.MayFail != tolerance {
			return fmt.Errorf("got %q with tolerance %d, want %q with %d", got, o.Cluster.MayFail, want, tolerance)
		}
		return nil
	}
}

func TestNodeWithFailingDiskGetsNoNewWork(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		server, worker := c.Nodes[0], c.Nodes[1]
		run := func(j *state.Job) {
			if err := c.Run(server, j); err != nil {
				t.Fatal(err)
			}
		}
		run(Job("old", 2))
		c.WaitRunning(server, "old", 2, time.Minute)

		worker.ReadOnly.Store(true)
		c.Eventually(15*time.Second, hasConditions(t, server, 0, "n2 DiskFailing"))
		run(Job("web", 3))
		for _, a := range c.WaitRunning(server, "web", 3, time.Minute) {
			if a.NodeName == worker.Name {
				t.Errorf("%s was placed on the failing disk", a.Name)
			}
		}

		// If every disk fails, nothing is evicted, and a new job waits with the reason.
		server.ReadOnly.Store(true)
		c.Eventually(15*time.Second, hasConditions(t, server, 0, "n1 DiskFailing", "n2 DiskFailing"))
		run(Job("late", 1))
		time.Sleep(time.Minute)
		if c.Tasks() != 5 || c.Starts() != 5 {
			t.Errorf("%d tasks run after %d starts, want 5 and 5", c.Tasks(), c.Starts())
		}
		late, _, err := server.API.Job(t.Context(), "late", api.QueryOptions{})
		if err != nil || late.Blocked == nil || !strings.Contains(late.Blocked.Reason, "disk") {
			t.Errorf("the new job is %+v, %v; want it blocked by the disks", late, err)
		}

		worker.ReadOnly.Store(false)
		c.WaitRunning(server, "late", 1, 30*time.Second)
	})
}

func TestVoterThatRaftCannotReachIsReported(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		follower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%3]
		c.Always(30*time.Second, hasConditions(t, leader, 1))

		c.Net.Isolate(follower.Host, simnet.TCP)
		c.Eventually(25*time.Second, hasConditions(t, leader, 0, follower.Name+" NotReplicating"))

		c.Net.Heal()
		c.Eventually(time.Minute, hasConditions(t, leader, 1))
	})
}

func TestFailingSnapshotsOfEveryServerAreReported(t *testing.T) {
	blocker := filepath.Join(t.TempDir(), "backups")
	if err := os.WriteFile(blocker, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	configure := func(i int, cfg *config.Config) {
		cfg.Server.Snapshots.Interval = time.Hour
		cfg.Server.Snapshots.Directory = filepath.Join(blocker, fmt.Sprint(i))
	}

	inBubble(t, Options{Servers: 3, Config: configure}, func(t *testing.T, c *Cluster) {
		c.Eventually(30*time.Second,
			hasConditions(t, c.Nodes[0], 1, "n1 SnapshotsFailing", "n2 SnapshotsFailing", "n3 SnapshotsFailing"))

		if err := os.Remove(blocker); err != nil {
			t.Fatal(err)
		}
		c.Eventually(90*time.Second, hasConditions(t, c.Nodes[0], 1))
	})
}

// failWrites makes the open descriptors of a file read-only.
func failWrites(t *testing.T, path string) {
	readOnly, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()

	file, _ := readOnly.Stat()
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		fd, _ := strconv.Atoi(filepath.Base(link))
		if info, err := os.Stat(link); err != nil || !os.SameFile(info, file) || fd == int(readOnly.Fd()) {
			continue
		}
		if err := syscall.Dup3(int(readOnly.Fd()), fd, syscall.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFollowerThatCannotAppendServesNoOldRoutes(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		follower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%3]
		time.Sleep(2 * time.Minute) // until its node polls it rather than another server

		failWrites(t, filepath.Join(follower.Dir, "raft", "raft.wal"))
		web := Job("web", 3)
		web.Constraints = append(web.Constraints, state.Constraint{Operand: state.OperandDistinctHosts})
		web.TaskGroups[0].Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "8080"}}
		if err := c.Run(leader, web); err != nil {
			t.Fatal(err)
		}

		c.waitEndpoints("web", c.Nodes, 15*time.Second, follower)
		c.Eventually(15*time.Second, hasConditions(t, leader, 0, follower.Name+" RaftLogFailing"))
		if h := follower.agent.Health(); h.Server.OK {
			t.Errorf("the follower's health is %+v", h.Server)
		}
	})
}
