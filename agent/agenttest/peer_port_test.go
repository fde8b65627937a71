package agenttest

import (
	"context"
	"errors"
	"fmt"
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

func TestOutdatedServerRejectsRevokedPermissions(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(*testing.T, *Cluster, *Node)
		want  error
	}{
		"cannot append": {func(t *testing.T, _ *Cluster, n *Node) {
			failWrites(t, filepath.Join(n.Dir, "raft", "raft.wal"))
		}, api.ErrForbidden},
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
				tt.fault(t, c.Cluster, follower)
				if err := c.Run(leader, Job("web", 1)); err != nil {
					t.Fatal(err)
				}
				_, err := leader.Root().DeleteACLPolicy(t.Context(), state.PolicyAnonymous, api.WriteOptions{})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(11 * time.Second)

				stale := api.QueryOptions{Stale: true}
				if _, _, err := follower.API.Jobs(t.Context(), stale); !errors.Is(err, tt.want) {
					t.Errorf("a read with revoked permissions: %v, want %v", err, tt.want)
				}
				jobs, _, err := follower.Root().Jobs(t.Context(), stale)
				if err != nil || errors.Is(tt.want, api.ErrForbidden) && len(jobs) != 1 {
					t.Errorf("root reads %d jobs, %v", len(jobs), err)
				}
				if follower.agent.Health().Server.OK {
					t.Error("the server reports itself as healthy")
				}
			})
		})
	}
}
