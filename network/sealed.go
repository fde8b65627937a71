package network

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/drover-io/drover/state"
)

// Between nodes that both have a key, packets to pods go through a link of their own, which encrypts them (WireGuard).
// Each node takes there only what comes from another node's own part of the range.

const (
	sealedLink = "drover1"
	sealedPort = state.EncryptedOverlayPort // where nodes take encrypted packets
	// sealedBytes is what encryption adds to a packet: outer IP, UDP and WireGuard headers, and the signature.
	sealedBytes = 60
)

// sealed is the link that encrypts. A nil one is that of a node that does not.
type sealed struct {
	client *wgctrl.Client
	name   string // of the link
	link   int
	key    wgtypes.Key // public
	peers  map[netip.Addr]peer
}

// peer is a node at the other end, by the first address of its pods.
type peer struct {
	key  string
	host netip.Addr
}

// PublicKey is the key by which other nodes encrypt what they send to this one; "" where it does not encrypt.
func (n *Network) PublicKey() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sealed == nil {
		return ""
	}
	return n.sealed.key.String()
}

// openSealed makes the link, or finds it with those at its other end. A kernel without WireGuard has none: there
// packets go as they are.
func (n *Network) openSealed() error {
	name := cmp.Or(n.cfg.sealedLink, sealedLink)
	if n.cfg.KeyFile == "" || n.cfg.Routed {
		return n.removeSealed(name)
	}
	key, err := privateKey(n.cfg.KeyFile)
	if err != nil {
		return err
	}
	err = n.host.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: name}})
	if errors.Is(err, unix.EOPNOTSUPP) {
		n.cfg.Log.Warn("this machine's kernel has no WireGuard: packets between allocations are not encrypted")
		n.cfg.KeyFile = ""
		return nil
	}
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return err
	}
	l, err := n.host.LinkByName(name)
	if err != nil {
		return err
	}
	client, err := wgctrl.New()
	if err != nil {
		return err
	}
	port := sealedPort
	if err := errors.Join(client.ConfigureDevice(name, wgtypes.Config{PrivateKey: &key, ListenPort: &port}),
		n.host.LinkSetMTU(l, n.cfg.MTU-sealedBytes), n.host.LinkSetUp(l)); err != nil {
		return errors.Join(err, client.Close())
	}
	n.sealed = &sealed{client: client, name: name, link: l.Attrs().Index, key: key.PublicKey()}
	n.sealed.peers, err = n.sealed.read()
	return err
}

// removeSealed removes the link that an agent of a cluster with keys has left.
func (n *Network) removeSealed(name string) error {
	l, err := n.host.LinkByName(name)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return err
	}
	return n.host.LinkDel(l)
}

// privateKey reads the node's key, or makes it.
func privateKey(file string) (wgtypes.Key, error) {
	text, err := os.ReadFile(file)
	if err == nil {
		return wgtypes.ParseKey(string(text))
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return wgtypes.Key{}, err
	}
	key, err := wgtypes.GeneratePrivateKey()
	if err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(key.String()), 0o600))
	}
	return key, err
}

func (s *sealed) read() (map[netip.Addr]peer, error) {
	d, err := s.client.Device(s.name)
	if err != nil {
		return nil, err
	}
	have := make(map[netip.Addr]peer, len(d.Peers))
	for _, p := range d.Peers {
		if len(p.AllowedIPs) != 1 || p.Endpoint == nil {
			continue
		}
		pods, _ := netip.AddrFromSlice(p.AllowedIPs[0].IP.To4())
		host, _ := netip.AddrFromSlice(p.Endpoint.IP.To4())
		have[pods] = peer{p.PublicKey.String(), host}
	}
	return have, nil
}

// meet makes those at the other end equal to what the table says.
func (s *sealed) meet(cfg Config, table *state.NetTable) error {
	want := map[netip.Addr]peer{}
	for _, n := range table.Nodes {
		if n.Number != cfg.Number && n.Key != "" {
			want[state.PodAddr(cfg.Range, n.Number, 0)] = peer{n.Key, n.HostIP}
		}
	}
	var changed []wgtypes.PeerConfig
	for pods, p := range s.peers {
		if now := want[pods]; now.key != p.key {
			key, err := wgtypes.ParseKey(p.key)
			if err != nil {
				return err
			}
			changed = append(changed, wgtypes.PeerConfig{PublicKey: key, Remove: true})
		}
	}
	for pods, p := range want {
		if s.peers[pods] == p {
			continue
		}
		key, err := wgtypes.ParseKey(p.key)
		if err != nil {
			return fmt.Errorf("the key of node %s: %w", p.host, err)
		}
		changed = append(changed, wgtypes.PeerConfig{PublicKey: key, ReplaceAllowedIPs: true,
			Endpoint: &net.UDPAddr{IP: p.host.AsSlice(), Port: sealedPort}, AllowedIPs: []net.IPNet{*cfg.podsOf(pods)}})
	}
	if len(changed) == 0 {
		return nil
	}
	if err := s.client.ConfigureDevice(s.name, wgtypes.Config{Peers: changed}); err != nil {
		return fmt.Errorf("tell the encrypting link of other nodes: %w", err)
	}
	s.peers = want
	return nil
}

// podsOf is the part of the range that begins with an address.
func (c Config) podsOf(first netip.Addr) *net.IPNet {
	return &net.IPNet{IP: first.AsSlice(), Mask: net.CIDRMask(state.PodPrefix(c.Range, 1).Bits(), 32)}
}
