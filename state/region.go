package state

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// maxPeers limits the regions that a cluster is paired with, and those that a job names.
const maxPeers = 32

// regionRow is the single row with the cluster's region name. From level 5 on.
type regionRow struct {
	Name        string
	CreateIndex uint64
	ModifyIndex uint64
}

// Peer is another cluster that this one is paired with. It can call the services that are exported to it, and has no
// other rights. From level 5 on.
type Peer struct {
	Name      string // its region
	ClusterID string
	URL       string `json:",omitempty"` // of its API and web UI
	// PairIndex is the Raft index of the latest pairing.
	PairIndex uint64
	PeerContact
	CreateIndex uint64
	ModifyIndex uint64
}

// PeerContact is the part of a Peer that the leader keeps up to date from the peer's responses.
type PeerContact struct {
	Servers     []string // peer addresses
	Authorities [][]byte // DER certificates of its CAs, newest first; none once it has distrusted them

	Gateways []netip.Addr `json:",omitempty"`
	Revoked  []uint64     `json:",omitempty"` // sorted hashes of the IDs of its removed nodes
	Ready    []ReadyPort  `json:",omitempty"` // sorted; its ready exports that local services fail over to

	Status  PeerStatus `json:",omitempty"`
	Message string     `json:",omitempty"` // the error behind Status
}

// ReadyPort is an exported port that has a ready endpoint.
type ReadyPort struct {
	ServicePort
	Backend PortBackend `json:",omitzero"`
	// Doubtful is set from level 6 on if the endpoints are all previews, or on nodes that are disconnected or isolated.
	// They may still serve some traffic, for example if only an agent has stopped.
	Doubtful bool `json:",omitempty"`
}

// Accepted returns the CAs whose certificates may connect to this region. There are none while the peer's servers use
// an unknown CA, because the peer may have distrusted the known ones at a time when the leader could not ask it.
func (c *PeerContact) Accepted() [][]byte {
	if c.Status == PeerUntrusted {
		return nil
	}
	return c.Authorities
}

// PeerStatus is the result of the leader's requests to a peer.
type PeerStatus string

// Values of PeerStatus.
const (
	PeerPending     PeerStatus = "pending" // no result since the pairing
	PeerConnected   PeerStatus = "connected"
	PeerUnreachable PeerStatus = "unreachable" // no server sends a valid response
	PeerRefused     PeerStatus = "refused"     // it is not paired with this region, or does not trust its CA
	PeerUntrusted   PeerStatus = "untrusted"   // its CA has changed without a cross-signed certificate
)

// regionKey is the key of the single regionRow.
const regionKey = "region"

// A restore keeps both tables, so that it neither renames the cluster nor pairs it again.
func regionTable() tableSpec[regionRow] {
	return tableSpec[regionRow]{
		name: "region", key: func(*regionRow) string { return regionKey },
		backup:   backupEncrypted,
		indexes:  func(r *regionRow) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
		commands: []commandKind{command[NameRegion]()},
	}
}

func peerTable() tableSpec[Peer] {
	return tableSpec[Peer]{
		name: "peers", key: func(p *Peer) string { return p.Name },
		backup:   backupEncrypted,
		indexes:  func(p *Peer) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
		commands: []commandKind{command[PairRegion](), command[UnpairRegion](), command[UpdatePeer]()},
	}
}

// RegionName returns the cluster's region. It is "" until a name is stored, and agents then use their configured one.
func (s *Snapshot) RegionName() string {
	if row := tableOf[regionRow](s).get(regionKey); row != nil {
		return row.Name
	}
	return ""
}

// Peer returns the paired region with the given name, or nil.
func (s *Snapshot) Peer(name string) *Peer { return tableOf[Peer](s).get(name) }

// Peers yields the paired regions, ordered by name.
func (s *Snapshot) Peers() iter.Seq[*Peer] { return tableOf[Peer](s).all() }

// Paired reports whether the cluster has a peer.
func (s *Snapshot) Paired() bool { return tableOf[Peer](s).count() > 0 }

// RegionsIndex returns an upper bound on the Raft index at which the region's name or a peer last changed.
func (s *Snapshot) RegionsIndex() uint64 { return max(changedAt[regionRow](s), changedAt[Peer](s)) }

// NameRegion stores the cluster's region name, and gives it to all nodes. A paired cluster cannot be renamed.
type NameRegion struct {
	RequestID string
	Name      string
	IfUnset   bool `json:",omitempty"` // does not replace a stored name
	Time      int64
}

func (c NameRegion) info() commandInfo {
	return commandInfo{kind: "NameRegion", level: feature.Regions, at: c.Time, request: c.RequestID,
		object: "the region's name"}
}

func (c NameRegion) apply(t *tx) (any, error) {
	if err := checkName(c.Name); err != nil {
		return nil, fmt.Errorf("name the region: the name %w: %w", err, ErrInvalid)
	}

	old := t.next.RegionName()
	if old == c.Name || old != "" && c.IfUnset {
		return Done{Index: t.index}, nil
	}
	if t.next.Paired() {
		return nil, fmt.Errorf("rename region %s: its peers know it by that name; unpair them with "+
			"`drover region unpair` first: %w", old, ErrConflict)
	}

	t.changes.dirty = true
	for _, n := range slices.Collect(t.next.Nodes()) {
		if n.Region != c.Name {
			renamed := *n
			renamed.Region = c.Name
			t.putNode(&renamed)
			t.updateInterpolatedNames(t.next.AllocsByNode(n.ID), nil)
		}
	}
	return upsert(t, &regionRow{Name: c.Name})
}

// PairRegion stores a peer, or replaces its addresses and CA. It also stores the cluster's own name.
type PairRegion struct {
	RequestID string
	Self      string // the name by which the peer knows this cluster
	Name      string
	ClusterID string
	URL       string `json:",omitempty"`
	Servers   []string
	Authority []byte // DER
	Time      int64
}

func (c PairRegion) info() commandInfo {
	return commandInfo{kind: "PairRegion", level: feature.Regions, at: c.Time, request: c.RequestID,
		object: "region " + c.Name}
}

func (c PairRegion) apply(t *tx) (any, error) {
	if err := c.Check(t.next); err != nil {
		return nil, err
	}
	if _, err := (NameRegion{Name: c.Self}).apply(t); err != nil {
		return nil, err
	}

	var peer Peer
	if old := t.next.Peer(c.Name); old != nil {
		peer = *old // traffic keeps flowing while a pairing is repeated
	}

	isCurrent := len(peer.Authorities) > 0 && slices.Equal(peer.Authorities[0], c.Authority)
	if !isCurrent {
		peer.Authorities = [][]byte{c.Authority}
	}

	peer.Name, peer.ClusterID, peer.URL = c.Name, c.ClusterID, c.URL
	peer.Servers, peer.PairIndex = c.Servers, t.index
	peer.Status, peer.Message = PeerPending, ""

	t.changes.dirty = true
	tableOf[Peer](t.next).put(t, &peer)
	return Done{Index: t.index}, nil
}

// Check returns the error with which a cluster in the given state rejects the command.
func (c PairRegion) Check(s *Snapshot) error {
	fail := func(kind error, format string, args ...any) error {
		return fmt.Errorf("pair with region %q: %s: %w", truncate(c.Name, maxNameBytes), fmt.Sprintf(format, args...),
			kind)
	}

	old := s.Peer(c.Name)
	switch {
	case checkName(c.Name) != nil:
		return fail(ErrInvalid, "the name %v", checkName(c.Name))
	case checkName(c.ClusterID) != nil || len(c.Servers) == 0 || len(c.Authority) == 0:
		return fail(ErrInvalid, "its cluster ID, servers and CA certificate are required")
	case !s.Secured():
		return fail(ErrConflict, "this cluster is open; secure it with `drover operator secure` first")
	case c.ClusterID == s.ClusterID():
		return fail(ErrConflict, "a cluster cannot be paired with itself")
	case c.Name == c.Self:
		return fail(ErrConflict, "both clusters have that name; change one with `drover region rename`")
	case s.RegionName() != "" && s.RegionName() != c.Self:
		return fail(ErrConflict, "this cluster is now named %s; try again", s.RegionName())
	case old != nil && old.ClusterID != c.ClusterID:
		return fail(ErrConflict, "another cluster is paired under that name; remove it with `drover region unpair`")
	case old == nil && tableOf[Peer](s).count() >= maxPeers:
		return fail(ErrConflict, "a cluster can have at most %d peers", maxPeers)
	}

	for p := range s.Peers() {
		if p.ClusterID == c.ClusterID && p.Name != c.Name {
			return fail(ErrConflict, "that cluster is paired as %s; run `drover region unpair %[1]s` first", p.Name)
		}
	}
	return nil
}

// UnpairRegion deletes a peer.
type UnpairRegion struct {
	RequestID string
	Name      string
	Time      int64
}

func (c UnpairRegion) info() commandInfo {
	return commandInfo{kind: "UnpairRegion", level: feature.Regions, at: c.Time, request: c.RequestID,
		object: "region " + c.Name}
}

func (c UnpairRegion) apply(t *tx) (any, error) {
	if t.next.Peer(c.Name) == nil {
		return nil, fmt.Errorf("unpair region %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}

	t.changes.dirty = true
	tableOf[Peer](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

// UpdatePeer stores what the leader has learned from a peer. It has no effect if the peer was unpaired or paired again
// since.
type UpdatePeer struct {
	Term      uint64
	Name      string
	PairIndex uint64
	Contact   PeerContact
	Time      int64
}

func (c UpdatePeer) info() commandInfo {
	return commandInfo{kind: "UpdatePeer", level: feature.Regions, at: c.Time, leader: true, term: c.Term}
}

func (c UpdatePeer) apply(t *tx) (any, error) {
	old := t.next.Peer(c.Name)
	if old == nil || old.PairIndex != c.PairIndex {
		return Done{Index: t.index}, nil
	}

	peer := *old
	peer.PeerContact = c.Contact

	t.changes.dirty = true
	return upsert(t, &peer)
}
