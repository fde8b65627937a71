package network

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// policy is the part of the table that the links, their MTU and the static rules depend on. It is set by Open.
type policy struct {
	state.NetworkSettings
	keyed bool // the cluster has a key for this node, so the node has encrypted before
	sites bool // the cluster has sites, between which traffic is always encrypted
}

func policyOf(table *state.NetTable, number int) policy {
	self := table.Node(number)
	keyed := self != nil && self.Key != "" && table.Settings.Encryption != state.EncryptionOff
	return policy{table.Settings, keyed, table.Self != 0}
}

// Outdated reports whether the network must be reopened to apply a table. Until then, it sends no forbidden plaintext
// to other nodes through the overlay.
func (n *Network) Outdated(table *state.NetTable) bool {
	latest := policyOf(table.SeenFrom(n.cfg.Number), n.cfg.Number)
	if n.capable && latest.Encryption != state.EncryptionOff && n.cfg.policy.Encryption != state.EncryptionOff {
		// The other modes differ only in the routes. This spares a new node from reopening for its first table.
		latest.Encryption = n.cfg.policy.Encryption
	}

	return latest.NetworkSettings != n.cfg.policy.NetworkSettings || latest.sites != n.cfg.policy.sites ||
		!n.capable && latest.keyed != n.cfg.policy.keyed
}

// plaintextWith reports whether unencrypted packets may be sent to a peer and accepted from it. That never depends on
// whether this node's WireGuard link works.
func (c Config) plaintextWith(table *state.NetTable, peer *state.NetNode) bool {
	return !c.mayCrossSites(table, peer) && c.allowsPlaintext(table, peer)
}

// allowsPlaintext applies the encryption setting, regardless of sites.
func (c Config) allowsPlaintext(table *state.NetTable, peer *state.NetNode) bool {
	switch p := policyOf(table, c.Number); {
	case p.Encryption == state.EncryptionOff:
		return true
	case p.Encryption == state.EncryptionRequired:
		return false
	case c.KeyFile == "" && !p.keyed:
		return true
	}
	return peer.Key == "" && peer.MTU > 0 // a peer without a pod network has not yet reported whether it encrypts
}

// confined reports whether pod traffic between nodes is restricted to the tunnels. The routed transport has no tunnels,
// so it is cut off if plaintext is forbidden.
func (c Config) confined() bool {
	return !c.Routed || c.policy.keyed || c.policy.Encryption == state.EncryptionRequired
}

// mtuTo returns the size of the largest packet for a peer's pods, on a transport with the given overhead in bytes.
func (c Config) mtuTo(peer *state.NetNode, overhead int) int {
	return c.limitMTU(min(cmp.Or(peer.MTU, c.MTU), c.MTU) - overhead)
}

// podMTU returns the MTU of a pod's link, which is chosen so that its packets fit on the path between nodes.
func (c Config) podMTU() int {
	switch {
	case c.Routed:
		return c.limitMTU(c.MTU)
	case c.KeyFile != "":
		return c.limitMTU(c.MTU - state.EncryptionOverhead)
	}
	return c.limitMTU(c.MTU - state.OverlayOverhead)
}

func (c Config) limitMTU(mtu int) int { return min(mtu, cmp.Or(c.policy.MTU, mtu)) }

// Transport is the state of a node's links to other nodes.
type Transport struct {
	Key         string // the public key; a node that has encrypted keeps it even while it cannot encrypt
	Unencrypted string // why the node does not encrypt; "" if it does
	Isolated    bool   // the node does not encrypt, and a node that does rejects its plaintext
	PathMTU     int    // the largest packet that reaches PathPeer, if full-size ones are dropped; otherwise 0
	PathPeer    string // the name of a node
	Port        PortCheck
}

// Transport returns the state of the links to other nodes. Config.Busy is called when it changes.
func (n *Network) Transport() Transport {
	if t := n.transport.Load(); t != nil {
		return *t
	}
	return Transport{}
}

// publishTransport publishes the state of the links to other nodes. n.mu must be held.
func (n *Network) publishTransport() {
	t := Transport{Key: n.publicKey, Unencrypted: n.unencrypted, PathMTU: n.narrow.mtu, PathPeer: n.narrow.peer.Name}
	t.Port = n.port
	t.Isolated = n.wg == nil && slices.ContainsFunc(n.table.Nodes, func(peer state.NetNode) bool {
		return peer.Number != n.cfg.Number && peer.Key != "" && !n.cfg.allowsPlaintext(n.table, &peer)
	})
	if t == n.Transport() {
		return
	}
	n.transport.Store(&t)
	if n.cfg.Busy != nil {
		n.cfg.Busy()
	}
}
