package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// The stored state of a volume in a storage pool. Its times are dates, see Snapshot.Date.
type (
	// PoolVolume describes a volume that is a file system image in a node's storage pool.
	PoolVolume = poolvolume.PoolVolume
	// PoolMember is a node that has or should have data of a pool volume.
	PoolMember = poolvolume.PoolMember
	// PoolStatus is what a node has of a pool volume.
	PoolStatus = poolvolume.PoolStatus
	// PoolReport is a node's status for one volume, as the leader records it.
	PoolReport = poolvolume.PoolReport
	// PoolMove is a planned change of the primary node, which loses no data.
	PoolMove = poolvolume.PoolMove
	// PoolFailover records a change of the primary node without the former primary's cooperation.
	PoolFailover = poolvolume.PoolFailover
	// VolumePolicy states how a pool volume is protected.
	VolumePolicy = poolvolume.VolumePolicy
	// SnapshotSchedule takes snapshots at an interval or on a cron schedule, and keeps the newest.
	SnapshotSchedule = poolvolume.SnapshotSchedule
)

// Roles of a node for a pool volume.
const (
	PoolPrimary  = poolvolume.RolePrimary  // holds the image that tasks write to
	PoolReplica  = poolvolume.RoleReplica  // pulls changes from the primary
	PoolRetained = poolvolume.RoleRetained // keeps snapshots that the primary lacks, and replicates nothing
	PoolRemoved  = poolvolume.RoleRemoved  // deletes its data
)

// Phases and causes of a PoolMove.
const (
	MoveSyncing  = poolvolume.MoveSyncing  // the target catches up while tasks run
	MoveStopping = poolvolume.MoveStopping // the volume's allocations are being stopped
	MoveSealing  = poolvolume.MoveSealing  // the primary takes a final snapshot, and the target fetches it

	MoveByUser  = poolvolume.MoveByUser
	MoveByDrain = poolvolume.MoveByDrain
	MoveFollows = poolvolume.MoveFollows // another volume of the same allocation is moving
	MoveToFit   = poolvolume.MoveToFit   // the allocation does not fit on the node that the volume failed over to
)

// Attributes by which a node describes its storage pool. NodeResources.PoolMB has its size.
const (
	// AttrNoStoragePool says why the node has no storage pool.
	AttrNoStoragePool = "storage.pool.unavailable"
	// AttrStoragePoolFault says why a pool should not get more volumes, for example because it is short of free space.
	AttrStoragePoolFault = "storage.pool.fault"
	// AttrStoragePoolSnapshots is the MiB that manual and lost snapshots reserve. PoolMB excludes them.
	AttrStoragePoolSnapshots = "unique.storage.pool.snapshots_mb"
)

// MaxPoolVolumes limits the pool volumes that one node has data of.
const MaxPoolVolumes = 1000

// VolumeAtLatest is the VolumeRequest.At that mounts the most recent state of a volume that the node has.
const VolumeAtLatest = "latest"

// PoolVolumes yields the volumes that are in storage pools, including those that are being deleted.
func (s *Snapshot) PoolVolumes() iter.Seq[*Volume] {
	return func(yield func(*Volume) bool) {
		for v := range s.Volumes() {
			if v.Pool != nil && !yield(v) {
				return
			}
		}
	}
}

// PoolUsage returns the MiB that are reserved in the storage pool of each node. Every member of a volume reserves its
// full capacity.
func (s *Snapshot) PoolUsage() map[string]int64 {
	used := map[string]int64{}
	for v := range s.PoolVolumes() {
		for _, m := range v.Pool.Members {
			used[m.NodeID] += v.Pool.CapacityMB
		}
	}
	return used
}

// ReceivesPoolVolume reports whether one node is a replica and another the primary of the pool volume with an ID.
func (s *Snapshot) ReceivesPoolVolume(receiver, from, id string) bool {
	for v := range s.PoolVolumes() {
		if v.Pool.ID == id {
			m := v.Pool.Member(receiver)
			return v.NodeID == from && m != nil && m.Role == PoolReplica
		}
	}
	return false
}

func validPoolID(id string) bool {
	return id != "" && len(id) <= 64 && strings.Trim(id, "0123456789abcdefghijklmnopqrstuvwxyz-") == ""
}

// AdoptsImage reports whether a node's report is about data whose volume a restore of the cluster has removed, and a
// new volume of that name is about to be created. The new volume then takes over the data instead of starting empty.
func (s *Snapshot) AdoptsImage(r *PoolReport) bool {
	if r.Restore >= s.Generation() || r.Status.Generation == 0 || r.Status.Removed || s.restoreRequested(r.Key) {
		return false
	}
	v := s.Volume(r.Key)
	if v == nil || v.Pool == nil || v.Pool.Created || v.Pool.ImageFound || v.Deleted || v.Dir != "" {
		return false
	}
	for other := range s.PoolVolumes() {
		if other.Pool.ID == r.ID {
			return false
		}
	}
	return validPoolID(r.ID) && r.Status.CapacityMB <= maxVolumeMB
}

// PoolLoss is what would be lost if the primary node of a pool volume died.
type PoolLoss struct {
	// Replica is the ID of the ready node with the oldest verified replica, to which a failover may have to resort. If
	// it is "", everything would be lost.
	Replica string `json:",omitempty"`
	// Since is the date after which writes would be lost, and AtMost the length of that period. Both are 0 if the age
	// of the replica is unknown.
	Since  int64         `json:",omitempty"`
	AtMost time.Duration `json:",omitempty"`
}

// PoolLoss returns an upper bound of what a failover would lose at a date. It is valid for a row of any age, and
// tighter for a recent one.
func (s *Snapshot) PoolLoss(v *Volume, date int64) (loss PoolLoss) {
	for _, m := range v.Pool.Replicas() {
		if s.intact(m) && (loss.Replica == "" || m.AsOf < loss.Since) {
			loss.Replica, loss.Since = m.NodeID, m.AsOf
		}
	}
	if loss.Since != 0 {
		loss.AtMost = time.Duration(max(0, s.lastWrite(v, date)-loss.Since))
	}
	return loss
}

// usesImage reports whether an allocation mounts a volume itself, as opposed to a snapshot of it.
func (s *Snapshot) usesImage(a *Alloc, key string) bool {
	return slices.ContainsFunc(s.volumeRequests(a), func(r VolumeRequest) bool {
		return r.At == "" && s.volumeKeyOf(a, &r) == key
	})
}

// PrimaryUsers returns the allocations that may be running and have a volume itself mounted on its node.
func (s *Snapshot) PrimaryUsers(v *Volume) []*Alloc {
	key := v.Key()
	return slices.DeleteFunc(s.VolumeUsersOn(key, v.NodeID), func(a *Alloc) bool { return !s.usesImage(a, key) })
}

// memberNodes returns the IDs of the nodes that have or should have data of a pool volume.
func memberNodes(p *PoolVolume) (ids []string) {
	for _, m := range p.Members {
		ids = append(ids, m.NodeID)
	}
	return ids
}

// PrimaryFault returns why the primary of a pool volume cannot serve it, or "".
func (s *Snapshot) PrimaryFault(v *Volume) string {
	switch n, m := s.Node(v.NodeID), v.Pool.Primary(); {
	case n == nil || m == nil:
		return "its primary node is not in the cluster"
	case n.Removed():
		return fmt.Sprintf("its primary node %s was removed", n.Name)
	case n.Status != NodeStatusReady:
		return fmt.Sprintf("its primary node %s is %s", n.Name, n.Status)
	case m.Status.Missing:
		return fmt.Sprintf("its image is missing on the primary node %s", n.Name)
	case m.Status.Conflict:
		return fmt.Sprintf("its primary node %s has newer data than the cluster knows of", n.Name)
	case n.Resources.PoolMB == 0:
		return fmt.Sprintf("its primary node %s has lost its storage pool", n.Name)
	case s.meta.Level >= feature.PoolCopies:
		return s.imageFault(v, n)
	}
	return ""
}

// poolTrouble returns why a request for a pool volume cannot be served on a node, or nil. It does not check other
// writers.
func (s *Snapshot) poolTrouble(n *Node, v *Volume, r *VolumeRequest) *VolumeTrouble {
	p, status := v.Pool, wording.Command("volume status", v.Namespace, v.Name)
	switch m := p.Member(n.ID); {
	case v.Deleted:
		return &VolumeTrouble{fmt.Sprintf("volume %q is being deleted", v.Name), "wait for the deletion to finish"}
	case n.Level < feature.PoolVolumes:
		return &VolumeTrouble{"the agent is too old for pool volumes", "upgrade the agent"}
	case r.At != "" && (m == nil || !m.Verified()):
		return &VolumeTrouble{fmt.Sprintf("the node has no verified replica of volume %q", v.Name), "see " + status}
	case r.At != "" && s.meta.Level >= feature.PoolCopies && s.CopyState(v, m, s.meta.LatestTime) != CopyUsable:
		return &VolumeTrouble{fmt.Sprintf("the node's copy of volume %q is not up to date", v.Name), "see " + status}
	case r.At != "":
		return nil
	case v.Dir != "":
		return &VolumeTrouble{fmt.Sprintf("volume %q is being converted", v.Name), "wait for that to finish: " + status}
	case p.Frozen():
		return &VolumeTrouble{fmt.Sprintf("volume %q is moving to node %s", v.Name, s.nodeName(p.Move.To)),
			"wait for the move to finish: " + status}
	case s.PrimaryFault(v) != "":
		return &VolumeTrouble{fmt.Sprintf("volume %q is unavailable: %s", v.Name, s.PrimaryFault(v)),
			s.PrimaryRemedy(v)}
	case n.ID != v.NodeID:
		return s.volumeElsewhere(v)
	}
	return nil
}

// PrimaryRemedy says how a pool volume with a PrimaryFault becomes available again.
func (s *Snapshot) PrimaryRemedy(v *Volume) string {
	failover := "drover volume failover "
	if v.Namespace != NamespaceDefault { // the default namespace may have a volume of the same name
		failover += "--namespace " + v.Namespace + " "
	}
	if strings.Contains(v.Name, "[") {
		failover += "'" + v.Name + "'"
	} else {
		failover += v.Name
	}
	if m := s.RecoveredCopy(v); m != nil {
		return "continue with the newest data: " + failover + " --to " + s.nodeName(m.NodeID)
	}
	remedy := "recover node " + s.nodeName(v.NodeID)
	if s.WasRemoved(v.NodeID) {
		remedy = s.rejoinRemedy(v)
	}
	if slices.ContainsFunc(v.Pool.Replicas(), (*PoolMember).HasData) {
		remedy += ", or give up the writes that are not replicated yet: " + failover
	}
	return remedy + s.orRecover(v)
}

// PrimaryMayBeWritten reports whether an allocation that writes to a volume may be running on its node.
func (s *Snapshot) PrimaryMayBeWritten(v *Volume) bool {
	return len(s.localWriters(v.NodeID, v.Key())) > 0
}

// StoragePoolTrouble returns why a node's storage pool cannot take more data, whatever its size, or nil.
func (n *Node) StoragePoolTrouble() *VolumeTrouble {
	const doctor = "run `drover doctor` on the node"
	switch reason := n.Attributes[AttrNoStoragePool]; {
	case n.Level < feature.PoolVolumes:
		return &VolumeTrouble{"the agent is too old for a storage pool", "upgrade the agent"}
	case n.Resources.PoolMB == 0 && reason != "":
		return &VolumeTrouble{"the node has no storage pool: " + truncate(reason, maxTextBytes), doctor}
	case n.Resources.PoolMB == 0:
		return &VolumeTrouble{"the node has no storage pool", doctor}
	case n.Attributes[AttrStoragePoolFault] != "":
		return &VolumeTrouble{"the storage pool is impaired: " + truncate(n.Attributes[AttrStoragePoolFault],
			maxTextBytes), doctor}
	}
	return nil
}

// checkPoolCapacity returns an error unless a node's storage pool can reserve another amount of MiB.
func (s *Snapshot) checkPoolCapacity(nodeID string, mb int64) error {
	n := s.Node(nodeID)
	if n == nil {
		return fmt.Errorf("node %q: %w", truncate(nodeID, maxNameBytes), ErrNotFound)
	}
	if trouble := n.StoragePoolTrouble(); trouble != nil {
		return fmt.Errorf("node %s: %s; %s: %w", n.Name, trouble.Text, trouble.Remedy, ErrConflict)
	}
	free, count := n.Resources.PoolMB, 0
	for v := range s.PoolVolumes() {
		if v.Pool.Member(nodeID) != nil {
			free -= v.Pool.CapacityMB
			count++
		}
	}
	switch {
	case mb > free:
		var orSnapshots string
		if reserved := n.Attributes[AttrStoragePoolSnapshots]; reserved != "" {
			orSnapshots = fmt.Sprintf(", delete snapshots (they reserve %.20s MiB)", reserved)
		}
		return fmt.Errorf("the storage pool of node %s is too small: requires %d MiB, %d of %d free; move or delete "+
			"other volumes%s, or enlarge the pool: %w", n.Name, mb, max(0, free), n.Resources.PoolMB, orSnapshots,
			ErrConflict)
	case count >= MaxPoolVolumes:
		return fmt.Errorf("node %s has %d pool volumes, which is the limit: %w", n.Name, count, ErrConflict)
	}
	return nil
}

// NewPoolVolume returns the volume that placing an allocation would create for a request, or nil. Nothing is created if
// there is data of any kind under the name. The result has neither an ID nor a node.
func (s *Snapshot) NewPoolVolume(namespace string, r *VolumeRequest, index int) *Volume {
	// A policy needs a pool, whereas AsGrowing also accepts a node without one.
	grows := r.CapacityMB == 0 && r.Create && r.ConfiguresPool() && s.meta.Level >= feature.GrowingVolumes
	if (r.CapacityMB == 0 && !grows) || s.meta.Level < feature.PoolVolumes {
		return nil
	}
	name := r.SourceOf(index)
	key := s.VolumeKey(namespace, name, false)
	if owner := s.VolumeOwner(key).Namespace; owner != "" && owner != namespace || s.VolumeExists(key) {
		return nil
	}

	p := &PoolVolume{CapacityMB: cmp.Or(r.CapacityMB, MinFirstCapacityMB), Policy: r.Policy(), Grows: grows}
	return &Volume{Name: name, Namespace: namespace, Scoped: key != BareVolumeKey(name), Pool: p,
		NoBackup: r.NoBackup(), Origin: r.origin()}
}

// newVolumes returns the volumes that the placement of an allocation on a node creates.
func (v *planVerifier) newVolumes(n *Node, index int) (created []*Volume) {
	for i := range v.volumes {
		next := v.tx.next.NewVolume(v.job.Namespace, &v.volumes[i], index)
		if next != nil && v.tx.next.GrowsVolumes(n) {
			next = v.tx.next.AsGrowing(v.job, next)
		}
		if next != nil && !slices.ContainsFunc(created, func(o *Volume) bool { return o.Name == next.Name }) {
			created = append(created, next)
		}
	}
	return created
}

// checkNewVolumes checks the pool and the quota for the volumes that a placement creates. It returns the reason for
// rejecting it, or "".
func (v *planVerifier) checkNewVolumes(n *Node, index int) string {
	var capacity int64
	charged := 0
	for _, next := range v.newVolumes(n, index) {
		capacity += next.PoolMB()
		charged += next.QuotaMB()
	}
	if capacity > 0 {
		if err := v.tx.next.checkPoolCapacity(n.ID, capacity); err != nil {
			return err.Error()
		}
	}
	if trouble := v.tx.next.VolumeQuotaTrouble(v.job.Namespace, charged); trouble != nil {
		return trouble.Text
	}
	return ""
}

// createVolumes stores the volumes that a new allocation requests and that do not exist yet.
func (v *planVerifier) createVolumes(a *Alloc) {
	created := v.newVolumes(v.tx.next.Node(a.NodeID), a.Index)
	for _, next := range created {
		if next.Pool == nil {
			next.Copy = firstDirectory(next, a)
		} else {
			id := sha256.Sum256([]byte(a.ID + next.Key()))
			p := poolvolume.New(hex.EncodeToString(id[:16]), next.Pool.CapacityMB, next.Pool.Policy, a.NodeID,
				v.tx.poolStep())
			p.Grows = next.Pool.Grows
			next.NodeID, next.Pool = a.NodeID, p
		}
		v.tx.claimVolume(next.Key(), next.Namespace)
		v.tx.putVolume(next)
	}

	for _, next := range created {
		v.tx.setFirstCapacity(next.Key())
	}
}

// VolumeQuotaTrouble returns why the quota of a namespace does not allow another amount of MiB of volumes, or nil.
func (s *Snapshot) VolumeQuotaTrouble(namespace string, mb int) *VolumeTrouble {
	q := s.QuotaOf(namespace)
	if q == nil || mb <= 0 {
		return nil
	}
	if line := s.volumeUsage(q); !line.Allows(mb) {
		return &VolumeTrouble{fmt.Sprintf("quota %q is exhausted: %s", q.Name, line.Shortage(mb)),
			"request less capacity or fewer replicas, delete a volume, or raise storage.host_volumes in the quota"}
	}
	return nil
}

// configureVolumes applies the capacities and policies of a job to the existing pool volumes that its namespace owns.
// A setting is left alone unless the job or its previous version states it, so a job that states no replicas never
// removes those that an operator added. A volume never shrinks.
func (t *tx) configureVolumes(old, j *Job) error {
	if t.next.meta.Level < feature.PoolVolumes {
		return nil
	}
	if err := cmp.Or(t.next.checkVolumesKept(old, j), t.checkSnapshotVolumes(old, j)); err != nil {
		return err
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, label := range sortedKeys(g.Volumes) {
			r, before := g.Volumes[label], VolumeRequest{}
			if old != nil && !old.Purge && old.Group(g.Name) != nil {
				before = old.Group(g.Name).Volumes[label]
			}
			if before.Source != r.Source || before.PerAlloc != r.PerAlloc {
				before = VolumeRequest{}
			}
			t.recordOrigin(j.Namespace, &r)
			t.configureBackup(j.Namespace, &before, &r)
			t.convertForJob(j, g, &before, &r)
			if err := t.configureRequest(j.Namespace, &before, &r); err != nil {
				return fmt.Errorf("register job %q: %w", j.ID, err)
			}
		}
	}
	return nil
}

// configureRequest updates the volumes of one request, including those of indexes that are beyond the count for now.
func (t *tx) configureRequest(namespace string, before, r *VolumeRequest) error {
	if !before.ConfiguresPool() && !r.ConfiguresPool() {
		return nil
	}
	for _, v := range slices.Collect(tableOf[Volume](t.next).candidates(volumeLabel(r.SourceOf(0)))) {
		if v.Pool == nil || v.Namespace != namespace {
			continue
		}
		if err := t.configureVolume(v, before, r); err != nil {
			return fmt.Errorf("update volume %q: %w", v.Name, err)
		}
	}
	return nil
}

// configureVolume updates a pool volume, if a request refers to it.
func (t *tx) configureVolume(v *Volume, before, r *VolumeRequest) error {
	if !r.names(v.Name) || v.Deleted {
		return nil
	}

	if r.CapacityMB > v.Pool.CapacityMB && t.next.Level() >= feature.VolumeRecovery {
		if err := t.next.CheckVolumeNode(v, v.NodeID); err != nil {
			return err
		}
	}

	policy := t.mergePolicy(v.Pool.Policy, before, r)
	if err := t.updatePoolVolume(v, max(r.CapacityMB, v.Pool.CapacityMB), policy); err != nil {
		return err
	}

	// A revert never brings back a limit, just as it never shrinks a volume.
	limits, lifts := r.CapacityMB != 0 && !t.reverting, r.CapacityMB == 0 && before.CapacityMB != 0
	if limits || lifts {
		t.setGrows(v.Key(), lifts)
	}
	return nil
}

// stopPrimaryUsers stops the allocations that mount a volume itself on its node.
func (t *tx) stopPrimaryUsers(v *Volume, description string) { t.stopUsersFor(nil, v, description) }

// stopUsersFor is like stopPrimaryUsers, with a cause that may be nil.
func (t *tx) stopUsersFor(why *StopCause, v *Volume, description string) {
	for _, old := range slices.Collect(t.next.AllocsByNode(v.NodeID)) {
		if old.IsToRun() && t.next.usesImage(old, v.Key()) {
			a := *old
			a.DesiredStatus, a.DesiredDescription, a.DesiredCause = DesiredStop, description, why
			t.putAlloc(&a)
			t.markUnplanned(&a)
		}
	}
}

// LastImageOn reports whether a node other than the primary has data of a pool volume that may exist nowhere else.
func (s *Snapshot) LastImageOn(v *Volume, nodeID string) bool {
	if v.Pool == nil || v.Pool.Member(nodeID) == nil {
		return false
	}
	m := v.Pool.Member(nodeID)
	return m.HasData() && (m.HasUniqueData() || s.PrimaryFault(v) != "")
}
