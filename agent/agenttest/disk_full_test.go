package agenttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestLeaderDiskFull checks that writes succeed while any server has disk space, and that writes that free space
// succeed even when all disks are nearly full.
func TestLeaderDiskFull(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[3]
		if err := c.Run(via, Job("web", 2)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(via, 2, 20*time.Second)
		first := c.Leader()
		first.Full.Store(true)
		if err := c.Run(via, Job("other", 1)); err != nil {
			t.Errorf("register a job while the leader's disk is nearly full: %v", err)
		}
		second := c.Leader()
		if second == nil || second == first {
			t.Fatalf("leadership was not transferred")
		}
		c.WaitSettled(via, 3, 20*time.Second)
		c.Eventually(10*time.Second, func() error { return c.checkFullDisks(via, first) })
		// The leader must step down even without a pending write, and must not transfer leadership to the other full
		// server.
		second.Full.Store(true)
		c.Eventually(10*time.Second, func() error {
			if l := c.Leader(); l == nil || l == first || l == second {
				return errors.New("no server with free disk space is the leader")
			}
			return nil
		})
		third := c.Leader()
		third.Full.Store(true)
		c.Eventually(10*time.Second, func() error { return c.checkFullDisks(via, first, second, third) })
		err := c.Run(via, Job("more", 1))
		if !errors.Is(err, api.ErrUnavailable) {
			t.Fatalf("register a job while all disks are nearly full: %v", err)
		}
		for _, n := range c.Servers() {
			if !strings.Contains(err.Error(), n.Name) || !strings.Contains(err.Error(), n.Dir) {
				t.Errorf("the error does not mention %s and %s: %v", n.Name, n.Dir, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if _, err := via.API.StopJob(ctx, "other", true, api.WriteOptions{}); err != nil {
			t.Errorf("stop a job: %v", err)
		}
		c.WaitSettled(via, 2, 20*time.Second)
		if _, err := via.API.CollectGarbage(ctx); err != nil {
			t.Errorf("collect garbage: %v", err)
		}
		first.Full.Store(false)
		c.Eventually(10*time.Second, func() error { return c.Run(via, Job("more", 1)) })
		if l := c.Leader(); l != first {
			t.Errorf("the leader is %s, want %s, which has disk space again", l.Name, first.Name)
		}
	})
}

// checkFullDisks returns nil if the agent reports a nearly full disk for exactly the given nodes.
func (c *Cluster) checkFullDisks(via *Node, nodes ...*Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	resp, err := via.API.AgentMembers(ctx)
	if err != nil {
		return err
	}
	want := map[string]string{}
	for _, n := range nodes {
		want[n.ID()] = n.Dir
	}
	for _, m := range resp.Members {
		if m.Full != want[m.ID] {
			return fmt.Errorf("the full directory of %s is %q, want %q", m.Name, m.Full, want[m.ID])
		}
	}
	return nil
}

// TestNodeThatCannotWriteStaysReady checks that a node stays in contact with the servers when it cannot write its
// identity file.
func TestNodeThatCannotWriteStaysReady(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		if err := os.Mkdir(filepath.Join(c.Nodes[1].Dir, "node.json.tmp"), 0o700); err != nil {
			t.Fatal(err)
		}
		for i := range 6 {
			if err := c.Run(c.Nodes[0], Job(fmt.Sprint("job", i), 1)); err != nil {
				t.Fatal(err)
			}
			c.Always(10*time.Second, func() error {
				status, err := c.NodeStatus(c.Nodes[0])
				if err == nil && status[c.Nodes[1].Name] != state.NodeStatusReady {
					err = fmt.Errorf("the node is %s", status[c.Nodes[1].Name])
				}
				if h := c.Nodes[1].agent.Health().Client; err == nil && !h.OK {
					err = fmt.Errorf("the node is unhealthy: %s", h.Message)
				}
				return err
			})
		}
	})
}
