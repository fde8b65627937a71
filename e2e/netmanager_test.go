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

// TestNetworkManager checks that the agent restores what a network manager removes while the allocation keeps running,
// and that a node without a working pod network is reported until it recovers.
func TestNetworkManager(t *testing.T) {
	bed := newCluster(t, testbed.Options{Servers: 1, ServersOnly: true, Clients: 1, Driver: testbed.DriverExec,
		Config: fmt.Sprintf("ingress {\n  address = %q\n}\n", floatingIP)})
	via, n := bed.Nodes[0], bed.Nodes[1]
	routeFloatingIP(t, bed)
	command(t, via, 0, "job", "run", floatingIPJob(t, "service"))
	eventually(t, 20*time.Second, "the floating IP responds", floatingIPResponds)
	for _, d := range []testbed.Damage{testbed.RemoveAddresses, testbed.RemoveRoutes | testbed.LinksDown,
		testbed.AllDamage} {
		must(t, n.DamageNetwork(d))
		eventually(t, 15*time.Second, fmt.Sprintf("the floating IP responds again after damage %b", d),
			floatingIPResponds)
	}

	// The overlay's link cannot be set up while another program has its port.
	var other net.PacketConn
	eventually(t, 15*time.Second, "the port is taken", func(context.Context) error {
		return errors.Join(n.DamageNetwork(testbed.LinksDown), testbed.InNetNS(n.NetNS(), func() (err error) {
			other, err = net.ListenPacket("udp4", fmt.Sprint(":", state.OverlayPort))
			return err
		}))
	})
	healthShows(t, 30*time.Second, via, "Node "+n.Name+" has no pod network", "link drover0",
		"Service db has no endpoints")
	must(t, other.Close())
	healthShows(t, 30*time.Second, via, "Cluster is healthy")
	eventually(t, 15*time.Second, "the floating IP responds after the recovery", floatingIPResponds)

	command(t, via, 0, "job", "stop", "--purge", "db")
	vpn := &netlink.Route{Dst: netlink.NewIPNet(net.IPv4(10, 100, 0, 1).To4()), LinkIndex: 1}
	must(t, testbed.InNetNS(n.NetNS(), func() error { return netlink.RouteAdd(vpn) }))
	healthShows(t, 30*time.Second, via, n.Name+": pod network is degraded", "10.100.0.1/32")
	must(t, errors.Join(n.KillAgent(t.Context()), n.StartAgent()))
	healthShows(t, 30*time.Second, via, "Node "+n.Name+" has no pod network", "10.100.0.1/32")
	must(t, testbed.InNetNS(n.NetNS(), func() error { return netlink.RouteDel(vpn) }))
	healthShows(t, 30*time.Second, via, "Cluster is healthy")
}

// healthShows waits until the output of `drover health` contains all parts.
func healthShows(t *testing.T, timeout time.Duration, via *testbed.Node, parts ...string) {
	t.Helper()
	eventually(t, timeout, "health shows "+parts[0], func(ctx context.Context) error {
		out, err := via.Drover(ctx, "health")
		for _, part := range parts {
			if !strings.Contains(fmt.Sprint(out, err), part) {
				return fmt.Errorf("%q is missing in %s (%v)", part, out, err)
			}
		}
		return nil
	})
}
