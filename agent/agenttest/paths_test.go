package agenttest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// rootProblemIs returns a check that exactly one problem has no cause and that it matches a pattern, or that there is
// none if the pattern is empty.
func rootProblemIs(t *testing.T, via *Node, pattern string) func() error {
	return func() error {
		o, err := via.API.Overview(t.Context())
		if err != nil {
			return err
		}

		var roots []string
		for _, p := range o.Problems {
			if p.Cause == "" {
				roots = append(roots, p.Subject.Name+": "+p.What+": "+p.Why)
			}
		}
		if !regexp.MustCompile("^" + pattern + "$").MatchString(strings.Join(roots, "\n")) {
			return fmt.Errorf("got the problems %q, want %q", roots, pattern)
		}
		return nil
	}
}

func TestBlockedGossipNamesTheNodeAndEvictsNothing(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *Cluster) {
		via := c.Leader()
		follower := c.Nodes[(slices.Index(c.Nodes, via)+1)%3]
		if err := c.Run(via, Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(via, "web", 4, time.Minute)

		for _, fault := range []struct {
			node  *Node
			proto simnet.Proto
			want  string
		}{
			{c.Nodes[3], simnet.GossipPackets, "UDP"},
			{c.Nodes[3], simnet.GossipStreams, "TCP"},
			{follower, simnet.Gossip, "TCP and UDP"},
			{via, simnet.Gossip, "TCP and UDP"},
		} {
			c.Net.Isolate(fault.node.Host, fault.proto)
			named := rootProblemIs(t, via, fault.node.Name+": .* gossip paths .* on "+fault.want+" port 4648 .*")
			c.Eventually(25*time.Second, named)
			c.Always(40*time.Second, named)

			c.Net.Heal()
			c.Eventually(2*time.Minute, rootProblemIs(t, via, ""))
		}
		if c.Starts() != 4 {
			t.Errorf("%d tasks have started, want 4", c.Starts())
		}
	})
}

func TestDeadPodPathsAreOneProblem(t *testing.T) {
	serverOnly := func(i int, cfg *config.Config) { cfg.Client.Enabled = i > 0 }
	inBubble(t, Options{Servers: 1, Clients: 3, Ingress: true, Config: serverOnly}, func(t *testing.T, c *Cluster) {
		via, faulty := c.Nodes[0], c.Nodes[1]
		c.Net.Cut(faulty.Host, c.Nodes[2].Host, simnet.TCP)
		c.Eventually(25*time.Second, rootProblemIs(t, via, "n[23]: .* path to n[23]: .* UDP port 4791 .*"))

		c.Net.Cut(faulty.Host, c.Nodes[3].Host, simnet.TCP)
		c.Eventually(25*time.Second, rootProblemIs(t, via, "n2: node is cut off from the pod network.*"))
		time.Sleep(5 * time.Second)
		n, _, err := via.API.Node(t.Context(), c.Nodes[2].ID(), api.QueryOptions{})
		if err != nil || n.Conditions != nil {
			t.Errorf("a peer of the isolated node still reports it: %+v, %v", n, err)
		}

		run := func(name string) (onFaulty int) {
			j := Job(name, 3)
			j.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge}}
			if err := c.Run(via, j); err != nil {
				t.Fatal(err)
			}
			for _, a := range c.WaitRunning(via, name, 3, time.Minute) {
				if a.NodeName == faulty.Name {
					onFaulty++
				}
			}
			return onFaulty
		}
		if run("web") != 0 {
			t.Error("the isolated node got an allocation")
		}

		c.Net.Cut(c.Nodes[2].Host, c.Nodes[3].Host, simnet.TCP)
		time.Sleep(20 * time.Second)
		c.Always(time.Second, rootProblemIs(t, via, "Cluster: pod network is failing on n2, n3, n4.*"))
		if run("api") != 1 || c.Starts() != 6 {
			t.Errorf("with all nodes isolated, allocations are not spread or have moved (%d starts)", c.Starts())
		}

		c.Net.Heal()
		c.Eventually(10*time.Second, rootProblemIs(t, via, ""))
		c.Net.Isolate(faulty.Host)
		c.Always(time.Minute, hasConditions(t, via, 0))
		c.Net.Heal()
		c.Always(30*time.Second, hasConditions(t, via, 0))
	})
}

func TestRouteWithoutAListenerIsAProblem(t *testing.T) {
	inBubble(t, Options{Servers: 1, Ingress: true}, func(t *testing.T, c *Cluster) {
		for _, ingress := range []state.Ingress{{Hosts: []string{"shop.example.com"}}, {Port: 7000}} {
			via, j := c.Nodes[0], Job("shop", 1)
			g := &j.TaskGroups[0]
			g.Networks = []state.Network{{Mode: "host", ReservedPorts: []state.Port{{Label: "http", Value: 8080}}}}
			g.Services = []state.Service{{Name: "shop", Provider: "nomad", PortLabel: "http", Ingress: &ingress}}
			if err := c.Run(via, j); err != nil {
				t.Fatal(err)
			}
			c.Eventually(25*time.Second, rootProblemIs(t, via, "shop: .* on n1: TCP port 8080: connection refused.*"))

			n, _, err := via.API.Node(t.Context(), via.ID(), api.QueryOptions{})
			if err != nil || strings.Contains(fmt.Sprint(n.Conditions), "shop") {
				t.Errorf("the node reveals the service: %+v, %v", n, err)
			}

			l, err := via.Host.Listen(t.Context(), ":8080")
			if err != nil {
				t.Fatal(err)
			}
			c.Eventually(10*time.Second, rootProblemIs(t, via, ""))
			_ = l.Close()
		}
	})
}
