package poolleader

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

const (
	// busyRefresh and idleRefresh are how old the stored state of a replica may get, if its contents have changed and
	// if they have not.
	busyRefresh = time.Minute
	idleRefresh = 10 * time.Minute
	// ageJitter is the variation of a replica's date that results from the delay of its reports.
	ageJitter = 250 * time.Millisecond
	// usagePercent is the change of a volume's usage that is stored.
	usagePercent = 2
	// maxLossWarnings limits LossWarnings, which the overview does not truncate.
	maxLossWarnings = 10

	// Limits of what a node can have stored.
	maxReports      = 32 // per command
	maxProblemBytes = 1024
	maxNameBytes    = 128
	maxKeeps        = 64
)

// Tracker holds the latest reports of the nodes during one term of a leader. It is safe for concurrent use.
type Tracker struct {
	changed chan struct{}

	mu      sync.Mutex
	nodes   map[string]*nodeReport       // by node ID
	deleted map[string][]api.DeletedCopy // by node ID

	cachedAt [4]uint64 // restore generation and indexes of the volumes, nodes and quotas in cached
	cached   map[string][]api.PoolAssignment
	ceilings ceilings
	needed   neededSnapshots
}

type nodeReport struct {
	boot, seq uint64
	date      int64
	volumes   map[string]state.PoolReport // by ID
}

// NewTracker returns a tracker without reports.
func NewTracker() *Tracker {
	return &Tracker{changed: make(chan struct{}, 1), nodes: map[string]*nodeReport{}, ceilings: newCeilings(),
		deleted: map[string][]api.DeletedCopy{}}
}

// Changed receives a value after a report has been recorded. Only one goroutine may receive from it.
func (t *Tracker) Changed() <-chan struct{} { return t.changed }

// Record replaces a node's reports with those of a request that arrived at a date, unless it has sent a later one.
func (t *Tracker) Record(snap *state.Snapshot, req *api.PoolSyncRequest, date int64) {
	if req.Sent > 0 {
		date = min(date, req.Sent)
	}
	next := &nodeReport{boot: req.Boot, seq: req.Seq, date: date, volumes: map[string]state.PoolReport{}}
	for i := range req.Volumes {
		status := req.Volumes[i]
		status.Key = presentKey(snap, &status)
		next.volumes[status.ID] = toReport(snap, req.NodeID, &status, date)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.nodes[req.NodeID]
	if last != nil && cmp.Or(cmp.Compare(last.boot, next.boot), cmp.Compare(last.seq, next.seq)) > 0 {
		return
	}
	t.recordDeletedLocked(req.NodeID, req.Deleted, date)
	if last == nil && len(next.volumes) == 0 && snap.Generation() == 0 { // after a restore, that is news
		return
	}
	t.nodes[req.NodeID] = next
	t.ceilings.record(snap, req)
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

func toReport(snap *state.Snapshot, nodeID string, s *api.PoolVolumeStatus, date int64) state.PoolReport {
	r := state.PoolReport{Key: s.Key, ID: s.ID, Status: s.PoolStatus, Restore: s.Restore, Foreign: s.Foreign}
	r.Status.Problem, r.Status.Snapshot = capped.Text(s.Problem, maxProblemBytes), capped.Text(s.Snapshot, maxNameBytes)
	limitDamageReport(&r.Status, snap.Level())
	limitGrowthReport(&r.Status, snap.Level())
	r.Status.Keeps = nil
	for _, name := range s.Keeps[:min(len(s.Keeps), maxKeeps)] {
		r.Status.Keeps = append(r.Status.Keeps, capped.Text(name, maxNameBytes))
	}
	v := snap.Volume(s.Key)
	if v == nil || v.Pool == nil {
		return r
	}
	m := v.Pool.Member(nodeID)
	if m != nil && r.Status.DiskFailed { // the node cannot tell what it has, so what it has reported before stands
		r.Status.Keeps, r.Status.Live = m.Status.Keeps, m.Status.Live
		r.Status.Generation = cmp.Or(s.Generation, m.Status.Generation)
		r.Status.Conflict = r.Status.Generation > v.Pool.Generation
	}

	switch {
	case m == nil || m.Role != state.PoolReplica || s.Generation == 0:
	case s.Age > 0 && int64(s.Age) < date:
		r.AsOf, r.Lagging = date-int64(s.Age), s.Age > v.Pool.Policy.MaxLag() && snap.PrimaryFault(v) == ""
	default:
		// The agent has restarted, and has not completed a transfer since.
		overdue := m.AsOf != 0 && time.Duration(date-m.AsOf) > v.Pool.Policy.MaxLag()
		r.Lagging = m.Lagging || overdue && s.Problem != ""
	}
	return r
}

// Pending returns the commands that store the reports which matter and differ from the state. If urgent is set, it
// covers only volumes whose primary is unavailable, for which a failover must know the current age of each replica.
func (t *Tracker) Pending(snap *state.Snapshot, now int64, urgent bool) (cmds []state.Command) {
	faulty := mayFailOver(snap)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, nodeID := range slices.Sorted(maps.Keys(t.nodes)) {
		n, volumes := snap.Node(nodeID), t.nodes[nodeID].volumes
		if n == nil || n.Removed() {
			delete(t.nodes, nodeID)
			continue
		}
		var reports []state.PoolReport
		for _, r := range volumes {
			r = resolveName(snap, r)
			v := volumeOf(snap, &r)
			if v != nil && (!urgent || faulty[v.Pool.ID]) && matters(snap, v, nodeID, &r, faulty[v.Pool.ID]) ||
				!urgent && replacesEmpty(snap, &r) {
				reports = append(reports, r)
			}
		}
		slices.SortFunc(reports, func(a, b state.PoolReport) int { return cmp.Compare(a.Key, b.Key) })
		for batch := range slices.Chunk(reports, maxReports) {
			cmds = append(cmds, state.ReportPoolVolumes{Term: snap.LeadTerm(), NodeID: nodeID, Reports: batch,
				Time: now})
		}
	}
	return cmds
}

// mayFailOver returns the IDs of the volumes whose primary is unavailable, and of those that are written with them.
func mayFailOver(snap *state.Snapshot) map[string]bool {
	ids := map[string]bool{}
	for v := range snap.PoolVolumes() {
		if snap.PrimaryFault(v) == "" {
			continue
		}
		ids[v.Pool.ID] = true
		if m := v.Pool.Primary(); m != nil && m.Status.ImageLost() && !m.Status.DiskFailed { // the others may work
			for _, o := range snap.PoolUnit(v) {
				ids[o.Pool.ID] = true
			}
		}
	}
	return ids
}

// volumeOf returns the volume that a report is about, or nil.
func volumeOf(snap *state.Snapshot, r *state.PoolReport) *state.Volume {
	if v := snap.Volume(r.Key); v != nil && v.Pool != nil && v.Pool.ID == r.ID {
		return v
	}
	return nil
}

// matters reports whether a report must be stored. faulty is set if the volume may have to fail over.
func matters(snap *state.Snapshot, v *state.Volume, nodeID string, r *state.PoolReport, faulty bool) bool {
	m := v.Pool.Member(nodeID)
	switch {
	case m == nil:
		return r.Status.Generation > 0 && !r.Status.Removed && snap.Node(nodeID).Status == state.NodeStatusReady
	case r.Status.Epoch != m.Epoch:
		return false
	case differs(&m.Status, &r.Status, v.Pool) || m.Role == state.PoolReplica && r.Lagging != m.Lagging:
		return true
	case r.AsOf == 0 || m.Role != state.PoolReplica || !m.HasData():
		return false
	case m.Outdated != 0:
		return r.AsOf >= m.Outdated
	}
	limit := idleRefresh
	if faulty {
		limit = ageJitter
	} else if r.Status.Snapshot != m.Status.Snapshot {
		limit = busyRefresh
	}
	return time.Duration(r.AsOf-m.AsOf).Abs() > limit
}

// differs reports whether two statuses differ in more than progress and wording.
func differs(a, b *state.PoolStatus, p *state.PoolVolume) bool {
	flags := func(s *state.PoolStatus) [8]bool {
		return [...]bool{s.Ready, s.Missing, s.Conflict, s.Removed, s.CaughtUp, s.Full, s.NearlyFull, s.Problem != ""}
	}
	return a.Epoch != b.Epoch || a.Generation != b.Generation || a.CapacityMB != b.CapacityMB || flags(a) != flags(b) ||
		!slices.Equal(a.Keeps, b.Keeps) || p.Sealing() && a.Snapshot != b.Snapshot || damageDiffers(a, b) ||
		a.GrowthRefused != b.GrowthRefused ||
		max(a.UsedMB-b.UsedMB, b.UsedMB-a.UsedMB) > p.CapacityMB*usagePercent/100
}

// Live returns a volume with its members' latest reports.
func (t *Tracker) Live(v *state.Volume) *state.Volume {
	if v == nil || v.Pool == nil {
		return v
	}
	live := *v
	live.Pool = v.Pool.Clone()
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range live.Pool.Members {
		m := &live.Pool.Members[i]
		if n := t.nodes[m.NodeID]; n != nil {
			if r, reported := n.volumes[v.Pool.ID]; reported && r.Status.Epoch == m.Epoch {
				m.Status, m.AsOf = r.Status, cmp.Or(r.AsOf, m.AsOf)
			}
		}
	}
	return &live
}

// LossWarnings returns a warning for each visible replica that is not lagging yet, but was too old for an automatic
// failover when it last reported.
func (t *Tracker) LossWarnings(snap *state.Snapshot, visible func(string) bool) (all []state.Problem) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for v := range snap.PoolVolumes() {
		for _, m := range v.Pool.Replicas() {
			n, usable := t.nodes[m.NodeID], snap.CopyState(v, m, snap.LatestTime()) == state.CopyUsable
			if n == nil || !usable || !visible(v.Namespace) || snap.PrimaryFault(v) != "" {
				continue
			}

			asOf, limit := n.volumes[v.Pool.ID].AsOf, v.Pool.Policy.LossLimit()
			if limit > 0 && asOf != 0 && time.Duration(n.date-asOf) > limit { // 0 asks for manual failovers
				all = append(all, state.Problem{
					Kind: state.ProblemVolume, What: "a replica is too old for an automatic failover",
					Subject: state.Subject{Type: "volume", Namespace: v.Namespace, ID: v.Name, Name: v.Name},
					Why: fmt.Sprintf("Node %s is behind by more than max_loss, which is %s. Raise that, or lower "+
						"replication_interval.", snap.Node(m.NodeID).Name, limit),
				})
			}
		}
	}
	return all[:min(len(all), maxLossWarnings)]
}

// Response returns a node's assignments.
func (t *Tracker) Response(snap *state.Snapshot, nodeID string) *api.PoolSyncResponse {
	t.mu.Lock()
	at := [4]uint64{snap.Generation(), snap.VolumesIndex(), snap.NodesIndex(), snap.QuotaRulesIndex()}
	if t.cached == nil || at != t.cachedAt {
		t.cached, t.cachedAt = Assignments(snap), at
		t.ceilings.update(snap)
	}
	volumes := slices.DeleteFunc(slices.Clone(t.cached[nodeID]), func(a api.PoolAssignment) bool {
		return !a.Created && t.awaitsAdoptionLocked(snap, a.Key) // the node would create an empty image
	})
	for i := range volumes {
		if a := &volumes[i]; a.Role == state.PoolPrimary && snap.Generation() > 0 {
			a.PossibleSuccessor = t.possibleSuccessorLocked(snap, a)
		}
	}
	t.ceilings.grant(volumes)
	t.needed.complete(snap, volumes)
	t.mu.Unlock()
	return &api.PoolSyncResponse{RestoreGeneration: snap.Generation(), Index: snap.Index(), Digest: digest(volumes),
		Volumes: volumes}
}

// limitDamageReport reduces the fields on damage and units to what a cluster of some level can store.
func limitDamageReport(s *state.PoolStatus, level int) {
	unit := s.Unit[:min(len(s.Unit), state.MaxPoolVolumes)]
	s.Unit, s.Repaired = nil, capped.Text(s.Repaired, maxNameBytes)
	limitSnapshotReport(s, level)

	for _, id := range unit {
		s.Unit = append(s.Unit, capped.Text(id, maxNameBytes))
	}
}

// damageDiffers compares the fields on damage and units.
func damageDiffers(a, b *state.PoolStatus) bool {
	return a.DiskFailed != b.DiskFailed || a.Damaged != b.Damaged || a.Unrepairable != b.Unrepairable ||
		a.Repaired != b.Repaired || a.Mismatch != b.Mismatch || !slices.Equal(a.Unit, b.Unit) ||
		a.SnapshotsMB != b.SnapshotsMB || snapshotReportDiffers(a, b)
}
