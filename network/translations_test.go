package network

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// udpClient returns a function that sends a datagram from one socket of a pod, and returns the response or the error.
func udpClient(t *testing.T, ns, to string) func() string {
	var c net.Conn
	inNetns(t, ns, func() (err error) {
		c, err = net.Dial("udp4", to)
		return err
	})
	t.Cleanup(func() { _ = c.Close() })

	return func() string {
		buf := make([]byte, 16)
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, _ = c.Write([]byte("?"))
		size, err := c.Read(buf)
		if err != nil {
			return err.Error()
		}
		return string(buf[:size])
	}
}

// wantResponse connects from a namespace. An empty want means that the connection is refused.
func wantResponse(t *testing.T, ns, to, want string) {
	t.Helper()
	inNetns(t, ns, func() error {
		if got, err := fetch(to); got != want || want == "" && !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("%s: got %q, %v; want %q", to, got, err, want)
		}
		return nil
	})
}

func TestReplicaAddressFollowsItsAllocation(t *testing.T) {
	const replica = "10.127.0.7:80"
	n := open(t, testConfig(t))
	a, b := serve(t, n, Pod{AllocID: "a", Slot: 1}), serve(t, n, Pod{AllocID: "b", Slot: 2})
	guarded := serve(t, n, Pod{AllocID: "guarded", Slot: 3, Callers: &state.Callers{}})
	client := n.Netns(serve(t, n, Pod{AllocID: "client", Slot: 9}).AllocID)
	point := func(servers ...*server) {
		r := state.NetReplica{Number: 7}
		for _, s := range servers {
			r.Pods = append(r.Pods, state.NetPod{Node: n.cfg.Number, Slot: s.Slot})
		}
		aliases := state.NetAliases{Replicas: []state.NetReplica{r}}
		setService(t, n, state.NetService{Name: "web", Number: 1, Aliases: []state.NetAliases{aliases, aliases}})
	}

	query := udpClient(t, client, replica)
	for _, s := range []*server{a, b, a} {
		point(s, guarded)
		wantResponse(t, client, replica, s.AllocID+" 10.64.6.9")
		if got := query(); got != s.AllocID {
			t.Errorf("the UDP client reached %s, want %s", got, s.AllocID)
		}
	}

	point(guarded)
	wantResponse(t, client, replica, "")
	point()
	wantResponse(t, client, replica, "")
}

func TestPortForOneProtocol(t *testing.T) {
	n := open(t, testConfig(t))
	client, host := n.Netns(serve(t, n, Pod{AllocID: "client", Slot: 9}).AllocID), n.cfg.HostIP.String()
	serve(t, n, Pod{AllocID: "a", Slot: 1, Ports: []state.AllocPort{
		{HostPort: 20000, To: 80, Protocol: "tcp"}, {HostPort: 20000, To: 81, Protocol: "udp"},
		{HostPort: 20001, To: 80, Protocol: "udp"}, {HostIP: "127.0.0.1", HostPort: 20001, To: 81, Protocol: "udp"},
	}})

	wantResponse(t, client, host+":20000", "a 10.64.6.9")
	wantResponse(t, client, host+":20001", "")
	for port, want := range map[string]bool{":20000": false, ":20001": true} {
		if got := udpClient(t, client, host+port)(); (got == "a") != want {
			t.Errorf("UDP port %s: got %q, want a response: %t", port, got, want)
		}
	}
}

func TestDockerResolverAddress(t *testing.T) {
	n := open(t, testConfig(t))
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	resolver := &netlink.Addr{IPNet: singleIPNet(netip.MustParseAddr(state.ResolverAddr))}
	if err := netlink.AddrReplace(lo, resolver); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = netlink.AddrDel(lo, resolver) }()

	server, err := net.ListenPacket("udp4", state.ResolverAddr+":53")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		if _, from, err := server.ReadFrom(make([]byte, 16)); err == nil {
			_, _ = server.WriteTo([]byte(from.(*net.UDPAddr).IP.String()), from)
		}
	}()

	serve(t, n, Pod{AllocID: "client", Slot: 9, DockerDNS: true})
	if got := udpClient(t, n.Netns("client"), "127.0.0.11:53")(); got != "10.64.6.9" {
		t.Errorf("got %q, want the pod's address, which selects its aliases", got)
	}
}
