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

// survey returns a server's assessment of a recovery from its Raft log.
func (c *Cluster) survey(n *Node) *api.RecoveryView {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	v, err := n.API.SurveyRecovery(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	return v
}

func (n *Node) recover(v *api.RecoveryView, force bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := n.API.Recover(ctx, &api.RecoverRequest{NodeID: v.NodeID, LastIndex: v.LastIndex, LastTerm: v.LastTerm,
		Force: force})
	return err
}

// WaitLeader waits until the cluster has a leader, and returns it.
func (c *Cluster) WaitLeader(limit time.Duration) *Node {
	c.t.Helper()
	var l *Node
	c.Eventually(limit, func() error {
		if l = c.Leader(); l == nil {
			return errors.New("no leader")
		}
		return nil
	})
	return l
}

// TestRecover recovers a cluster from its third server after the other two lose their data. No task may restart. The
// workers must reconnect automatically, as must the two servers once they start with empty disks.
func TestRecover(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprintf("survivor restarted=%v", restarted), func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 2, Config: serversOnly(3)},
				func(t *testing.T, c *Cluster) { testRecover(t, c, restarted) })
		})
	}
}

func testRecover(t *testing.T, c *Cluster, restarted bool) {
	survivor := c.Follower()
	if err := survivor.recover(c.survey(survivor), true); err == nil || !strings.Contains(err.Error(), "leader") {
		t.Fatalf("recovered a cluster that has a leader: %v", err)
	}
	if err := c.Run(c.Nodes[4], Job("web", 6)); err != nil {
		t.Fatal(err)
	}
	c.WaitSettled(c.Nodes[4], 6, 20*time.Second)
	time.Sleep(15 * time.Second)
	name, starts := clusterID(t, c), c.Starts()
	lost := []*Node{}
	for _, n := range c.Servers() {
		if n != survivor {
			n.Crash()
			lost = append(lost, n)
		}
	}
	if restarted {
		survivor.Crash()
		survivor.Restart()
	}
	lost[0].Wipe()
	lost[1].Wipe()
	lost[0].Restart() // one of the two is already back, with an empty disk
	time.Sleep(time.Minute)
	if c.Leader() != nil {
		t.Fatal("a leader was elected without a quorum")
	}
	v := c.survey(survivor)
	if v.Leader != "" || len(v.Servers) < 3 || len(v.Refusals) != 0 || len(v.Risks) < 2 || v.CommitIndex == 0 ||
		v.LastIndex < v.CommitIndex || v.InTouch == 0 {
		t.Errorf("survey: %+v", v)
	}
	if err := survivor.recover(&api.RecoveryView{NodeID: v.NodeID, LastIndex: v.LastIndex - 1, LastTerm: v.LastTerm},
		true); err == nil {
		t.Error("recovery succeeded with an index that does not match the survey")
	}
	if err := survivor.recover(v, false); err != nil {
		t.Fatal(err)
	}
	if l := c.WaitLeader(10 * time.Second); l != survivor {
		t.Fatalf("the leader is %s, want the survivor", l.Name)
	}
	if got := clusterID(t, c); got != name {
		t.Errorf("the cluster ID changed from %s to %s", name, got)
	}
	lost[1].Restart()
	c.WaitReady(time.Minute)
	c.WaitVoters(survivor, time.Minute, c.Servers()...)
	time.Sleep(5 * time.Second)
	c.WaitSettled(c.Nodes[3], 6, time.Minute)
	c.Always(30*time.Second, func() error { return c.Settled(c.Nodes[3], 6) })
	if got := c.Starts(); got != starts {
		t.Errorf("%d tasks were restarted", got-starts)
	}
	// The recovered cluster tolerates the loss of the survivor.
	survivor.Die()
	c.Eventually(15*time.Second, func() error { return c.Run(c.Nodes[3], Job("late", 0)) })
}

// TestRecoverRefuses checks recovery from a server with an outdated log. It is reported as a risk while the server is
// alone, and refused once a quorum exists.
func TestRecoverRefuses(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		old := c.Follower()
		old.Crash()
		for i := range 5 {
			if err := c.Run(c.Nodes[3], Job(fmt.Sprintf("job-%d", i), 0)); err != nil {
				t.Fatal(err)
			}
		}
		removed, newer := c.Leader(), (*Node)(nil)
		for _, n := range c.Servers() {
			if n != removed && n != old {
				newer = n
			}
		}
		removed.Crash()
		newer.Crash()
		old.Restart()
		time.Sleep(10 * time.Second)
		c.survey(old)
		// On its own, the server cannot know that a newer log exists, so it reports a risk.
		if v := c.survey(old); len(v.Refusals) != 0 || len(v.Risks) == 0 {
			t.Errorf("survey of the lone server: %+v", v)
		}
		newer.Restart()
		c.WaitLeader(30 * time.Second) // two of three are a quorum, and elect the server with the newer log
		if err := old.recover(c.survey(old), true); err == nil {
			t.Error("recovery succeeded although the cluster has a leader")
		}
		removed.Restart()
		c.WaitReady(30 * time.Second)
	})
}

// TestStaleServersAfterRecovery recovers a cluster while two servers are only offline. When they return, they must
// detect the recovery and stay out of the cluster, without affecting any task.
func TestStaleServersAfterRecovery(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 3, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		if err := c.Run(c.Nodes[4], Job("web", 6)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(c.Nodes[4], 6, 20*time.Second)
		survivor := c.Nodes[0]
		var lost []*Node
		for _, n := range c.Servers() {
			if n != survivor {
				n.Crash()
				lost = append(lost, n)
			}
		}
		time.Sleep(20 * time.Second)
		if err := survivor.recover(c.survey(survivor), false); err != nil {
			t.Fatal(err)
		}
		c.WaitLeader(10 * time.Second)
		c.WaitReady(time.Minute)
		if err := c.Run(c.Nodes[4], Job("since", 3)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(c.Nodes[4], 9, time.Minute)
		starts, term := c.Starts(), c.survey(survivor).LastTerm
		for _, n := range lost {
			n.Restart()
		}
		c.Eventually(time.Minute, func() error {
			for _, n := range lost {
				if h := n.agent.Health(); h.Server.OK || !strings.Contains(h.Server.Message, "recovered") {
					return fmt.Errorf("server %s reports %q", n.Name, h.Server.Message)
				}
			}
			return nil
		})
		c.Always(time.Minute, func() error {
			if l := c.Leader(); l != survivor {
				return errors.New("the survivor is not the leader")
			}
			return c.Settled(survivor, 9)
		})
		if got := c.Starts(); got != starts {
			t.Errorf("%d tasks were started", got-starts)
		}
		if got := c.survey(survivor).LastTerm; got != term {
			t.Errorf("the stale servers caused an election: the term rose from %d to %d", term, got)
		}
		for _, n := range lost { // follow the advice in the health message
			n.Stop()
			if err := os.RemoveAll(filepath.Join(n.Dir, "raft")); err != nil {
				t.Fatal(err)
			}
			n.Start()
		}
		c.WaitVoters(survivor, time.Minute, c.Servers()...)
		c.Always(10*time.Second, func() error { return c.Settled(lost[0], 9) })
	})
}

// TestEveryAddressChanged restarts all servers at new addresses, and then all nodes. The quorum must form
// automatically, and no task may restart.
func TestEveryAddressChanged(t *testing.T) {
	for name, config := range map[string]Options{
		"dedicated servers":        {Servers: 3, Clients: 2, Config: serversOnly(3)},
		"servers with allocations": {Servers: 3, Clients: 2},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, config, func(t *testing.T, c *Cluster) {
				if err := c.Run(c.Nodes[4], Job("web", 8)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(c.Nodes[4], 8, 20*time.Second)
				time.Sleep(30 * time.Second)
				starts := c.Starts()
				for round, movers := range [][]*Node{c.Servers(), c.Nodes} {
					for _, n := range movers {
						n.Crash()
					}
					for i, n := range movers {
						n.Move(fmt.Sprintf("10.%d.0.%d", round+5, i+1))
					}
					for _, n := range movers {
						n.Start()
					}
					c.WaitLeader(20 * time.Second)
					took := c.Eventually(time.Minute, func() error {
						for _, n := range c.Nodes {
							if n.agent.Self().Client && c.node(c.Leader(), n).PeerAddr != n.Host.IP()+":4647" {
								return fmt.Errorf("node %s is not registered at its new address", n.Name)
							}
						}
						return nil
					})
					c.WaitReady(time.Minute)
					t.Log("round", round, "all nodes were ready after", took)
					time.Sleep(5 * time.Second)
					c.WaitSettled(c.Nodes[4], 8, time.Minute)
					c.Always(20*time.Second, func() error { return c.Settled(c.Nodes[3], 8) })
					if got := c.Starts(); got != starts {
						t.Errorf("round %d: %d tasks were restarted", round, got-starts)
					}
					c.waitRaftAddresses(c.Servers()...)
				}
			})
		})
	}
}

// waitRaftAddresses waits until the Raft configuration has the servers' current addresses.
func (c *Cluster) waitRaftAddresses(servers ...*Node) {
	c.t.Helper()
	c.Eventually(time.Minute, func() error {
		var text string
		for _, s := range servers {
			text += s.agent.Self().Stats["raft"]["latest_configuration"]
		}
		for _, s := range servers {
			if !strings.Contains(text, s.Host.IP()+":4647") {
				return fmt.Errorf("%s is not at %s in %s", s.Name, s.Host.IP(), text)
			}
		}
		return nil
	})
}

// TestCloneAtAnotherAddressIsRefused checks that a copy of a data directory is not mistaken for a node that has moved
// while the original host is still up.
func TestCloneAtAnotherAddressIsRefused(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		if err := c.Run(c.Nodes[0], Job("web", 8)); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(c.Nodes[0], 8, 20*time.Second)
		original := c.Nodes[3]
		id := original.ID()
		original.Crash() // the agent is down, but its host is up
		copied := c.Add(false)
		if err := os.CopyFS(copied.Dir, os.DirFS(original.Dir)); err != nil {
			t.Fatal(err)
		}
		if err := copied.TryStart(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if nodes, err := c.listNodes(c.Nodes[0]); err != nil || nodes[id].Status == state.NodeStatusReady {
			t.Errorf("a clone replaced the original node: %+v, %v", nodes[id], err)
		}
		if got := len(copied.Machine.Running()); got != 0 {
			t.Errorf("%d tasks are running on the clone", got)
		}
		copied.Stop()
	})
}

// TestLoneStaleServerIsNotAdded restarts one server with its old log after a recovery. It has no Raft snapshot and no
// leader, so its state has no epoch. As one of two voters, it would end the quorum when its log is moved away.
func TestLoneStaleServerIsNotAdded(t *testing.T) {
	inBubble(t, Options{Servers: 3, Config: serversOnly(3)}, func(t *testing.T, c *Cluster) {
		survivor, late := c.Nodes[0], c.Nodes[1]
		time.Sleep(5 * time.Second)
		late.Crash()
		c.Nodes[2].Crash()
		time.Sleep(20 * time.Second)
		if err := survivor.recover(c.survey(survivor), false); err != nil {
			t.Fatal(err)
		}
		c.WaitLeader(10 * time.Second)

		late.Restart()
		c.Always(20*time.Second, func() error {
			conf, _, err := survivor.API.RaftConfiguration(t.Context(), api.QueryOptions{})
			if err == nil && len(conf.Servers) != 1 {
				err = fmt.Errorf("the servers are %+v, want only the survivor", conf.Servers)
			}
			return err
		})
		if h := late.agent.Health().Server; h.OK || !strings.Contains(h.Message, "recovered") {
			t.Errorf("the stale server reports %q", h.Message)
		}

		late.Stop()
		if err := os.RemoveAll(filepath.Join(late.Dir, "raft")); err != nil {
			t.Fatal(err)
		}
		late.Start()
		c.WaitVoters(survivor, time.Minute, survivor, late)
	})
}
