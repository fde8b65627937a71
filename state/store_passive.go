package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// passiveState marks a restored cluster whose original may still be running.
type passiveState struct {
	Server string                  // ID of the server that restored the cluster
	Former map[string]formerMember // the machines of the original, by ID

	Outbound bool `json:",omitempty"` // see AllowOutbound; from level 8 on
}

// formerMember holds the addresses of a machine of the original. Its rows have none, so nothing can contact it.
type formerMember struct {
	Server   bool   `json:",omitempty"`
	PeerAddr string `json:",omitempty"`
	HTTPAddr string `json:",omitempty"`
	HostIP   string `json:",omitempty"`
}

// Status descriptions of the original's nodes. They are stored in rows.
const (
	notContacted = "a passive cluster does not contact its former nodes; if this one has survived, run " +
		"`drover backup resume`"
	notReturned = "node has not returned since the cluster was restored"
)

// Passive reports whether the cluster was restored, and no user has said yet that it replaces the original. A passive
// cluster must not affect the original, or any outside service that the original uses.
func (s *Snapshot) Passive() bool { return s.meta.Passive != nil }

// NoOutbound reports whether jobs must not connect to anything outside the cluster. Those of a passive cluster have the
// original's secrets, and would send its mail and charge its customers a second time.
func (s *Snapshot) NoOutbound() bool { return s.Passive() && !s.meta.Passive.Outbound }

// AllowOutbound is an operator's decision on whether the jobs of a passive cluster may reach the outside.
type AllowOutbound struct {
	Allowed bool
	Time    int64
}

func (c AllowOutbound) info() commandInfo {
	return commandInfo{kind: "AllowOutbound", level: feature.PassiveOutbound, at: c.Time,
		object: "network configuration"}
}

func (c AllowOutbound) apply(t *tx) (any, error) {
	if !t.next.Passive() {
		return nil, fmt.Errorf("set the outbound traffic of a rehearsal: this cluster is not passive: %w", ErrConflict)
	}

	p := *t.next.meta.Passive
	p.Outbound = c.Allowed
	t.next.meta.Passive = &p

	for j := range t.next.Jobs() { // those on the host network may be waiting
		t.markJob(rowKey(j.Namespace, j.ID))
	}
	t.changes.dirty = true
	return Done{Index: t.index}, nil
}

func (s *Snapshot) formerMembers() map[string]formerMember {
	if !s.Passive() {
		return nil
	}
	return s.meta.Passive.Former
}

// IsFormerMember reports whether the cluster is passive and a node, which may have been removed, is the original's.
func (s *Snapshot) IsFormerMember(id string) bool {
	_, found := s.formerMembers()[id]
	return found
}

// ReplacedAddrs returns the peer addresses of the original's machines that must have stopped before a passive cluster
// replaces it: its servers, and the nodes that were removed as lost.
func (s *Snapshot) ReplacedAddrs() (addrs []string) {
	for id, m := range s.formerMembers() {
		if m.PeerAddr != "" && (m.Server || s.WasRemoved(id)) {
			addrs = append(addrs, m.PeerAddr)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// MemberGossipKey returns what members use for a gossip key of the keyring. A passive cluster cannot gossip with the
// original, whose servers would leave Raft when they saw its newer generation.
func (s *Snapshot) MemberGossipKey(key []byte) []byte {
	if !s.Passive() {
		return key
	}
	return derive(key, "passive "+s.meta.Passive.Server)
}

// AsPassive returns an unsealed backup as the state of a passive cluster that a server restores. It raises the feature
// level, because older servers would act like the original.
func (s *Snapshot) AsPassive(serverID string) (*Snapshot, error) {
	t := s.editBackup()
	t.term = s.LeadTerm()
	if _, err := t.run(RaiseLevel{Term: t.term, Level: feature.PassiveCluster}); err != nil {
		return nil, err
	}

	t.next.isolate(passiveState{Server: serverID, Former: s.formerMembers()},
		func(id string) bool { return id == serverID })
	return t.next, nil
}

// isolate makes a private snapshot passive, and adds the machines that are not its own to the former members.
func (s *Snapshot) isolate(p passiveState, isOwn func(id string) bool) {
	former := map[string]formerMember{}
	for _, old := range slices.Collect(s.TrustedNodes()) {
		if m := *old; !isOwn(m.NodeID) {
			former[m.NodeID] = formerMember{Server: m.Server, PeerAddr: m.PeerAddr}
			m.PeerAddr = ""
			tableOf[TrustedNode](s).insert(&m)
		}
	}

	for _, old := range slices.Collect(s.Nodes()) {
		n, m := *old, former[old.ID]
		if isOwn(n.ID) {
			continue
		}

		m.PeerAddr, m.HTTPAddr, m.HostIP = cmp.Or(n.PeerAddr, m.PeerAddr), n.HTTPAddr, n.HostIP
		former[n.ID] = m
		n.PeerAddr, n.HTTPAddr, n.HostIP = "", "", ""
		if n.Status != NodeStatusDown {
			n.Status, n.StatusDescription, n.StatusCause = NodeStatusDisconnected, notContacted, ""
			n.StatusUpdatedAt = s.meta.LatestTime
		}
		nodeRows(s).insert(&n)
	}

	maps.Copy(former, p.Former)
	delete(former, p.Server)
	p.Former = former
	s.meta.Passive = &p
}

// restartGracePeriods dates the disconnection of the former nodes at the restore, not at the backup.
func (s *Snapshot) restartGracePeriods() {
	for id := range s.formerMembers() {
		if old := s.Node(id); old != nil && old.Status == NodeStatusDisconnected {
			n := *old
			n.StatusUpdatedAt = s.meta.LatestTime
			nodeRows(s).insert(&n)
		}
	}
}

// withAddresses returns a copy of a node as it is once the cluster is active.
func (s *Snapshot) withAddresses(old *Node) *Node {
	n := *old
	if m, found := s.formerMembers()[n.ID]; found {
		n.PeerAddr, n.HTTPAddr, n.HostIP = m.PeerAddr, m.HTTPAddr, m.HostIP
		if n.Status == NodeStatusDisconnected { // its grace period starts now
			n.StatusDescription, n.StatusUpdatedAt = notReturned, s.meta.LatestTime
		}
	}
	return &n
}

// endIsolation makes a private copy of a backup active. Its members are about to be replaced.
func (s *Snapshot) endIsolation() {
	for id := range s.formerMembers() {
		if n := s.Node(id); n != nil {
			nodeRows(s).insert(s.withAddresses(n))
		}
	}
	s.meta.Passive = nil
}

// ActivateCluster declares that a passive cluster replaces its original. It has no effect on an active one.
type ActivateCluster struct {
	Time int64
}

func (c ActivateCluster) info() commandInfo {
	return commandInfo{kind: "ActivateCluster", level: feature.PassiveCluster, at: c.Time}
}

func (c ActivateCluster) apply(t *tx) (any, error) {
	s := t.next
	if !s.Passive() {
		return Done{Index: t.index}, nil
	}

	// Every node and job counts as changed, because floating IPs and waiting allocations can now be assigned.
	for _, n := range slices.Collect(s.Nodes()) {
		t.putNode(s.withAddresses(n))
	}
	for j := range s.Jobs() {
		t.markJob(rowKey(j.Namespace, j.ID))
	}
	t.skipDueSlots()

	for _, old := range slices.Collect(s.TrustedNodes()) {
		if m := *old; s.IsFormerMember(m.NodeID) {
			m.PeerAddr = s.formerMembers()[m.NodeID].PeerAddr
			tableOf[TrustedNode](s).put(t, &m)
		}
	}
	if ring := s.Keyring(); ring != nil {
		t.putKeyring(*ring) // makes the members fetch the original's gossip key
	}

	s.meta.Passive = nil
	return Done{Index: t.index}, nil
}
