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

	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/state"
)

// Between two nodes that both have a key, pod traffic goes through a WireGuard link. A node accepts from each peer only
// packets with a source address in that peer's subnet, or in a subnet for which the peer is the relay.

const (
	wireguardLink = "drover1"
	wireguardPort = state.EncryptedOverlayPort
	// wireguardRetryInterval is how often a node that has lost the link tries to create it again.
	wireguardRetryInterval = 2 * time.Second
)

var errNoWireGuard = errors.New("the kernel does not support WireGuard")

// encryption is the state of the node's encryption. It is guarded by Network.mu.
type encryption struct {
	wg          *wireguard // nil while the node does not encrypt
	unencrypted string     // the reason why it does not
	publicKey   string     // "" if the node has never encrypted
	capable     bool       // the link worked when the network was opened; never changes
	lastAttempt time.Time  // when the link was last created, successfully or not
	remapper    remapper
	port        PortCheck
}

// wireguardClient configures a WireGuard link. It is a *tunnel.Process if the kernel lacks WireGuard.
type wireguardClient interface {
	Device(name string) (*wgtypes.Device, error)
	ConfigureDevice(name string, cfg wgtypes.Config) error
	Close() error
}

// wireguard is the WireGuard link to other nodes.
type wireguard struct {
	client wireguardClient
	name   string // the link's name
	link   int
	key    wgtypes.Key // the public key
	peers  map[string]peer
}

// PublicKey returns the node's WireGuard public key, or "" if the node has never encrypted.
func (n *Network) PublicKey() string { return n.Transport().Key }

func (c Config) wireguardName() string { return cmp.Or(c.testWireguardLink, wireguardLink) }

// startEncryption decides whether the node encrypts, and clears KeyFile if it does not. A node that has encrypted
// before keeps its key even without a link, and so neither sends nor accepts plaintext in its place.
func (n *Network) startEncryption() error {
	switch {
	case n.cfg.policy.Encryption == state.EncryptionOff && !n.cfg.policy.sites:
		n.unencrypted = "encryption is turned off"
	case n.cfg.Routed:
		n.unencrypted = `the transport is "routed", which is never encrypted`
	case n.cfg.KeyFile == "", n.cfg.OpenCluster && n.cfg.awaitsUpgrade:
		n.unencrypted = "the cluster is open, and encrypts only once the upgrade of its servers is final"
	default:
		err := n.openWireguard()
		if n.capable = err == nil; n.capable {
			return nil
		}
		if n.cfg.policy.keyed {
			n.recordWireguardError(err)
			return nil
		}
		if !errors.Is(err, errNoWireGuard) {
			return err
		}
		n.unencrypted = err.Error()
		if !n.cfg.awaitsUpgrade {
			n.unencrypted += "; restart the agent once that is fixed"
		}
		n.cfg.Log.Warn("this node cannot encrypt the pod network", "reason", n.unencrypted)
	}
	n.cfg.KeyFile, n.publicKey = "", ""
	return n.removeWireguard()
}

// openWireguard creates the WireGuard link, or adopts the existing link and its peers.
func (n *Network) openWireguard() error {
	n.lastAttempt = time.Now()
	key, err := n.privateKey()
	if err != nil {
		return fmt.Errorf("the WireGuard key is not available: %w", err)
	}
	n.publicKey = key.PublicKey().String()
	name := n.cfg.wireguardName()
	err = n.host.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: name}})
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = n.addTunnelLink(name)
	}
	if err == nil || errors.Is(err, unix.EEXIST) {
		err = n.configureWireguard(name, key)
	}
	if err != nil && !errors.Is(err, errNoWireGuard) {
		return fmt.Errorf("the WireGuard link %s cannot be set up: %s", name, oneLine(err))
	}
	return err
}

func (n *Network) configureWireguard(name string, key wgtypes.Key) error {
	l, err := n.host.LinkByName(name)
	if err != nil {
		return err
	}
	client, err := n.openClient(l, key)
	if err != nil {
		return err
	}

	wg := &wireguard{client: client, name: name, link: l.Attrs().Index, key: key.PublicKey()}
	err = errors.Join(n.host.LinkSetMTU(l, n.cfg.podMTU()), n.host.LinkSetUp(l))
	if err == nil {
		err = n.startTunnel(client)
	}
	if err == nil {
		wg.peers, err = wg.readPeers()
	}
	if err != nil {
		return errors.Join(err, client.Close())
	}
	n.wg, n.unencrypted = wg, ""
	return nil
}

// openClient gives a link its key and its port.
func (n *Network) openClient(l netlink.Link, key wgtypes.Key) (wireguardClient, error) {
	if tunnel.Serves(l) {
		return n.openTunnel(l.Attrs().Name, key)
	}

	client, err := wgctrl.New()
	if err != nil {
		return nil, err
	}
	cfg := wgtypes.Config{PrivateKey: &key, ListenPort: new(wireguardPort)}
	if err := client.ConfigureDevice(l.Attrs().Name, cfg); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
}

// recordWireguardError records why a node that must encrypt has no link.
func (n *Network) recordWireguardError(err error) {
	if n.unencrypted != err.Error() {
		n.cfg.Log.Error("cannot encrypt; traffic to and from nodes that encrypt is blocked", "reason", err)
	}
	n.unencrypted = err.Error()
}

// reopenWireguard creates and configures the link again. If that fails, it removes the routes through the link. n.mu
// must be held.
func (n *Network) reopenWireguard(context.Context) error {
	if n.wg != nil {
		_ = n.wg.client.Close() // it buffers nothing
	}
	wasOpen := n.wg != nil
	n.wg = nil
	err := n.openWireguard()
	if err != nil {
		n.recordWireguardError(err)
	}
	if wasOpen || err == nil {
		n.peerRoutes = nil
		err = errors.Join(err, n.sync())
	}
	return err
}

// retryWireguard tries to restore a lost link. n.mu must be held.
func (n *Network) retryWireguard(ctx context.Context) {
	if n.wg == nil && n.cfg.KeyFile != "" && time.Since(n.lastAttempt) >= wireguardRetryInterval &&
		n.reopenWireguard(ctx) == nil {
		n.cfg.Log.Info("the pod network is encrypted again")
	}
}

// removeWireguard removes the link left by an earlier agent, which also ends its tunnel. The link of another program
// is only set down, because that program would exit.
func (n *Network) removeWireguard() error {
	l, err := n.host.LinkByName(n.cfg.wireguardName())
	switch {
	case errors.As(err, new(netlink.LinkNotFoundError)):
		return nil
	case err != nil:
		return err
	case l.Type() == "tuntap" && !tunnel.Serves(l):
		return n.host.LinkSetDown(l)
	}
	return n.host.LinkDel(l)
}

// privateKey reads the node's key. A missing or damaged key is replaced, and the peers learn the new one.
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

// subnetAt returns the node subnet that starts at the given address.
func (c Config) subnetAt(first netip.Addr) *net.IPNet {
	return &net.IPNet{IP: first.AsSlice(), Mask: net.CIDRMask(state.PodPrefix(c.Range, 1).Bits(), 32)}
}
