package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/state"
)

func TestPlaintextPolicy(t *testing.T) {
	for _, c := range []struct {
		mode, keyFile, ownKey, peerKey string
		peerMTU                        int
		want                           bool
	}{
		{"", "", "", "", 1500, true},
		{"", "", "", "k", 1500, true},
		{"", "f", "k", "", 1500, true},
		{"", "f", "", "k", 1500, false},
		{"", "", "k", "k", 1500, false}, // this node has lost WireGuard
		{"", "f", "k", "", 0, false},    // the peer has lost its pod network, or is joining
		{state.EncryptionRequired, "", "", "", 1500, false},
		{state.EncryptionOff, "f", "k", "k", 1500, true},
	} {
		cfg := testConfig(t)
		cfg.KeyFile = c.keyFile
		table := &state.NetTable{Settings: state.NetworkSettings{Encryption: c.mode}, Nodes: []state.NetNode{
			{Number: 1, HostIP: netip.MustParseAddr("172.30.0.1"), MTU: c.peerMTU, Key: c.peerKey},
			{Number: cfg.Number, Key: c.ownKey}}}
		sends := len(desiredPeerRoutes(cfg, table, false)) > 0
		accepts := len(computeDesired(cfg, table, nil).sets[setNodes]) > 0
		if sends != c.want || accepts != c.want {
			t.Errorf("%+v: sends plaintext: %t, accepts it: %t", c, sends, accepts)
		}
	}
}

// reopen simulates an agent restart.
func (m *machine) reopen(t testing.TB, table *state.NetTable, change func(*Config)) {
	t.Helper()
	m.in(t, func() (err error) {
		cfg := m.cfg
		cfg.Table, cfg.Pods = table, m.localPods()
		if change != nil {
			change(&cfg)
		}
		if err := m.Close(); err != nil {
			return err
		}
		m.Network, err = Open(cfg)
		return err
	})
}

// encrypt enables WireGuard on the machines, and returns the table with their keys. They use tunnels on every kernel.
func encrypt(t testing.TB, all []*machine) *state.NetTable {
	t.Helper()
	table := *all[0].table
	table.Nodes = slices.Clone(table.Nodes)
	for i, m := range all {
		m.prepareTunnel(t)
		m.reopen(t, m.table, withKey(t))
		table.Nodes[i].Key = m.PublicKey()
	}
	setTableOnAll(t, all, &table)
	return &table
}

func (m *machine) prepareTunnel(t testing.TB) {
	t.Helper()
	if unix.Access("/dev/net/tun", unix.W_OK) != nil {
		need.Missing(t, "/dev/net/tun for WireGuard's link")
	}
	m.in(t, func() error { return tunnel.AddLink(wireguardLink) })
}

// withKey gives a machine the files that it needs to encrypt.
func withKey(t testing.TB) func(*Config) {
	dir := t.TempDir()
	return func(c *Config) { c.KeyFile, c.TunnelDir = filepath.Join(dir, "key"), filepath.Join(dir, "tunnel") }
}

// delivered sends a datagram between the pods of two machines. It reports whether that arrived, and whether it could
// be read on the wire.
func delivered(t *testing.T, all []*machine, from, to int) (arrived, readable bool) {
	t.Helper()
	const text = "a secret of the pods"
	addr := &net.UDPAddr{IP: all[to].cfg.podAddr(1).AsSlice(), Port: 7000}
	var l *net.UDPConn
	inNetns(t, all[to].Netns(podOf(to)), func() (err error) {
		l, err = net.ListenUDP("udp4", addr)
		return err
	})
	defer l.Close()
	timeout := min(speed.Scale(300*time.Millisecond), 2*time.Second) // a dropped packet takes all of it
	seen := tap(t, text)
	inNetns(t, all[from].Netns(podOf(from)), func() error {
		c, err := net.DialUDP("udp4", nil, addr)
		if err != nil {
			return err
		}
		_, err = c.Write([]byte(text))
		return errors.Join(err, c.Close(), l.SetReadDeadline(time.Now().Add(timeout)))
	})
	_, err := l.Read(make([]byte, 100))
	return err == nil, seen()
}

func addPods(t testing.TB, all []*machine) {
	t.Helper()
	for i, m := range all {
		m.in(t, func() error { return m.AddPod(t.Context(), Pod{AllocID: podOf(i), Slot: 1}) })
	}
}

// TestPacketsForOwnPodsStayOnNode checks that a request from the node to one of its pods, as the ingress sends it, does
// not leave by the default route after another program has deleted the pod network's routes.
func TestPacketsForOwnPodsStayOnNode(t *testing.T) {
	all := lan(t, 1500, 1500)
	encrypt(t, all)
	addPods(t, all)
	const text = "a request for the pod"
	m, seen := all[0], tap(t, text)
	m.in(t, func() error {
		routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
		for _, r := range routes {
			if r.Dst != nil && prefixToIPNet(m.cfg.Range).Contains(r.Dst.IP) {
				err = errors.Join(err, netlink.RouteDel(&netlink.Route{LinkIndex: r.LinkIndex, Dst: r.Dst,
					Scope: r.Scope}))
			}
		}
		if err = errors.Join(err, netlink.RouteReplace(&netlink.Route{Gw: all[1].cfg.HostIP.AsSlice()})); err != nil {
			return err
		}
		c, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: m.cfg.podAddr(1).AsSlice(), Port: 7000})
		if err != nil {
			return err
		}
		if _, err := c.Write([]byte(text)); !errors.Is(err, os.ErrPermission) {
			t.Errorf("write: got %v, want the packet to be dropped", err)
		}
		return c.Close()
	})
	if seen() {
		t.Error("the packet left the node")
	}
}

func TestNoFallbackToPlaintext(t *testing.T) {
	all := lan(t, 1500, 1500)
	table, m := encrypt(t, all), all[1]
	addPods(t, all)
	expect := func(when string, arrives, leaks bool) {
		t.Helper()
		if arrived, readable := delivered(t, all, 1, 0); arrived != arrives || readable != leaks {
			t.Errorf("%s: arrived: %t, readable: %t, want %t, %t", when, arrived, readable, arrives, leaks)
		}
	}
	m.reopen(t, table, nil)
	if err := sendText(t, m, all[0], podOf(1), podOf(0), "after a restart"); err != nil {
		t.Error(err)
	}

	const name = wireguardLink
	m.in(t, func() error { // a link of another kind takes the name, so that no kernel can create it again
		return errors.Join(netlink.LinkDel(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}}),
			netlink.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: name}}),
			netlink.RouteDel(&netlink.Route{Dst: prefixToIPNet(m.cfg.Range)}))
	})
	expect("without the link and the routes", false, false)
	m.in(t, func() error { m.inspect(t.Context()); return nil })
	expect("after an inspection", false, false)
	before := m.Transport()
	m.reopen(t, table, nil)
	expect("after a restart", false, false)
	if got := m.Transport(); got != before || got.Key != table.Nodes[1].Key || got.Unencrypted == "" || !got.Isolated {
		t.Errorf("the node reports %+v, and before its restart %+v", got, before)
	}

	// Agents of feature level 3 send plaintext if they lack WireGuard. The receiver must drop it.
	keyless := *table
	keyless.Nodes = []state.NetNode{table.Nodes[0], {Number: 2, HostIP: m.cfg.HostIP, MTU: 1500}}
	m.reopen(t, &keyless, func(c *Config) { c.KeyFile = "" })
	expect("plaintext through the overlay", false, true)
	m.reopen(t, &keyless, func(c *Config) { c.Routed = true })
	m.in(t, func() error {
		peer := all[0].cfg
		return netlink.RouteAdd(&netlink.Route{Dst: peer.subnetAt(peer.podAddr(0)), Gw: peer.HostIP.AsSlice()})
	})
	expect("plaintext without a tunnel", false, true)

	off := *table
	off.Settings.Encryption = state.EncryptionOff
	for _, m := range all {
		if !m.Outdated(&off) {
			t.Error("the network is not outdated by a new setting")
		}
		m.reopen(t, &off, func(c *Config) { c.Routed = false })
	}
	expect("with encryption off", true, true)
}

func TestRequiredEncryptionBlocksPlaintext(t *testing.T) {
	for _, routed := range []bool{false, true} {
		t.Run(fmt.Sprint("routed ", routed), func(t *testing.T) {
			all := lanWithTransport(t, routed, 1500, 1500)
			addPods(t, all)
			if arrived, readable := delivered(t, all, 1, 0); !arrived || !readable {
				t.Errorf("with the old default: arrived: %t, readable: %t", arrived, readable)
			}
			required := *all[0].table
			required.Settings.Encryption = state.EncryptionRequired
			all[0].reopen(t, &required, nil)
			if arrived, _ := delivered(t, all, 1, 0); arrived {
				t.Error("plaintext is accepted")
			}
			if _, readable := delivered(t, all, 0, 1); readable {
				t.Error("plaintext is sent")
			}
		})
	}
}
