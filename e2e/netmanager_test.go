package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// TestNetworkManager: what a network manager removes returns while the allocation keeps running, and a node that
// cannot have its pod network is reported until it has recovered.
func TestNetworkManager(t *testing.T) {
	h := form(t, testbed.Options{Servers: 1, ServersOnly: true, Clients: 1, Driver: testbed.DriverExec,
		Config: fmt.Sprintf("ingress {\n  address = %q\n}\n", sharedAddr)})
	via, n := h.Nodes[0], h.Nodes[1]
	reachShared(t, h)
	command(t, via, 0, "job", "run", jobFile(t, fmt.Sprintf(`job "db" {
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
	responds := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := ask(ctx, "/proc/self/ns/net", sharedAddr+":5432")
		return err
	}
	eventually(t, 20*time.Second, "the floating IP responds", responds)
	for _, d := range []testbed.Damage{testbed.RemoveAddresses, testbed.RemoveRoutes | testbed.LinksDown,
		testbed.AllDamage} {
		if err := n.DamageNetwork(d); err != nil {
			t.Fatal(err)
		}
		eventually(t, 15*time.Second, fmt.Sprintf("it responds again after damage %b", d), responds)
	}

	// The overlay's link cannot be set up while another program has its port.
	var other net.PacketConn
	eventually(t, 15*time.Second, "the port is taken", func(context.Context) error {
		return errors.Join(n.DamageNetwork(testbed.LinksDown), testbed.Within(n.Network(), func() (err error) {
			other, err = net.ListenPacket("udp4", fmt.Sprint(":", state.OverlayPort))
			return err
		}))
	})
	healthShows(t, via, n.Name+": has no pod network", "link drover0", "the service has no endpoint")
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	healthShows(t, via, "All is well")
	eventually(t, 15*time.Second, "it responds after the recovery", responds)

	command(t, via, 0, "job", "stop", "--purge", "db")
	vpn := &netlink.Route{Dst: netlink.NewIPNet(net.IPv4(10, 100, 0, 1).To4()), LinkIndex: 1}
	if err := testbed.Within(n.Network(), func() error { return netlink.RouteAdd(vpn) }); err != nil {
		t.Fatal(err)
	}
	healthShows(t, via, n.Name+": has a problem with its pod network", "10.100.0.1/32")
	if err := errors.Join(n.KillAgent(t.Context()), n.StartAgent()); err != nil {
		t.Fatal(err)
	}
	healthShows(t, via, n.Name+": has no pod network", "10.100.0.1/32")
	if err := testbed.Within(n.Network(), func() error { return netlink.RouteDel(vpn) }); err != nil {
		t.Fatal(err)
	}
	healthShows(t, via, "All is well")
}

// healthShows waits until the output of `drover health` has all parts.
func healthShows(t *testing.T, via *testbed.Node, parts ...string) {
	t.Helper()
	eventually(t, 30*time.Second, "health shows "+parts[0], func(ctx context.Context) error {
		out, err := via.Drover(ctx, "health")
		for _, part := range parts {
			if !strings.Contains(fmt.Sprint(out, err), part) {
				return fmt.Errorf("%q is missing in %s (%v)", part, out, err)
			}
		}
		return nil
	})
}
