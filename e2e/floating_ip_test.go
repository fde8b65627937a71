package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
)

// floatingIP is outside the testbed's subnet, whose number is not known when the agents are configured.
const floatingIP = "192.0.2.10"

// floatingIPJob writes a job that the ingress publishes on port 5432.
func floatingIPJob(t *testing.T, jobType string) string {
	return helloJob{ID: "db", Type: jobType, Count: 1, Network: testbed.PodNetwork, Group: `service {
  name = "db"
  port = "http"
  ingress { port = 5432 }
}`}.file(t)
}

// floatingIPResponds returns nil if floatingIPJob responds at the floating IP.
func floatingIPResponds(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	_, err := testbed.GetFrom(ctx, outside, floatingIP+":5432")
	return err
}

// TestFloatingIP checks that one node holds the floating IP, that another takes over when it fails or is disconnected,
// and that two nodes never hold it at the same time.
func TestFloatingIP(t *testing.T) {
	bed := newCluster(t, testbed.Options{Servers: 1, ServersOnly: true, Clients: 2, Driver: testbed.DriverExec,
		Config: fmt.Sprintf("ingress {\n  address = %q\n}\n", floatingIP)})
	via, clients := bed.Nodes[0], bed.Nodes[1:]
	routeFloatingIP(t, bed)
	command(t, via, 0, "job", "run", "--detach", floatingIPJob(t, "system"))
	eventually(t, 20*time.Second, "the floating IP responds", floatingIPResponds)
	first := holder(t, clients)
	must(t, first.PowerOff())
	other := clients[1-slices.Index(clients, first)]
	took := eventually(t, 3*time.Second, "another node has the address", func(context.Context) error {
		if !hasFloatingIP(t, other) {
			return errors.New("it does not have the address yet")
		}
		return nil
	})
	t.Logf("after the holder failed, another node had the address within %s", took)
	// at first, some connections go to the failed allocation
	eventually(t, 5*time.Second, "the floating IP responds again", floatingIPResponds)
	second := holder(t, clients)
	eventually(t, 5*time.Second, "the list names the holder",
		prints(via, "Address "+floatingIP+": node "+second.Name, "ingress", "list"))
	must(t, first.PowerOn())
	eventually(t, 20*time.Second, "the node is healthy again", first.CheckHealthy)
	if now := holder(t, clients); now != second {
		t.Errorf("%s is healthy, but %s has taken the address", second.Name, now.Name)
	}

	must(t, second.CutLink())
	start, released := time.Now(), time.Duration(0)
	eventually(t, 3*time.Second, "the other node takes the address", func(context.Context) error {
		if released == 0 && !hasFloatingIP(t, second) {
			released = time.Since(start)
		}
		if !hasFloatingIP(t, first) {
			return errors.New("it does not have the address yet")
		}
		return nil
	})
	t.Logf("the disconnected holder released the address after %s; another node had it after %s", released,
		time.Since(start))
	if released == 0 {
		t.Errorf("%s has the address, and %s, which is cut off, still has it", first.Name, second.Name)
	}
	must(t, second.HealLink())
	eventually(t, 20*time.Second, "the node is healthy again", second.CheckHealthy)
	if now := holder(t, clients); now != first {
		t.Errorf("%s is healthy, but %s has taken the address", first.Name, now.Name)
	}
	command(t, via, 0, "job", "stop", "--purge", "db")
}

// TestFloatingIPOnLeader checks that failover is just as fast when the holder was also the leader.
func TestFloatingIPOnLeader(t *testing.T) {
	bed := newCluster(t, testbed.Options{Servers: 3, Driver: testbed.DriverExec,
		Config: fmt.Sprintf("ingress {\n  address = %q\n}\n", floatingIP)})
	var first *testbed.Node
	eventually(t, 20*time.Second, "a node has the address", func(context.Context) error {
		for _, n := range bed.Nodes {
			if hasFloatingIP(t, n) {
				first = n
				return nil
			}
		}
		return errors.New("no node has it")
	})
	others := bed.Except(first)
	eventually(t, 10*time.Second, "the holder is the leader", func(ctx context.Context) error {
		if self, err := first.API.AgentSelf(ctx); err != nil || self.Leader {
			return err
		}
		_, err := first.Drover(ctx, "operator", "raft", "transfer-leadership", "--peer-id", first.Name)
		return cmp.Or(err, errors.New("it is not the leader yet"))
	})
	if now := holder(t, bed.Nodes); now != first {
		t.Fatalf("%s is healthy, but %s has taken the address", first.Name, now.Name)
	}
	must(t, first.Crash())
	took := eventually(t, 3*time.Second, "another node has the address", func(context.Context) error {
		if !hasFloatingIP(t, others[0]) && !hasFloatingIP(t, others[1]) {
			return errors.New("no node has it")
		}
		return nil
	})
	t.Logf("after the leader failed, another node had the address within %s", took)
}

// routeFloatingIP adds a route to the floating IP through the testbed's bridge.
func routeFloatingIP(t *testing.T, bed *testbed.Testbed) {
	t.Helper()
	routes, err := netlink.RouteGet(bed.Nodes[0].IP)
	must(t, err)
	to := &net.IPNet{IP: net.ParseIP(floatingIP).To4(), Mask: net.CIDRMask(32, 32)}
	route := &netlink.Route{Dst: to, LinkIndex: routes[0].LinkIndex, Scope: netlink.SCOPE_LINK}
	must(t, netlink.RouteAdd(route))
}

// holder returns the node that has the floating IP, and fails the test unless there is exactly one.
func holder(t *testing.T, nodes []*testbed.Node) *testbed.Node {
	t.Helper()
	var all []*testbed.Node
	for _, n := range nodes {
		if n.InitPID() != 0 && hasFloatingIP(t, n) {
			all = append(all, n)
		}
	}
	if len(all) != 1 {
		t.Fatalf("%d nodes have the address", len(all))
	}
	return all[0]
}

func hasFloatingIP(t *testing.T, n *testbed.Node) (found bool) {
	t.Helper()
	err := testbed.InNetNS(n.NetNS(), func() error {
		addrs, err := net.InterfaceAddrs()
		found = slices.ContainsFunc(addrs, func(a net.Addr) bool { return a.String() == floatingIP+"/32" })
		return err
	})
	must(t, err)
	return found
}
