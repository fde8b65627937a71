package network

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/drover-io/drover/state"
)

// keepaliveInterval keeps the NAT mappings of an outbound-only node open, and limits how long public nodes use its
// former address.
const keepaliveInterval = 10 * time.Second

// peer is a WireGuard peer. Peers are keyed by their public key.
type peer struct {
	host      netip.Addr     // the zero value leaves the endpoint to WireGuard, which learns it from the peer's packets
	subnets   []netip.Prefix // its own and those that it relays, sorted
	keepalive time.Duration
}

// sameSettings compares everything but the endpoints.
func (p peer) sameSettings(o peer) bool {
	return p.keepalive == o.keepalive && slices.Equal(p.subnets, o.subnets)
}

// encryptedHop returns the WireGuard peer that carries the packets for a node's pods, or nil if there is none.
func encryptedHop(table *state.NetTable, to *state.NetNode) *state.NetNode {
	if hop := table.NextHop(to.Number); hop != nil && hop.Key != "" && to.Key != "" {
		return hop
	}
	return nil
}

// desiredPeers returns the peers that the link should have.
func desiredPeers(cfg Config, table *state.NetTable) map[string]peer {
	peers, public := map[string]peer{}, cfg.isPublic(table)
	for i := range table.Nodes {
		n := &table.Nodes[i]
		hop := encryptedHop(table, n)
		if n.Number == cfg.Number || hop == nil {
			continue
		}

		p := peer{host: hop.HostIP, subnets: append(peers[hop.Key].subnets, state.PodPrefix(cfg.Range, n.Number))}
		if table.Remote(hop.Number) {
			p.host = hop.Public
			if !public {
				p.keepalive = keepaliveInterval
			}
		}
		peers[hop.Key] = p
	}
	return peers
}

func peersOf(d *wgtypes.Device) map[string]peer {
	peers := make(map[string]peer, len(d.Peers))
	for _, found := range d.Peers {
		p := peer{keepalive: found.PersistentKeepaliveInterval}
		if found.Endpoint != nil {
			p.host = addrOf(found.Endpoint.IP.To4())
		}

		for _, allowed := range found.AllowedIPs {
			bits, _ := allowed.Mask.Size()
			p.subnets = append(p.subnets, netip.PrefixFrom(addrOf(allowed.IP.To4()), bits))
		}
		slices.SortFunc(p.subnets, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
		peers[found.PublicKey.String()] = p
	}
	return peers
}

func (wg *wireguard) readPeers() (map[string]peer, error) {
	d, err := wg.client.Device(wg.name)
	if err != nil {
		return nil, err
	}
	return peersOf(d), nil
}

// LacksEndpoint reports whether a node is a WireGuard peer that cannot be sent to until it has sent a packet itself.
func (n *Network) LacksEndpoint(node int) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	target := n.table.Node(node)
	if n.wg == nil || target == nil {
		return false, nil
	}

	peers, err := n.wg.readPeers()
	p, found := peers[target.Key]
	return found && !p.host.IsValid(), err
}

// WireGuardUptime returns the time since the WireGuard link was last set up.
func (n *Network) WireGuardUptime() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.lastAttempt)
}

// peerChanges returns the changes that turn one set of peers into another. They keep sessions and learned endpoints.
func peerChanges(have, want map[string]peer) (changes []wgtypes.PeerConfig, err error) {
	for text := range have {
		if _, wanted := want[text]; !wanted {
			key, _ := wgtypes.ParseKey(text) // the link has accepted it
			changes = append(changes, wgtypes.PeerConfig{PublicKey: key, Remove: true})
		}
	}

	for text, p := range want {
		moved := p.host.IsValid() && p.host != have[text].host
		if !moved && p.sameSettings(have[text]) {
			continue
		}

		c := wgtypes.PeerConfig{ReplaceAllowedIPs: true, PersistentKeepaliveInterval: new(p.keepalive)}
		if c.PublicKey, err = wgtypes.ParseKey(text); err != nil {
			return nil, fmt.Errorf("parse the WireGuard key for %s: %w", p.subnets[0], err)
		}
		if moved {
			c.Endpoint = &net.UDPAddr{IP: p.host.AsSlice(), Port: wireguardPort}
		}
		for _, subnet := range p.subnets {
			c.AllowedIPs = append(c.AllowedIPs, *prefixToIPNet(subnet))
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// syncPeers updates the link's peers to match the table.
func (wg *wireguard) syncPeers(cfg Config, table *state.NetTable) error {
	want := desiredPeers(cfg, table)
	changes, err := peerChanges(wg.peers, want)
	if len(changes) == 0 {
		return err
	}
	if err := wg.client.ConfigureDevice(wg.name, wgtypes.Config{Peers: changes}); err != nil {
		return fmt.Errorf("configure the WireGuard peers: %w", err)
	}

	fresh := len(wg.peers) == 0
	wg.peers = want
	if self := table.Node(cfg.Number); fresh && self != nil && self.Key != "" {
		return wg.handshake(changes)
	}
	return nil
}

// handshake starts new sessions with peers. After this node reboots, the peers still have the old sessions and would
// use them for 15 seconds. Turning keepalives on sends one immediately, which triggers the handshake.
func (wg *wireguard) handshake(peers []wgtypes.PeerConfig) error {
	peers = slices.DeleteFunc(peers, func(p wgtypes.PeerConfig) bool {
		return p.Endpoint == nil || *p.PersistentKeepaliveInterval > 0
	})

	for _, interval := range []time.Duration{time.Minute, 0} {
		for i, p := range peers {
			peers[i] = wgtypes.PeerConfig{PublicKey: p.PublicKey, PersistentKeepaliveInterval: &interval}
		}
		if err := wg.client.ConfigureDevice(wg.name, wgtypes.Config{Peers: peers}); err != nil {
			return fmt.Errorf("start WireGuard handshakes: %w", err)
		}
	}
	return nil
}
