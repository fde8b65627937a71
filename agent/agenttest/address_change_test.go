package agenttest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
)

// The whole cluster was off, so the node was never marked down, and gossip reaches it at its new address.
func TestNodeBootsWithANewAddress(t *testing.T) {
	for name, o := range map[string]Options{"the only node": {Servers: 1}, "a worker": {Servers: 1, Clients: 1}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, o, func(t *testing.T, c *Cluster) {
				server, moved := c.Nodes[0], c.Nodes[len(c.Nodes)-1]
				if err := c.Run(server, Job("web", 2)); err != nil {
					t.Fatal(err)
				}
				c.WaitSettled(server, 2, time.Minute)

				for _, n := range c.Nodes {
					n.Die()
				}
				moved.Move("10.5.0.1")
				for _, n := range c.Nodes {
					n.Restart()
				}

				c.WaitSettled(server, 2, time.Minute)
				if got, want := c.node(server, moved).PeerAddr, "10.5.0.1:4647"; got != want {
					t.Errorf("the node is registered at %s, want %s", got, want)
				}
			})
		})
	}
}

func TestMachinesOfASecureClusterMove(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for name, moves := range map[string]map[int]string{
		"leader":                 {0: "10.5.0.1"},
		"two servers swap":       {0: "10.0.0.2", 1: "10.0.0.1"},
		"server and worker swap": {2: "10.0.0.4", 3: "10.0.0.3"},
		"all":                    {0: "10.5.0.1", 1: "10.5.0.2", 2: "10.5.0.3", 3: "10.5.0.4"},
	} {
		t.Run(name, func(t *testing.T) {
			inIdentifiedCluster(t, func(t *testing.T, c *secureCluster) {
				for i := range moves {
					c.Nodes[i].Die()
				}
				if name == "leader" { // as if it had died right after the others joined
					if err := os.RemoveAll(filepath.Join(c.Nodes[0].Dir, "members.json")); err != nil {
						t.Fatal(err)
					}
				}
				for _, i := range slices.Sorted(maps.Keys(moves)) {
					c.Nodes[i].Move(moves[i])
					c.Nodes[i].Restart()
				}
				if name == "all" {
					followJoinAdvice(t, c.Nodes[3], c.Nodes[:3])
				}

				time.Sleep(45 * time.Second)
				c.WaitReady(time.Second)
				for _, n := range c.Nodes {
					if got := c.node(n, n).PeerAddr; got != n.Host.IP()+":4647" {
						t.Errorf("%s is registered at %s", n.Name, got)
					}
					if m, err := trust.Load(n.Dir); err != nil || m.WebDue(n.Host.IP(), time.Now()) {
						t.Errorf("the API certificate of %s does not cover its address: %v", n.Name, err)
					}
				}
				raft := c.Leader().agent.Self().Stats["raft"]["latest_configuration"]
				for _, n := range c.Nodes[:3] {
					if !strings.Contains(raft, n.ID()+" Address:"+n.Host.IP()) {
						t.Errorf("%s is not at %s in %s", n.ID(), n.Host.IP(), raft)
					}
				}
				c.Eventually(30*time.Second, hasConditions(t, c.Nodes[0], 1))
			})
		})
	}
}

// followJoinAdvice checks that every machine suggests `server join`, and runs the worker's suggestion on the servers.
func followJoinAdvice(t *testing.T, worker *Node, servers []*Node) {
	addr := worker.Host.IP() + ":4648"
	_, err := worker.Root().Overview(t.Context())
	if e := new(api.Error); !errors.As(err, &e) || !strings.Contains(e.Next, "drover server join "+addr) {
		t.Errorf("the worker's error is %v", err)
	}
	o, err := servers[0].Root().StaleOverview(t.Context())
	if err != nil || !strings.Contains(fmt.Sprint(o.Problems), "drover server join "+servers[0].Host.IP()) {
		t.Errorf("the server's overview is %+v, %v", o, err)
	}

	for _, n := range servers {
		if _, err := n.Root().JoinAgents(t.Context(), []string{addr}); err != nil {
			t.Errorf("join on %s: %v", n.Name, err)
		}
	}
}

func TestRetryJoinGetsPastDeadAddresses(t *testing.T) {
	deadFirst := func(i int, c *config.Config) {
		if i == 3 {
			c.Server.RetryJoin = []string{"10.0.0.2", "10.0.0.3", "10.0.0.1"}
		}
	}
	inBubble(t, Options{Servers: 1, Clients: 2, Config: deadFirst}, func(t *testing.T, c *Cluster) {
		n := c.Add(false)
		c.Split([]*Node{n}, c.Nodes[1:3])
		n.Start()
		c.WaitStatus(c.Nodes[0], "ready", time.Minute, n)
	})
}

// An agent listens on all interfaces, so it still responds on the one that it no longer advertises.
func TestNodeMovesToAnotherInterface(t *testing.T) {
	advertised := ""
	o := Options{Servers: 1, Clients: 1, Config: func(_ int, c *config.Config) { c.Advertise.RPC = advertised }}
	inBubble(t, o, func(t *testing.T, c *Cluster) {
		server, moved := c.Nodes[0], c.Nodes[1]
		c.WaitSettled(server, 0, time.Minute)

		moved.Stop()
		advertised = "10.5.0.1:4647"
		moved.Start()
		time.Sleep(5 * time.Second)

		if got := c.node(server, moved).PeerAddr; got != advertised {
			t.Errorf("the node is registered at %s, want %s", got, advertised)
		}
	})
}

// Gossip refuses the new address until the old one is dead, so the worker must announce it again.
func TestWorkerAnnouncesItsNewAddress(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"no saved members": os.RemoveAll,
		"outdated members": func(path string) error {
			return os.WriteFile(path, []byte(`{"Members": ["10.5.0.1:1"]}`), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
				worker := c.Nodes[3]
				id := worker.ID()
				worker.Die()
				if err := change(filepath.Join(worker.Dir, "members.json")); err != nil {
					t.Fatal(err)
				}
				worker.Move("10.5.0.1")
				worker.Restart()

				hasMoved := func(m api.Member) bool {
					return m.ID == id && m.Status == api.MemberAlive && m.PeerAddr == "10.5.0.1:4647"
				}
				c.Eventually(28*time.Second, func() error { // memberlist's own first sync is after 30 s or more
					if members := c.Nodes[0].agent.Members(); !slices.ContainsFunc(members, hasMoved) {
						return fmt.Errorf("the server lists %+v", members)
					}
					return nil
				})
			})
		})
	}
}

// An announcement costs a full sync every two seconds. The agent saves its address only once that has ended.
func TestOnlyAMovedNodeAnnouncesItsAddress(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		worker := c.Nodes[1]
		expect := func(when string, after time.Duration, announcing bool) {
			time.Sleep(after)
			var saved struct{ Self string }
			data, err := os.ReadFile(filepath.Join(worker.Dir, "members.json"))
			if err = errors.Join(err, json.Unmarshal(data, &saved)); err != nil || (saved.Self == "") != announcing {
				t.Errorf("%s: saved %s (%v), want announcing = %t", when, data, err, announcing)
			}
		}
		expect("a new node", 20*time.Second, false)

		worker.Die()
		worker.Move("10.5.0.1")
		worker.Restart()
		expect("after a move", 20*time.Second, true)

		worker.Die()
		worker.Restart()
		expect("after another restart", 20*time.Second, true)
		expect("in the end", 90*time.Second, false)
	})
}
