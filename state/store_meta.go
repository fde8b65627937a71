package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// metaRow is what the cluster knows of itself.
type metaRow struct {
	ClusterID          string
	Level              int
	LeadTerm           uint64
	LeadIndex          uint64
	LeadNode           string
	Generation         uint64
	LatestTime         int64
	EvictionsAllowedAt int64
	Scheduler          *SchedulerConfig `json:",omitempty"`
	Epoch              string           `json:",omitempty"`
	Dates              *dates           `json:",omitempty"` // see Snapshot.Date; from level 3 on
	RestoredAt         int64            `json:",omitempty"` // see tx.bygone; from level 3 on
	PodRange           string           `json:",omitempty"` // "" is DefaultPodRange; from level 3 on
	PrivateNetwork     bool             `json:",omitempty"` // see Snapshot.DefaultNetworkMode; from level 4 on
	WantedServers      int              `json:",omitempty"` // 0 is DefaultWantedServers; from level 4 on
	Network            NetworkSettings  `json:",omitzero"`  // from level 4 on
}

func (m *metaRow) about() about {
	return about{name: "meta", topic: TopicCluster, commands: []commandKind{
		command[InitCluster](), command[Lead](), command[RaiseLevel](), command[AllowEvictions](),
		command[SetSchedulerConfig](), command[SetDates](), command[NoteTime](), command[SetNetworkDefault](),
		command[SetWantedServers](),
	}}
}

func (m *metaRow) clone() rows {
	c := *m
	return &c
}

func (m *metaRow) count() int          { return 1 }
func (m *metaRow) sum() uint64         { return hashRow(m) }
func (m *metaRow) save(f *frameWriter) { f.write("meta", m) }

func (m *metaRow) load(b *builder, rec *inRecord) error {
	if b.table == TableMeta {
		return b.f.corrupt("a second %s record", rec.Kind)
	}
	if err := strict(rec.Row, m); err != nil {
		return b.f.corrupt("%v", err)
	}
	return nil
}

func (m *metaRow) newest(see func(index uint64, times ...int64)) {
	see(0, m.EvictionsAllowedAt)
	if c := m.Scheduler; c != nil {
		see(max(c.CreateIndex, c.ModifyIndex))
	}
}

// announced is the part of the row whose change is told: cluster time moves with nearly every entry.
func (m *metaRow) announced() metaRow {
	a := *m
	a.LatestTime, a.Dates = 0, nil
	return a
}

func (m *metaRow) tell(b *eventBuilder, prev rows, _ string) {
	verb := EventClusterUpdated
	if prev.(*metaRow).LeadTerm != m.LeadTerm {
		verb = EventClusterLeader
	}
	now := &ClusterState{
		ClusterID: m.ClusterID, Level: m.Level, LeadTerm: m.LeadTerm, LeadNode: m.LeadNode, Generation: m.Generation,
		EvictionsAllowedAt: m.EvictionsAllowedAt, Scheduler: m.Scheduler,
	}
	b.add(Event{
		Topic: TopicCluster, Type: verb, Key: m.ClusterID, FilterKeys: []string{}, Payload: EventPayload{Cluster: now},
	})
}

// ClusterState is what the cluster knows of itself.
type ClusterState struct {
	ClusterID          string
	Level              int
	LeadTerm           uint64
	LeadNode           string
	Generation         uint64           // restore generation
	EvictionsAllowedAt int64            // cluster time, nanoseconds since the Unix epoch
	Scheduler          *SchedulerConfig `json:",omitempty"`
}

// ClusterID is the cluster's name, "" until the first leader gave it one.
func (s *Snapshot) ClusterID() string { return s.meta.ClusterID }

// LeadTerm is the Raft term of the last Lead entry; only its leader's commands are applied.
func (s *Snapshot) LeadTerm() uint64 { return s.meta.LeadTerm }

// LeadIndex is the Raft index of the last Lead entry.
func (s *Snapshot) LeadIndex() uint64 { return s.meta.LeadIndex }

// LeadNode is the ID of the node that proposed the last Lead entry.
func (s *Snapshot) LeadNode() string { return s.meta.LeadNode }

// Level is the cluster's level: every server can apply commands up to it.
func (s *Snapshot) Level() int { return s.meta.Level }

// Generation is the restore generation: how often an operator has put an older state back. Whatever was remembered of
// another generation (cursors, indexes) is void.
func (s *Snapshot) Generation() uint64 { return s.meta.Generation }

// Epoch names this beginning of the cluster's history: minted when it was founded, and anew when it was recovered from
// one survivor. A cluster that begins again under its old name has another one. "" before the cluster's level is 2.
func (s *Snapshot) Epoch() string { return s.meta.Epoch }

// LatestTime is the largest stamp of any command, in nanoseconds since the Unix epoch: cluster time at the last change.
func (s *Snapshot) LatestTime() int64 { return s.meta.LatestTime }

// EvictionsAllowedAt is the cluster time at which an operator last told the eviction guard to let go; 0 for never.
func (s *Snapshot) EvictionsAllowedAt() int64 { return s.meta.EvictionsAllowedAt }

// InitCluster names the cluster. The first leader proposes it; later ones change nothing. The epoch follows in a second
// one, once the cluster's level allows.
type InitCluster struct {
	ClusterID string
	Epoch     string `json:",omitempty"` // see Snapshot.Epoch
	Time      int64  // cluster time, nanoseconds since the Unix epoch; in every command
}

func (c InitCluster) stamp() stamp {
	return stamp{kind: "InitCluster", level: levelIf(c.Epoch != ""), at: c.Time}
}

// Lead is the first entry of a leader's term. The term stored is the entry's own, see Snapshot.LeadTerm.
type Lead struct {
	NodeID string
	Time   int64
}

func (c Lead) stamp() stamp { return stamp{kind: "Lead", level: 1, at: c.Time} }

// RaiseLevel raises the cluster's level once every member of the Raft configuration can apply it.
type RaiseLevel struct {
	Term  uint64
	Level int
	Time  int64
	// for a cluster that had no pod network until now, see Snapshot.PodRange; "" is DefaultPodRange
	PodRange string `json:",omitempty"`
	// NewCluster gives the cluster the defaults of a new one, see Snapshot.IsNew. Only with a Level of 4 or more.
	NewCluster bool `json:",omitempty"`
}

func (c RaiseLevel) stamp() stamp {
	return stamp{kind: "RaiseLevel", level: 1, at: c.Time, leader: true, term: c.Term}
}

// AllowEvictions is an operator's word that the eviction guard may let go, see Snapshot.EvictionsAllowedAt.
type AllowEvictions struct {
	RequestID string
	Time      int64
}

func (c AllowEvictions) stamp() stamp {
	return stamp{kind: "AllowEvictions", level: 1, at: c.Time, request: c.RequestID, object: "evictions"}
}

func (c InitCluster) apply(t *tx) (any, error) {
	meta := t.next.meta
	for _, name := range []struct {
		kept *string
		word string
	}{{&meta.ClusterID, c.ClusterID}, {&meta.Epoch, c.Epoch}} {
		if *name.kept != "" || name.word == "" && name.kept == &meta.Epoch {
			continue
		}
		if err := checkName(name.word); err != nil {
			return nil, fmt.Errorf("name the cluster %q: %w: %w", name.word, err, ErrInvalid)
		}
		*name.kept = name.word
	}
	return Done{Index: t.index}, nil
}

func (c Lead) apply(t *tx) (any, error) {
	meta := t.next.meta
	if t.term < meta.LeadTerm {
		return nil, fmt.Errorf("lead term %d: term %d has led: %w", t.term, meta.LeadTerm, ErrStaleTerm)
	}
	if t.term == meta.LeadTerm { // proposed twice
		return Done{Index: meta.LeadIndex}, nil
	}
	meta.LeadTerm = t.term
	meta.LeadIndex = t.index
	meta.LeadNode = c.NodeID
	return Done{Index: t.index}, nil
}

func (c RaiseLevel) apply(t *tx) (any, error) {
	meta := t.next.meta
	if c.Level > MaxLevel {
		return nil, fmt.Errorf("raise the level to %d: this version knows %d: %w", c.Level, MaxLevel, ErrOutgrown)
	}
	before := meta.Level
	if before < 3 && c.Level >= 3 && c.PodRange != "" {
		pods, err := netip.ParsePrefix(c.PodRange)
		if err == nil {
			err = CheckPodRange(pods)
		}
		if err != nil {
			return nil, fmt.Errorf("raise the level to %d: %w: %w", c.Level, err, ErrInvalid)
		}
		meta.PodRange = c.PodRange
		if c.PodRange == DefaultPodRange {
			meta.PodRange = ""
		}
	}
	if c.NewCluster && c.Level >= 4 && t.next.IsNew() {
		meta.PrivateNetwork = true
	}
	meta.Level = max(meta.Level, c.Level)
	t.migrate(before, meta.Level)
	return Done{Index: t.index}, nil
}

// migrate adapts the stored rows to each level that the cluster has just reached.
func (t *tx) migrate(before, level int) {
	if before < 2 && level >= 2 {
		t.adoptPools()
	}
	if before < 3 && level >= 3 {
		t.numberNodes()
		t.adoptNamespaces()
	}
	if before < 4 && level >= 4 {
		t.migrateNodeExec()
		t.adoptRoutes()
		t.adoptVolumes()
		t.adoptImages()
	}
}

func (c AllowEvictions) apply(t *tx) (any, error) {
	t.next.meta.EvictionsAllowedAt = t.now
	return Done{Index: t.index}, nil
}

const (
	// DefaultWantedServers survive the loss of one.
	DefaultWantedServers = 3
	// MaxWantedServers bounds the setting: every further voter slows down writes.
	MaxWantedServers = 9
)

// WantedServers is the number of servers that the cluster keeps: while it has fewer, machines that join become servers.
func (s *Snapshot) WantedServers() int { return cmp.Or(s.meta.WantedServers, DefaultWantedServers) }

// WantedServersSet reports whether WantedServers was chosen, as opposed to being the default.
func (s *Snapshot) WantedServersSet() bool { return s.meta.WantedServers != 0 }

// SetWantedServers sets Snapshot.WantedServers. No server is added or removed by that. From level 4 on.
type SetWantedServers struct {
	RequestID string
	Count     int
	Time      int64
	IfUnset   bool `json:",omitempty"` // it comes from a configuration file, and yields to an operator's choice
}

func (c SetWantedServers) stamp() stamp {
	return stamp{kind: "SetWantedServers", level: 4, at: c.Time, request: c.RequestID, object: "wanted servers"}
}

func (c SetWantedServers) apply(t *tx) (any, error) {
	if c.Count < 1 || c.Count > MaxWantedServers {
		return nil, fmt.Errorf("set the wanted number of servers: %d is not between 1 and %d: %w", c.Count,
			MaxWantedServers, ErrInvalid)
	}
	if !c.IfUnset || !t.next.WantedServersSet() {
		t.next.meta.WantedServers = c.Count
	}
	return Done{Index: t.index}, nil
}

// lacksServer reports whether the cluster has fewer servers than it wants, not counting those that have failed. One
// that has just joined counts, so concurrent joins do not overshoot.
func (t *tx) lacksServer(failed []string) bool {
	have := 0
	for m := range t.next.TrustedNodes() {
		if m.Server && !slices.Contains(failed, m.NodeID) {
			have++
		}
	}
	return have < t.next.WantedServers()
}
