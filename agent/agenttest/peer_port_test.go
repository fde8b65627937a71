package agenttest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// namesNode returns a check that an agent reports a problem of the node n, or fails with an error that names it.
func namesNode(t *testing.T, via, n *Node) func() error {
	return func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		o, err := via.API.StaleOverview(ctx)
		if via == n && errors.Is(err, api.ErrNoLeader) && strings.Contains(err.Error(), "node "+n.Name) {
			return nil
		}
		about := func(p state.Problem) bool { return p.Subject.ID == n.ID() }
		if err == nil && !slices.ContainsFunc(o.Problems, about) {
			err = fmt.Errorf("%s does not report %s: %+v", via.Name, n.Name, o.Problems)
		}
		return err
	}
}

func (c *Cluster) blockPeerPort(n *Node, inbound bool) {
	for _, other := range c.Others(n) {
		if inbound {
			c.Net.BlockPort(other.Host, n.Host, 4647)
		} else {
			c.Net.BlockPort(n.Host, other.Host, 4647)
		}
	}
}

func TestBlockedPeerPortIsReportedEverywhere(t *testing.T) {
	for _, role := range []string{"leader", "follower", "worker"} {
		for _, inbound := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s inbound=%t", role, inbound), func(t *testing.T) {
				inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
					time.Sleep(5 * time.Second)
					n := map[string]*Node{"leader": c.Leader(), "follower": c.Follower(), "worker": c.Nodes[3]}[role]
					good := c.Others(n)[0]

					c.blockPeerPort(n, inbound)
					time.Sleep(24 * time.Second)
					for _, via := range c.Nodes {
						c.Eventually(0, namesNode(t, via, n))
					}
					if err := c.Run(good, Job("web", 4)); err != nil {
						t.Fatal(err)
					}
					c.WaitSettled(good, 4, 20*time.Second)

					c.Net.Heal()
					c.Eventually(time.Minute, hasConditions(t, n, 1))
					c.WaitReady(30 * time.Second)
				})
			})
		}
	}
}

func TestBlockedPortDoesNotExplainFailingLog(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		leader, follower := c.Nodes[0], c.Nodes[1]
		failWrites(t, filepath.Join(follower.Dir, "raft", "raft.wal"))
		c.blockPeerPort(follower, false)
		c.WaitStatus(leader, state.NodeStatusDisconnected, time.Minute, follower)
		time.Sleep(20 * time.Second)

		o, err := leader.Root().Overview(t.Context())
		c.succeed(nil, err)
		isRoot := func(p state.Problem) bool { return p.Condition == state.ConditionRaftLogFailing && p.Cause == "" }
		if !slices.ContainsFunc(o.Problems, isRoot) {
			t.Errorf("the log is not a separate problem: %+v", o.Problems)
		}
	})
}

// followAgentLog streams an agent's log without a token. The channel receives the error with which the stream ends.
func followAgentLog(t *testing.T, n *Node) <-chan error {
	stream, err := n.API.Monitor(t.Context(), api.AgentRef{}, api.MonitorRequest{Follow: true})
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error, 1)
	go func() { // ends with the stream
		defer stream.Close()
		_, err := io.Copy(io.Discard, stream)
		ended <- err
	}()
	return ended
}

func TestOutdatedServerRejectsRevokedPermissions(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(*testing.T, *Cluster, *Node)
		want  error
	}{
		"cannot append": {func(t *testing.T, _ *Cluster, n *Node) {
			failWrites(t, filepath.Join(n.Dir, "raft", "raft.wal"))
		}, api.ErrForbidden},
		"cannot append or connect": {func(t *testing.T, c *Cluster, n *Node) {
			failWrites(t, filepath.Join(n.Dir, "raft", "raft.wal"))
			c.blockPeerPort(n, false)
		}, api.ErrNoLeader},
		"inbound": {func(_ *testing.T, c *Cluster, n *Node) { c.blockPeerPort(n, true) }, api.ErrForbidden},
		"both directions": {func(_ *testing.T, c *Cluster, n *Node) {
			c.blockPeerPort(n, true)
			c.blockPeerPort(n, false)
		}, api.ErrNoLeader},
	} {
		t.Run(name, func(t *testing.T) {
			inSecureBubble(t, func(t *testing.T, c *secureCluster) {
				c.joinAll()
				leader, follower := c.Nodes[0], c.Nodes[1]
				viewer := &api.ACLTokenRequest{Policies: []string{"viewer"}}
				token, err := leader.Root().CreateACLToken(t.Context(), viewer)
				c.succeed(nil, err)
				ended := followAgentLog(t, follower)
				time.Sleep(time.Second)

				tt.fault(t, c.Cluster, follower)
				if err := c.Run(leader, Job("web", 1)); err != nil {
					t.Fatal(err)
				}
				c.succeed(leader.Root().DeleteACLPolicy(t.Context(), state.PolicyAnonymous, api.WriteOptions{}))
				c.succeed(leader.Root().RevokeACLToken(t.Context(), token.AccessorID, api.WriteOptions{}))
				time.Sleep(11 * time.Second)

				if len(ended) == 0 {
					t.Error("a stream with revoked permissions is still open")
				} else if <-ended == nil {
					t.Error("an interrupted stream appears complete")
				}

				stale := api.QueryOptions{Stale: true}
				_, _, err = follower.API.Jobs(t.Context(), stale)
				// A server that still gets heartbeats asks the leader, and may wait in vain.
				timedOut := name == "cannot append or connect" && errors.Is(err, api.ErrTimeout)
				if !errors.Is(err, tt.want) && !timedOut {
					t.Errorf("a read with revoked permissions: %v, want %v", err, tt.want)
				}
				jobs, _, err := follower.Root().Jobs(t.Context(), stale)
				if err != nil || errors.Is(tt.want, api.ErrForbidden) && len(jobs) != 1 {
					t.Errorf("root reads %d jobs, %v", len(jobs), err)
				}
				proxied := follower.catalog().with("X-Consul-Token", token.SecretID)
				proxied.header.Set("X-Forwarded-For", "192.0.2.1") // so that the address grants no access
				if res := proxied.get("catalog/services"); res.status < http.StatusBadRequest {
					t.Errorf("the catalog with a revoked token: %+v", res)
				}
				if follower.agent.Health().Server.OK {
					t.Error("the server reports itself as healthy")
				}
			})
		})
	}
}

func TestWorkersTestThePeerPortOfTheOnlyServer(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 2}, func(t *testing.T, c *Cluster) {
		server := c.Nodes[0]
		c.blockPeerPort(server, true)
		c.Eventually(25*time.Second, namesNode(t, server, server))

		c.Net.Heal()
		c.Eventually(30*time.Second, hasConditions(t, server, 0))
	})
}

func TestDeadServersAreNotTakenForABlockedPort(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		c.Nodes[1].Die()
		c.Nodes[2].Die()

		for range 30 {
			time.Sleep(time.Second)
			o, err := c.Nodes[0].API.StaleOverview(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range o.Problems {
				if p.Condition == state.ConditionServersUnreachable {
					t.Fatalf("health blames the network: %s", p.Why)
				}
			}
		}
	})
}
