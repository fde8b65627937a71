package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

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
	// sealedAgain is how often a node that has lost the link tries to create it.
	sealedAgain = 2 * time.Second
)

var errNoWireGuard = errors.New("the kernel has no WireGuard: install the module wireguard")

// encryption is the state of the node's encryption. Network.mu guards it.
type encryption struct {
	sealed      *sealed   // nil while the node does not encrypt
	unencrypted string    // why
	publicKey   string    // "" if the node has never encrypted
	capable     bool      // the link worked when the network was opened; never changes
	lastAttempt time.Time // to create the link
}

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

// PublicKey is the key by which other nodes encrypt what they send to this one; "" if it has never encrypted.
func (n *Network) PublicKey() string { return n.Transport().Key }

func (c Config) sealedName() string { return cmp.Or(c.sealedLink, sealedLink) }

// startEncryption decides whether the node encrypts, and clears KeyFile if it does not. A node that has encrypted
// before keeps its key even without a link, and so neither sends nor accepts plaintext in its place.
func (n *Network) startEncryption() error {
	switch {
	case n.cfg.policy.Encryption == state.EncryptionOff:
		n.unencrypted = "encryption is turned off"
	case n.cfg.Routed:
		n.unencrypted = `the transport is "routed", which is never encrypted`
	case n.cfg.KeyFile == "":
		n.unencrypted = "the cluster is open, and only secure clusters encrypt"
	default:
		err := n.openSealed()
		if n.capable = err == nil; n.capable {
			return nil
		}
		if n.cfg.policy.keyed {
			n.loseSealed(err)
			return nil
		}
		if !errors.Is(err, errNoWireGuard) {
			return err
		}
		n.unencrypted = err.Error() + " and restart the agent"
		n.cfg.Log.Warn("packets between allocations are not encrypted", "reason", n.unencrypted)
	}
	n.cfg.KeyFile, n.publicKey = "", ""
	return n.removeSealed()
}

// openSealed makes the link, or finds it with those at its other end.
func (n *Network) openSealed() error {
	n.lastAttempt = time.Now()
	key, err := n.privateKey()
	if err != nil {
		return fmt.Errorf("the WireGuard key is not available: %w", err)
	}
	n.publicKey = key.PublicKey().String()
	name := n.cfg.sealedName()
	err = n.host.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: name}})
	if errors.Is(err, unix.EOPNOTSUPP) {
		return errNoWireGuard
	}
	if err == nil || errors.Is(err, unix.EEXIST) {
		err = n.configureSealed(name, key)
	}
	if err != nil {
		return fmt.Errorf("the WireGuard link %s cannot be set up: %s", name, oneLine(err))
	}
	return nil
}

func (n *Network) configureSealed(name string, key wgtypes.Key) error {
	l, err := n.host.LinkByName(name)
	if err != nil {
		return err
	}
	client, err := wgctrl.New()
	if err != nil {
		return err
	}
	s := &sealed{client: client, name: name, link: l.Attrs().Index, key: key.PublicKey()}
	err = errors.Join(client.ConfigureDevice(name, wgtypes.Config{PrivateKey: &key, ListenPort: new(sealedPort)}),
		n.host.LinkSetMTU(l, n.cfg.podMTU()), n.host.LinkSetUp(l))
	if err == nil {
		s.peers, err = s.read()
	}
	if err != nil {
		return errors.Join(err, client.Close())
	}
	n.sealed, n.unencrypted = s, ""
	return nil
}

// loseSealed records why a node that must encrypt has no link.
func (n *Network) loseSealed(why error) {
	if n.unencrypted != why.Error() {
		n.cfg.Log.Error("cannot encrypt; traffic to and from nodes that encrypt is blocked", "reason", why)
	}
	n.unencrypted = why.Error()
}

// reopenSealed creates and configures the link again. If that fails, the routes through it are removed. n.mu is held.
func (n *Network) reopenSealed(context.Context) error {
	if n.sealed != nil {
		_ = n.sealed.client.Close() // it buffers nothing
	}
	had := n.sealed != nil
	n.sealed = nil
	err := n.openSealed()
	if err != nil {
		n.loseSealed(err)
	}
	if had || err == nil {
		n.ways = nil
		err = errors.Join(err, n.settle())
	}
	return err
}

// retrySealed tries to get back a link that was lost. n.mu is held.
func (n *Network) retrySealed(ctx context.Context) {
	if n.sealed == nil && n.cfg.KeyFile != "" && time.Since(n.lastAttempt) >= sealedAgain &&
		n.reopenSealed(ctx) == nil {
		n.cfg.Log.Info("the pod network is encrypted again")
	}
}

// removeSealed removes the link that an earlier agent has left. That of a userspace implementation is only set down,
// because the agent could not create it again.
func (n *Network) removeSealed() error {
	l, err := n.host.LinkByName(n.cfg.sealedName())
	switch {
	case errors.As(err, new(netlink.LinkNotFoundError)):
		return nil
	case err != nil:
		return err
	case l.Type() == "tuntap":
		return n.host.LinkSetDown(l)
	}
	return n.host.LinkDel(l)
}

// privateKey reads the node's key. One that is missing or damaged is replaced; peers learn the new one.
func (n *Network) privateKey() (wgtypes.Key, error) {
	file := n.cfg.KeyFile
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return wgtypes.Key{}, err
	}
	if key, err := wgtypes.ParseKey(string(text)); err == nil {
		return key, nil
	}
	if n.cfg.policy.keyed {
		n.cfg.Log.Warn("the WireGuard key is missing or damaged; generating a new one", "file", file)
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
	fresh := len(s.peers) == 0
	s.peers = want
	if fresh && policyOf(table, cfg.Number).keyed {
		return s.handshake(changed)
	}
	return nil
}

// handshake starts new sessions with peers. After a reboot they still have the old ones, and would send into those for
// 15 seconds. Turning keepalives on sends one at once.
func (s *sealed) handshake(peers []wgtypes.PeerConfig) error {
	for _, interval := range []time.Duration{time.Minute, 0} {
		for i, p := range peers {
			peers[i] = wgtypes.PeerConfig{PublicKey: p.PublicKey, PersistentKeepaliveInterval: &interval}
		}
		if err := s.client.ConfigureDevice(s.name, wgtypes.Config{Peers: peers}); err != nil {
			return fmt.Errorf("start WireGuard handshakes: %w", err)
		}
	}
	return nil
}

// podsOf is the part of the range that begins with an address.
func (c Config) podsOf(first netip.Addr) *net.IPNet {
	return &net.IPNet{IP: first.AsSlice(), Mask: net.CIDRMask(state.PodPrefix(c.Range, 1).Bits(), 32)}
}
