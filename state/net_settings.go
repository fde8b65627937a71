package state

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/drover-io/drover/state/feature"
)

// Encryption modes of the pod network.
const (
	// EncryptionPreferred encrypts traffic between nodes that both can. A node that has used encryption never falls
	// back to plaintext.
	EncryptionPreferred = "preferred"
	// EncryptionRequired also blocks the traffic of nodes that cannot encrypt. It is the default.
	EncryptionRequired = "required"
	// EncryptionOff encrypts nothing, and makes the cluster forget which nodes have encrypted.
	EncryptionOff = "off"
)

// The bytes that encapsulation adds to a packet between nodes, and the limits of NetworkSettings.MTU.
const (
	OverlayOverhead    = 36 // IPv4, UDP and VXLAN-GPE headers
	EncryptionOverhead = 60 // IPv4, UDP and WireGuard headers, and the authentication tag
	MinPodMTU          = 576
	MaxPodMTU          = 1<<16 - 1 - EncryptionOverhead
)

// Attributes with which a node reports on its links to other nodes.
const (
	// AttrUnencrypted is why the node does not encrypt.
	AttrUnencrypted = "network.encryption.unavailable"
	// AttrRouted is set if the node sends packets to other nodes without encapsulation.
	AttrRouted = "network.routed"
	// AttrPathMTU is the largest packet that reaches the allocations of the node AttrPathPeer, if that is less than a
	// full-size one.
	AttrPathMTU  = "network.path.mtu"
	AttrPathPeer = "network.path.peer"
)

// NetworkSettings configure the pod network of all nodes. From level 4 on.
type NetworkSettings struct {
	// Encryption is an Encryption constant. Before level 8, EncryptionPreferred was the default and is stored as "".
	Encryption string `json:",omitempty"`
	// MTU limits the interfaces of allocations. With 0 each node uses the MTU of its own link less the overhead.
	MTU int `json:",omitempty"`
}

// NetworkSettings returns the settings of the pod network.
func (s *Snapshot) NetworkSettings() NetworkSettings { return s.meta.Network }

// EncryptionMode returns one of the Encryption constants.
func (s NetworkSettings) EncryptionMode() string { return cmp.Or(s.Encryption, EncryptionPreferred) }

// EncryptionChosen reports whether the encryption mode is final. Otherwise the cluster still has the default of a
// release before level 8, which the leader replaces.
func (s *Snapshot) EncryptionChosen() bool {
	return s.meta.Network.Encryption != "" && !s.meta.EncryptionInterim
}

// digest returns a hash of the settings, or 0 for the zero value.
func (s NetworkSettings) digest() uint64 {
	if s == (NetworkSettings{}) {
		return 0
	}
	sum := newHasher()
	sum.texts(s.Encryption)
	sum.numbers(s.MTU)
	return sum.Sum64()
}

// with returns the settings with the changes of a command, in a cluster of the given feature level.
func (s NetworkSettings) with(c SetNetworkDefault, level int) (NetworkSettings, error) {
	switch c.Encryption {
	case "":
	case EncryptionPreferred:
		s.Encryption = c.Encryption
		if level < feature.EncryptedPods {
			s.Encryption = ""
		}
	case EncryptionRequired, EncryptionOff:
		s.Encryption = c.Encryption
	default:
		return s, fmt.Errorf("set the pod network's encryption: must be %q, %q or %q, got %q: %w", EncryptionPreferred,
			EncryptionRequired, EncryptionOff, truncate(c.Encryption, maxNameBytes), ErrInvalid)
	}
	if c.MTU == nil {
		return s, nil
	}
	if s.MTU = *c.MTU; s.MTU != 0 && (s.MTU < MinPodMTU || s.MTU > MaxPodMTU) {
		return s, fmt.Errorf("set the pod network's MTU: must be between %d and %d, or 0 to follow each node's link, "+
			"got %d: %w", MinPodMTU, MaxPodMTU, s.MTU, ErrInvalid)
	}
	return s, nil
}

// Encrypts reports whether the node encrypts its traffic to other nodes that do. A node that has a NetKey and does not
// encrypt has done so before, and its peers accept no plaintext from it.
func (n *Node) Encrypts() bool { return n.NetKey != "" && n.Attributes[AttrUnencrypted] == "" }

// KeepNetKey returns the node to register. If it has had a key and reports none, it keeps the old one unless encryption
// is off: its peers would otherwise fall back to plaintext. The leader calls this before it proposes, so that it also
// protects clusters and agents of level 3.
func (s *Snapshot) KeepNetKey(n *Node) *Node {
	old := s.Node(n.ID)
	if n.NetKey != "" || old == nil || old.NetKey == "" || s.meta.Network.Encryption == EncryptionOff {
		return n
	}
	updated := *n
	updated.NetKey = old.NetKey
	updated.Attributes = map[string]string{AttrUnencrypted: "its agent reports no WireGuard key"}
	maps.Copy(updated.Attributes, n.Attributes)
	return &updated
}
