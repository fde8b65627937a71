package agenttest

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// serviceJob returns a job with a service of the same name. Each allocation becomes ready once port 8080 of its node
// accepts connections.
func serviceJob(name string, count int) *state.Job {
	j := rollingJob(name, count, "1")
	j.Constraints = append(j.Constraints, state.Constraint{Operand: state.OperandDistinctHosts})
	j.TaskGroups[0].Services = []state.Service{{Name: name, Provider: "nomad", PortLabel: "8080",
		Checks: []state.ServiceCheck{{Name: "up", Type: state.CheckTCP, Interval: time.Second, Timeout: time.Second}}}}
	return j
}

// endpointNodes returns the sorted names of the nodes that have an endpoint of a service, according to n's service
// table.
func endpointNodes(n *Node, name string) (names []string) {
	table := n.agent.NetTable()
	if table == nil {
		return nil
	}
	if s := table.Service(state.ServiceKey{Namespace: "default", Name: name}); s != nil {
		for _, e := range s.Endpoints {
			names = append(names, table.Node(e.Node).Name)
		}
	}
	slices.Sort(names)
	return names
}

// waitEndpoints waits until each of the observers sees a service's endpoints on exactly the nodes in want.
func (c *Cluster) waitEndpoints(name string, want []*Node, limit time.Duration, observers ...*Node) time.Duration {
	c.t.Helper()
	var names []string
	for _, n := range want {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	return c.Eventually(limit, func() error {
		for _, n := range observers {
			if got := endpointNodes(n, name); !slices.Equal(got, names) {
				return fmt.Errorf("%s sees the endpoints %v for %s, want %v", n.Name, got, name, names)
			}
		}
		return nil
	})
}

// propagationDelay returns the time from when the leader has the wanted number of endpoints until all nodes have it.
func (c *Cluster) propagationDelay(name string, want []*Node) time.Duration {
	c.t.Helper()
	var known time.Time
	for start := time.Now(); time.Since(start) < 10*time.Second; time.Sleep(time.Millisecond) {
		all, _, err := c.Leader().API.Service(c.t.Context(), name, false, api.QueryOptions{})
		if err != nil {
			c.t.Fatal(err)
		}
		if known.IsZero() && len(all) == len(want) {
			known = time.Now()
		}
		if !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return len(endpointNodes(n, name)) != len(want) }) {
			return time.Since(known)
		}
	}
	c.t.Fatalf("not all nodes see %d endpoints for %s", len(want), name)
	return 0
}

// TestEndpointsReachEveryNode checks that every node learns of endpoint changes promptly, including a node that was
// partitioned. When all servers are down, services still resolve, and the endpoints of a failed node are removed.
func TestEndpointsReachEveryNode(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 4}, func(t *testing.T, c *Cluster) {
		servers := c.Servers()
		clients := c.Others(servers...)
		listeners := map[*Node]net.Listener{}
		for _, n := range clients {
			listeners[n] = serve(t, n, "8080")
		}
		defer func() {
			for _, ln := range listeners {
				ln.Close()
			}
		}()
		job := serviceJob("web", 4)
		job.Constraints = append(job.Constraints, state.Constraint{
			LTarget: "${node.unique.name}", Operand: state.OperandSetContainsAny,
			RTarget: clients[0].Name + "," + clients[1].Name + "," + clients[2].Name + "," + clients[3].Name,
		})
		if err := c.Run(servers[0], job); err != nil {
			t.Fatal(err)
		}
		c.waitEndpoints("web", clients, time.Minute, c.Nodes...)

		restarted := clients[3]
		restarted.Crash()
		c.Net.Restart(restarted.Host)
		listeners[restarted] = serve(t, restarted, "8080")
		restarted.Start()
		c.Always(10*time.Second, func() error {
			if got := endpointNodes(servers[0], "web"); len(got) != 4 {
				return fmt.Errorf("during an agent restart, the only endpoints were %v", got)
			}
			return nil
		})

		failing := clients[0]
		listeners[failing].Close()
		if took := c.propagationDelay("web", clients[1:]); took > 50*time.Millisecond {
			t.Errorf("a failing check reached all nodes %s after the leader", took)
		}

		offline := clients[1]
		c.Split([]*Node{offline}, c.Others(offline))
		listeners[failing] = serve(t, failing, "8080")
		c.waitEndpoints("web", clients, 30*time.Second, c.Others(offline)...)
		time.Sleep(30 * time.Second)
		c.Net.Heal()
		c.Eventually(2*time.Second, func() error {
			if got := endpointNodes(offline, "web"); !slices.Contains(got, failing.Name) {
				return fmt.Errorf("a node that was partitioned still sees the endpoints %v", got)
			}
			return nil
		})

		// Its own endpoint returns when it has registered again, which it retries every 3 s.
		c.waitEndpoints("web", clients, 4*time.Second, offline)

		for _, n := range servers {
			n.Die()
		}
		c.Always(time.Minute, func() error {
			if got := endpointNodes(offline, "web"); len(got) != 4 {
				return fmt.Errorf("without servers, the endpoints are %v", got)
			}
			return nil
		})
		failing.Die()
		c.waitEndpoints("web", clients[1:], time.Minute, clients[1:]...)
	})
}

// TestFlappingCheck checks that an allocation with a flapping health check stays out of a service that has another
// endpoint, until the check has passed for a while.
func TestFlappingCheck(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		n, steady := c.Nodes[0], c.Nodes[1]
		defer serve(t, steady, "8080").Close()
		ln := serve(t, n, "8080")
		if err := c.Run(n, serviceJob("web", 2)); err != nil {
			t.Fatal(err)
		}
		c.waitEndpoints("web", c.Nodes, time.Minute, n)
		time.Sleep(time.Minute) // until the deployment has finished
		for i := range 50 {
			ln.Close()
			time.Sleep(time.Second)
			ln = serve(t, n, "8080")
			time.Sleep(time.Second)
			if got := endpointNodes(n, "web"); i > 2 && len(got) != 1 {
				t.Fatalf("after %d failures, the endpoints are %v", i, got)
			}
		}
		defer ln.Close()
		all, _, err := n.API.Service(t.Context(), "web", true, api.QueryOptions{})
		if err != nil || !strings.Contains(fmt.Sprint(all), "3 changes within 1m") {
			t.Errorf("%v, %+v", err, all)
		}
		if took := c.waitEndpoints("web", c.Nodes, time.Minute, n); took < 27*time.Second || took > 32*time.Second {
			t.Errorf("the endpoint returned %s after the check recovered", took)
		}
	})
}

// TestServiceKeepsItsAddress checks that a service's address survives a job restart, a leader change, a purge and a
// snapshot restore.
func TestServiceKeepsItsAddress(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		run := func() {
			t.Helper()
			if err := c.Run(c.Nodes[0], serviceJob("web", 1)); err != nil {
				t.Fatal(err)
			}
		}
		run()
		number, address := 0, ""
		wantSameAddress := func(after string) {
			t.Helper()
			c.Eventually(time.Minute, func() error {
				s, err := c.Nodes[0].API.FindService(t.Context(), "web", api.QueryOptions{})
				if err != nil {
					return err
				}
				if address == "" {
					address = s.Address
				}
				if s.Address == "" || s.Address != address {
					t.Fatalf("after %s, the service has the address %q, was %q", after, s.Address, address)
				}
				for _, n := range c.Nodes {
					v := n.agent.NetTable().Service(state.ServiceKey{Namespace: "default", Name: "web"})
					if v == nil {
						return fmt.Errorf("%s does not know the service", n.Name)
					}
					if number == 0 {
						number = v.Number
					}
					if v.Number != number {
						t.Fatalf("after %s, %s has the service number %d, was %d", after, n.Name, v.Number,
							number)
					}
				}
				return nil
			})
		}
		c.WaitRunning(c.Nodes[0], "web", 1, time.Minute)
		wantSameAddress("registration")
		backup := c.backup(c.Nodes[0])
		ctx := t.Context()
		if _, err := c.Nodes[0].API.StopJob(ctx, "web", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if _, err := c.Nodes[0].API.StartJob(ctx, "web", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		wantSameAddress("a job restart")
		leader := c.Leader()
		leader.Crash()
		c.Eventually(time.Minute, func() error {
			if now := c.Leader(); now == nil || now == leader {
				return errors.New("leadership has not moved to another server")
			}
			return nil
		})
		leader.Restart()
		wantSameAddress("a leader change")
		if _, err := c.Nodes[0].API.StopJob(ctx, "web", true, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		run()
		wantSameAddress("a purge")
		c.restore(c.Nodes[0], backup)
		c.WaitReady(30 * time.Second)
		wantSameAddress("a restore")
	})
}
