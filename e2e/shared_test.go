package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
)

// sharedAddr is outside of the herd's own network, whose number is not known when agents are configured.
const sharedAddr = "192.0.2.10"

// TestSharedAddress: one node answers at the address that nodes share, and another one when it dies or is cut off. The
// address is never on both.
func TestSharedAddress(t *testing.T) {
	h := form(t, testbed.Options{Servers: 1, ServersOnly: true, Clients: 2, Driver: testbed.DriverExec,
		Config: fmt.Sprintf("ingress {\n  address = %q\n}\n", sharedAddr)})
	via, clients := h.Nodes[0], h.Nodes[1:]
	reachShared(t, h)
	command(t, via, 0, "job", "run", "--detach", jobFile(t, fmt.Sprintf(`job "db" {
  type = "system"
  group "db" {
    network {
      mode = "bridge"
      port "db" { to = 80 }
    }
    service {
      name = "db"
      port = "db"
      ingress { port = 5432 }
    }
    task "db" {
      driver = "exec"
      config { command = %q }
      env { HELLO_ADDR = ":80" }
    }
  }
}
`, env.hello)))
	answers := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := ask(ctx, "/proc/self/ns/net", sharedAddr+":5432")
		return err
	}
	eventually(t, 20*time.Second, "the shared address answers", answers)
	first := holder(t, clients)
	if err := first.PowerOff(); err != nil {
		t.Fatal(err)
	}
	other := clients[1-slices.Index(clients, first)]
	took := eventually(t, 3*time.Second, "another node has the address", func(context.Context) error {
		if !holds(t, other) {
			return errors.New("it does not")
		}
		return nil
	})
	t.Logf("after its holder died, another node had the address within %s", took)
	eventually(t, 5*time.Second, "it answers there", answers) // at first, some connections go to the dead allocation
	second := holder(t, clients)
	eventually(t, 5*time.Second, "the list names the holder", func(ctx context.Context) error {
		out, err := via.Drover(ctx, "ingress", "list")
		if err == nil && !strings.Contains(out, "Address "+sharedAddr+": node "+second.Name) {
			err = errors.New(out)
		}
		return err
	})
	for _, step := range []func() error{first.Boot, first.StartAgent} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, 20*time.Second, "the node returns", well(first))
	if now := holder(t, clients); now != second {
		t.Errorf("%s lives, and %s has taken the address", second.Name, now.Name)
	}

	if err := second.CutLink(); err != nil {
		t.Fatal(err)
	}
	began, given := time.Now(), time.Duration(0)
	eventually(t, 3*time.Second, "the other node takes the address", func(context.Context) error {
		if given == 0 && !holds(t, second) {
			given = time.Since(began)
		}
		if !holds(t, first) {
			return errors.New("it has not")
		}
		return nil
	})
	t.Logf("cut off, the holder gave the address up after %s; another one had it after %s", given, time.Since(began))
	if given == 0 {
		t.Errorf("%s has the address, and %s, which is cut off, still has it", first.Name, second.Name)
	}
	if err := second.HealLink(); err != nil {
		t.Fatal(err)
	}
	eventually(t, 20*time.Second, "the node is back", well(second))
	if now := holder(t, clients); now != first {
		t.Errorf("%s lives, and %s has taken the address", first.Name, now.Name)
	}
	command(t, via, 0, "job", "stop", "--purge", "db")
}

// TestSharedAddressOfLeader: another node has the address as soon when its holder also led the cluster.
func TestSharedAddressOfLeader(t *testing.T) {
	h := form(t, testbed.Options{Servers: 3, Driver: testbed.DriverExec,
		Config: fmt.Sprintf("ingress {\n  address = %q\n}\n", sharedAddr)})
	var first *testbed.Node
	eventually(t, 20*time.Second, "a node has the address", func(context.Context) error {
		for _, n := range h.Nodes {
			if holds(t, n) {
				first = n
				return nil
			}
		}
		return errors.New("none has")
	})
	others := slices.DeleteFunc(slices.Clone(h.Nodes), func(n *testbed.Node) bool { return n == first })
	eventually(t, 10*time.Second, "it leads", func(ctx context.Context) error {
		if self, err := first.API.AgentSelf(ctx); err != nil || self.Leader {
			return err
		}
		_, err := first.Drover(ctx, "operator", "raft", "transfer-leadership", "--peer-id", first.Name)
		return cmp.Or(err, errors.New("it does not yet"))
	})
	if now := holder(t, h.Nodes); now != first {
		t.Fatalf("%s lives, and %s has taken the address", first.Name, now.Name)
	}
	if err := first.Die(); err != nil {
		t.Fatal(err)
	}
	took := eventually(t, 3*time.Second, "another node has the address", func(context.Context) error {
		if !holds(t, others[0]) && !holds(t, others[1]) {
			return errors.New("none has")
		}
		return nil
	})
	t.Logf("after the leader died, another node had its address within %s", took)
}

// reachShared has the test find the address on the herd's bridge.
func reachShared(t *testing.T, h *testbed.Testbed) {
	t.Helper()
	routes, err := netlink.RouteGet(h.Nodes[0].IP)
	if err != nil {
		t.Fatal(err)
	}
	to := &net.IPNet{IP: net.ParseIP(sharedAddr).To4(), Mask: net.CIDRMask(32, 32)}
	route := &netlink.Route{Dst: to, LinkIndex: routes[0].LinkIndex, Scope: netlink.SCOPE_LINK}
	if err := netlink.RouteAdd(route); err != nil {
		t.Fatal(err)
	}
}

// holder is the one node that has the address.
func holder(t *testing.T, nodes []*testbed.Node) *testbed.Node {
	t.Helper()
	var all []*testbed.Node
	for _, n := range nodes {
		if n.InitPID() != 0 && holds(t, n) {
			all = append(all, n)
		}
	}
	if len(all) != 1 {
		t.Fatalf("%d nodes have the address", len(all))
	}
	return all[0]
}

func holds(t *testing.T, n *testbed.Node) (yes bool) {
	t.Helper()
	err := testbed.Within(n.Network(), func() error {
		addrs, err := net.InterfaceAddrs()
		yes = slices.ContainsFunc(addrs, func(a net.Addr) bool { return a.String() == sharedAddr+"/32" })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return yes
}
