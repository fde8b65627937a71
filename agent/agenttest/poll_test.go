package agenttest

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestAllocStoppedBeforeNodeReceivesIt checks that allocations that are stopped before their node has received them
// still complete. On its next poll, the node reports that it never ran them. Until then, they count against its
// capacity.
func TestAllocStoppedBeforeNodeReceivesIt(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via, node := c.Nodes[0], c.Nodes[3]
		if err := c.Run(via, onNode(Job("web", 2), node)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 2, 20*time.Second)
		before := c.Starts()
		c.Net.Freeze(node.Host)
		if err := c.Run(via, onNode(Job("late", 3), node)); err != nil {
			t.Fatal(err)
		}
		var placed []api.AllocListItem
		c.Eventually(2*time.Second, func() (err error) {
			if placed, err = c.Allocs(via, "late"); err == nil && len(placed) != 3 {
				err = fmt.Errorf("%d allocations are placed", len(placed))
			}
			return err
		})
		if _, err := via.API.StopJob(t.Context(), "late", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(8 * time.Second)
		c.Net.Thaw(node.Host)
		c.WaitReady(30 * time.Second)
		c.Eventually(20*time.Second, func() error {
			allocs, err := c.Allocs(via, "late")
			for _, a := range allocs {
				if a.DesiredStatus != state.DesiredStop || a.ClientStatus != state.ClientComplete {
					err = fmt.Errorf("allocation %s has desired status %s and client status %s, want stop and complete",
						a.ID, a.DesiredStatus,
						a.ClientStatus)
				}
			}
			return err
		})
		c.WaitSettled(via, 2, 20*time.Second)
		if got := c.Starts(); got > before {
			t.Errorf("%d tasks of stopped allocations were started", got-before)
		}
	})
}

// TestPurgedJobLeavesNoDirectory checks that the allocation directories of a purged job are removed soon after the
// node's final report deletes its rows.
func TestPurgedJobLeavesNoDirectory(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		if err := c.Run(via, Job("web", 3)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 3, 20*time.Second)
		dirs := func(want int) error {
			found, err := filepath.Glob(filepath.Join(via.Dir, "client/allocs/*"))
			if err == nil && len(found) != want {
				err = fmt.Errorf("%d directories, want %d", len(found), want)
			}
			return err
		}
		if err := dirs(3); err != nil {
			t.Fatal(err)
		}
		if _, err := via.API.StopJob(t.Context(), "web", true, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(15*time.Second, func() error { return dirs(0) })
	})
}

// TestUnknownTaskIsRemoved checks that a node queries the servers about an unknown task and removes it, while its other
// tasks keep running.
func TestUnknownTaskIsRemoved(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		via, node := c.Nodes[0], c.Nodes[1]
		if err := c.Run(via, onNode(Job("web", 3), node)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 3, 20*time.Second)
		before := c.Starts()
		unknown := runtime.TaskID{AllocID: uuid.New().String(), Task: "t"}
		if err := node.Machine.Put(runtime.TaskSpec{ID: unknown}); err != nil {
			t.Fatal(err)
		}
		c.Eventually(90*time.Second, func() error {
			if n := len(node.Machine.Running()); n != 3 {
				return fmt.Errorf("%d tasks are running on the node, want 3", n)
			}
			return nil
		})
		c.Always(10*time.Second, func() error { return c.Settled(via, 3) })
		if got := c.Starts(); got > before {
			t.Errorf("%d tasks were restarted", got-before)
		}
	})
}

// TestEmptyPollsChangeNothing checks that a long series of empty poll responses neither stops nor starts a task.
func TestEmptyPollsChangeNothing(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		if err := c.Run(via, Job("web", 8)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 8, 20*time.Second)
		before := c.Starts()
		c.Always(3*time.Minute, func() error { return c.Settled(via, 8) })
		if got := c.Starts(); got != before {
			t.Errorf("%d tasks were started", got-before)
		}
	})
}
