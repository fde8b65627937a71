package state

import (
	"fmt"
	"net/netip"

	"github.com/drover-io/drover/state/feature"
)

// metaRow is the single row of cluster-wide metadata.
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
	Dates              *clockOffsets    `json:",omitempty"` // see Snapshot.Date; from level 3 on
	RestoredAt         int64            `json:",omitempty"` // see tx.stoppedBeforeRestore; from level 3 on
	PodRange           string           `json:",omitempty"` // "" is DefaultPodRange; from level 3 on
	PrivateNetwork     bool             `json:",omitempty"` // see Snapshot.DefaultNetworkMode; from level 4 on
	WantedServers      int              `json:",omitempty"` // 0 is DefaultWantedServers; from level 4 on
	Network            NetworkSettings  `json:",omitzero"`  // from level 4 on
	Ingress            *IngressConfig   `json:",omitempty"` // from level 4 on
	LostNodesDeclared  bool             `json:",omitempty"` // from level 5 on
	Relays             *[]Relay         `json:",omitempty"` // a pointer keeps the row comparable; from level 5 on
	Scopes             *entryScopes     `json:",omitempty"` // likewise
	Passive            *passiveState    `json:",omitempty"` // see Snapshot.Passive; from level 6 on
	EncryptionInterim  bool             `json:",omitempty"` // see Snapshot.EncryptionChosen; from level 8 on
	CatalogReaders     uint64           `json:",omitempty"` // see Snapshot.CatalogReaders; from level 8 on
}

func (m *metaRow) info() tableInfo {
	return tableInfo{name: "meta", topic: TopicCluster, backup: backupPlain, commands: []commandKind{
		command[InitCluster](), command[Lead](), command[RaiseLevel](), command[AllowEvictions](),
		command[SetSchedulerConfig](), command[SetDates](), command[NoteTime](), command[SetNetworkDefault](),
		command[SetWantedServers](), command[ConfigureIngress](), command[SetRelays](), command[ActivateCluster](),
		command[AllowOutbound](),
	}}
}

func (m *metaRow) clone() anyTable {
	c := *m
	return &c
}

func (m *metaRow) count() int          { return 1 }
func (m *metaRow) sum() uint64         { return hashRow(m) }
func (m *metaRow) save(f *frameWriter) { f.write("meta", m) }

func (m *metaRow) load(b *snapshotLoader, rec *inRecord) error {
	if b.table == TableMeta {
		return b.f.corrupt("duplicate %s record", rec.Kind)
	}
	if err := unmarshalStrict(rec.Row, m); err != nil {
		return b.f.corrupt("%v", err)
	}
	return nil
}

func (m *metaRow) visitStamps(visit func(index uint64, times ...int64)) {
	visit(0, m.EvictionsAllowedAt)
	if c := m.Scheduler; c != nil {
		visit(max(c.CreateIndex, c.ModifyIndex))
	}
}

// eventFields returns the fields whose changes produce an event. It omits cluster time, which changes with nearly every
// entry.
func (m *metaRow) eventFields() metaRow {
	a := *m
	a.LatestTime, a.Dates = 0, nil
	return a
}

func (m *metaRow) addEvent(b *eventBuilder, prev anyTable, _ string) {
	eventType := EventClusterUpdated
	if prev.(*metaRow).LeadTerm != m.LeadTerm {
		eventType = EventClusterLeader
	}
	now := &ClusterState{
		ClusterID: m.ClusterID, Level: m.Level, LeadTerm: m.LeadTerm, LeadNode: m.LeadNode, Generation: m.Generation,
		EvictionsAllowedAt: m.EvictionsAllowedAt, Scheduler: m.Scheduler,
	}
	b.add(Event{
		Topic: TopicCluster, Type: eventType, Key: m.ClusterID, FilterKeys: []string{},
		Payload: EventPayload{Cluster: now},
	})
}

// ClusterState is the cluster-wide metadata in an event.
type ClusterState struct {
	ClusterID          string
	Level              int
	LeadTerm           uint64
	LeadNode           string
	Generation         uint64           // restore generation
	EvictionsAllowedAt int64            // cluster time, nanoseconds since the Unix epoch
	Scheduler          *SchedulerConfig `json:",omitempty"`
}

// ClusterID returns the cluster's ID, or "" until the first leader has assigned one.
func (s *Snapshot) ClusterID() string { return s.meta.ClusterID }

// LeadTerm returns the Raft term of the last Lead entry. Leader commands from other terms are rejected.
func (s *Snapshot) LeadTerm() uint64 { return s.meta.LeadTerm }

// LeadIndex returns the Raft index of the last Lead entry.
func (s *Snapshot) LeadIndex() uint64 { return s.meta.LeadIndex }

// LeadNode returns the ID of the node that proposed the last Lead entry.
func (s *Snapshot) LeadNode() string { return s.meta.LeadNode }

// Level returns the cluster's feature level. Every server can apply commands up to this level.
func (s *Snapshot) Level() int { return s.meta.Level }

// Generation returns the restore generation, which rises each time an operator restores an older state. Cursors and
// indexes from another generation are invalid.
func (s *Snapshot) Generation() uint64 { return s.meta.Generation }

// Epoch returns the ID of the cluster's current history. It is generated at bootstrap and again on recovery from a
// single server, so a cluster that is recreated under the same ID has another epoch. It is "" below level 2.
func (s *Snapshot) Epoch() string { return s.meta.Epoch }

// LatestTime returns the current cluster time: the latest timestamp of any command, in nanoseconds since the Unix
// epoch.
func (s *Snapshot) LatestTime() int64 { return s.meta.LatestTime }

// EvictionsAllowedAt returns the cluster time at which an operator last overrode the eviction guard, or 0 for never.
func (s *Snapshot) EvictionsAllowedAt() int64 { return s.meta.EvictionsAllowedAt }

// InitCluster assigns the cluster's ID. The first leader proposes it, and a value that is already set never changes. A
// second InitCluster sets the epoch once the feature level allows it.
type InitCluster struct {
	ClusterID string
	Epoch     string `json:",omitempty"` // see Snapshot.Epoch
	Time      int64  // cluster time, nanoseconds since the Unix epoch; in every command
}

func (c InitCluster) info() commandInfo {
	return commandInfo{kind: "InitCluster", level: needs(feature.Epoch, c.Epoch != ""), at: c.Time}
}

// Lead is the first entry of a leader's term. It stores the term of its own log entry, see Snapshot.LeadTerm.
type Lead struct {
	NodeID string
	Time   int64
}

func (c Lead) info() commandInfo { return commandInfo{kind: "Lead", level: 1, at: c.Time} }

// RaiseLevel raises the cluster's feature level. The leader proposes it once every Raft peer supports that level.
type RaiseLevel struct {
	Term  uint64
	Level int
	Time  int64
	// PodRange applies to a cluster that has no pod network yet, see Snapshot.PodRange. "" means DefaultPodRange.
	PodRange string `json:",omitempty"`
	// NewCluster gives the cluster the defaults of a new one, see Snapshot.IsNew. Only with a Level of 4 or more.
	NewCluster bool `json:",omitempty"`
	// Encryption is the Encryption constant for the pod network of a new cluster. Only with a Level of 8 or more.
	Encryption string `json:",omitempty"`
}

func (c RaiseLevel) info() commandInfo {
	return commandInfo{kind: "RaiseLevel", level: 1, at: c.Time, leader: true, term: c.Term}
}

// AllowEvictions is an operator's override of the eviction guard, see Snapshot.EvictionsAllowedAt.
type AllowEvictions struct {
	RequestID string
	Time      int64
}

func (c AllowEvictions) info() commandInfo {
	return commandInfo{kind: "AllowEvictions", level: 1, at: c.Time, request: c.RequestID, object: "evictions"}
}

func (c InitCluster) apply(t *tx) (any, error) {
	meta := t.next.meta
	if meta.ClusterID == "" {
		if err := checkName(c.ClusterID); err != nil {
			return nil, fmt.Errorf("set the cluster ID to %q: %w: %w", c.ClusterID, err, ErrInvalid)
		}
		meta.ClusterID = c.ClusterID
	}
	if meta.Epoch == "" && c.Epoch != "" {
		if err := checkName(c.Epoch); err != nil {
			return nil, fmt.Errorf("set the cluster epoch to %q: %w: %w", c.Epoch, err, ErrInvalid)
		}
		meta.Epoch = c.Epoch
	}
	return Done{Index: t.index}, nil
}

func (c Lead) apply(t *tx) (any, error) {
	meta := t.next.meta
	if t.term < meta.LeadTerm {
		return nil, fmt.Errorf("lead term %d: the current term is %d: %w", t.term, meta.LeadTerm, ErrStaleTerm)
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
		return nil, fmt.Errorf("raise the feature level to %d: this version supports only %d: %w", c.Level, MaxLevel,
			ErrOutgrown)
	}
	before := meta.Level
	if before < 3 && c.Level >= 3 && c.PodRange != "" {
		pods, err := netip.ParsePrefix(c.PodRange)
		if err == nil {
			err = CheckPodRange(pods)
		}
		if err != nil {
			return nil, fmt.Errorf("raise the feature level to %d: %w: %w", c.Level, err, ErrInvalid)
		}
		meta.PodRange = c.PodRange
		if c.PodRange == DefaultPodRange {
			meta.PodRange = ""
		}
	}
	if c.NewCluster && c.Level >= 4 && t.next.IsNew() {
		meta.PrivateNetwork = true
	}
	if c.Encryption != "" && c.Level >= feature.EncryptedPods && t.next.IsNew() {
		settings, err := meta.Network.with(SetNetworkDefault{Encryption: c.Encryption}, c.Level)
		if err != nil {
			return nil, err
		}
		meta.Network = settings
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
		t.updateInterpolatedNames(t.next.Allocs(), nil)
		t.adoptRoutes()
		t.adoptVolumes()
		t.adoptImages()
	}
	if before < 6 && level >= 6 {
		t.redate(dateChange{date: t.next.Date(t.now)})
		for n := range t.next.Nodes() {
			t.movePorts(n, false)
		}
		t.confineStoredJobs()
	}
	if before < 8 && level >= 8 {
		t.adoptReleases()
		t.adoptImageOwners()
		t.noteCatalogReaders()
	}
}

func (c AllowEvictions) apply(t *tx) (any, error) {
	t.next.meta.EvictionsAllowedAt = t.now
	return Done{Index: t.index}, nil
}
