package poolvolume

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Step identifies the log entry that makes a transition.
type Step struct {
	Index uint64
	Time  int64 // cluster time
	Date  int64
}

// New returns a volume that a node has yet to create.
func New(id string, capacityMB int64, policy VolumePolicy, nodeID string, at Step) *PoolVolume {
	p := &PoolVolume{ID: id, Generation: 1, CapacityMB: capacityMB, Policy: policy}
	Assign(p, nodeID, RolePrimary, at)
	return p
}

// Assign gives a node a role and, if that is a change, a new epoch. It keeps the node's last report.
func Assign(p *PoolVolume, nodeID, role string, at Step) *PoolMember {
	m := p.Member(nodeID)
	switch {
	case m == nil:
		p.Members = append(p.Members, PoolMember{NodeID: nodeID})
		m = &p.Members[len(p.Members)-1]
	case m.Role == role:
		return m
	case m.Role == RoleRemoved: // it may have deleted its data by now
		*m = PoolMember{NodeID: nodeID}
	}
	m.Role, m.Epoch = role, at.Index
	m.Status.Snapshot, m.Status.Problem = "", ""
	m.Lagging, m.MissingSince, m.FailingSince = false, 0, 0
	return m
}

// Forget drops the matching members without waiting for their nodes.
func Forget(p *PoolVolume, match func(PoolMember) bool) {
	p.Members = slices.DeleteFunc(p.Members, match)
}

// Release ends a node's role as a replica. The node deletes its data, unless it is in use or has some that the
// primary lacks. It fails unless the primary and the other replicas make up for the node's data.
func Release(p *PoolVolume, nodeID string, inUse bool, at Step) error {
	m := p.Member(nodeID)
	switch {
	case m == nil || m.Role == RolePrimary || m.Role == RoleRemoved:
		return errors.New("the node has no replica")
	case p.Move != nil && p.Move.To == nodeID:
		return errors.New("the node is the target of a move")
	case !p.Current(p.Primary()):
		return errors.New("the primary has not confirmed its image")
	}
	others := 0
	for _, r := range p.Replicas() {
		if r != m && p.Current(r) {
			others++
		}
	}
	switch {
	case m.HasData() && others < p.Policy.Replicas:
		return errors.New("too few other replicas are verified")
	case inUse || m.HasUniqueData() || m.Role == RoleRetained && !m.Confirmed():
		Assign(p, nodeID, RoleRetained, at)
	default:
		Assign(p, nodeID, RoleRemoved, at)
	}
	return nil
}

// StartMove makes a node a replica and the target of a move. It cancels a move to another node.
func StartMove(p *PoolVolume, nodeID, cause string, at Step) {
	if p.Move != nil && p.Move.To == nodeID {
		if cause == MoveByUser {
			p.Move.Cause = cause
		}
		return
	}
	EndMove(p, "replaced by a move to another node", at)
	Assign(p, nodeID, RoleReplica, at).Status.CaughtUp = false
	p.Move = &PoolMove{From: p.Primary().NodeID, To: nodeID, Cause: cause, Phase: MoveSyncing, Started: at.Date}
}

// Freeze ends the first phase of a move, after which the volume's allocations are stopped.
func Freeze(p *PoolVolume, at Step) error {
	if p.Move == nil || p.Move.Phase != MoveSyncing || !p.Current(p.Member(p.Move.To)) {
		return errors.New("no target has caught up")
	}
	p.Move.Phase, p.Move.Stopped = MoveStopping, at.Date
	return nil
}

// Seal tells the primary to take its final snapshot.
func Seal(p *PoolVolume, at Step) error {
	if p.Move == nil || p.Move.Phase != MoveStopping {
		return errors.New("the volume's allocations are not being stopped")
	}
	p.Move.Phase, p.Move.Sealed = MoveSealing, at.Date
	p.Primary().Epoch = at.Index
	return nil
}

// Switch completes a move. The former primary becomes a replica.
func Switch(p *PoolVolume, at Step) error {
	if !p.Transferred() {
		return errors.New("the target does not hold the final snapshot")
	}
	move := p.Move
	Assign(p, move.From, RoleReplica, at).AsOf = at.Date
	promote(p, move.To, at)
	move.Ended = at.Date
	p.Move, p.LastMove = nil, move
	return nil
}

// EndMove cancels the move in progress, if any, and unseals the primary. The target remains a replica.
func EndMove(p *PoolVolume, problem string, at Step) {
	if p.Move == nil {
		return
	}
	if p.Sealing() {
		p.Primary().Epoch = at.Index
	}
	p.Move.Ended, p.Move.Problem = at.Date, problem
	p.Move, p.LastMove = nil, p.Move
}

func promote(p *PoolVolume, nodeID string, at Step) {
	for _, m := range p.Members { // nodes know later generations if the cluster was restored from a backup
		p.Generation = max(p.Generation, m.Status.Generation)
	}
	p.Generation++
	m := Assign(p, nodeID, RolePrimary, at)
	m.Epoch, m.KeepAs = at.Index, ""
	m.AsOf, m.Outdated = 0, 0
	m.Status.Keeps, m.Status.Conflict, m.Status.CaughtUp = nil, false, false
}

// Failover makes another node the primary. until is the latest date at which the former primary may have written. That
// node keeps its image as a snapshot, and then becomes a replica.
func Failover(p *PoolVolume, nodeID string, manual bool, until int64, at Step) error {
	old, next := p.Primary(), p.Member(nodeID)
	switch {
	case next == nil || !next.HasData():
		return errors.New("the node has no replica of the volume")
	case !manual && (next == old || !next.Verified()):
		return errors.New("the node has no verified replica of the volume")
	}
	EndMove(p, "the volume failed over", at)
	if next == old { // it has data of a later generation
		promote(p, nodeID, at)
		return nil
	}
	p.LastFailover = &PoolFailover{From: old.NodeID, To: nodeID, Time: at.Date, Manual: manual, LostFrom: next.AsOf,
		LostUntil: until}
	// An image that is missing may reappear, for example when its disk is mounted again.
	p.LastFailover.Snapshot = fmt.Sprintf("lost-%s-%d", time.Unix(0, at.Date).UTC().Format("20060102-150405"),
		p.Generation)
	old = Assign(p, old.NodeID, RoleReplica, at)
	old.KeepAs, old.Status.Ready = p.LastFailover.Snapshot, false
	promote(p, nodeID, at)
	for _, m := range p.Replicas() {
		if m.Status.Conflict && m.KeepAs == "" {
			m.KeepAs, m.Epoch = p.LastFailover.Snapshot, at.Index
		}
	}
	return nil
}

// OutdateCopies keeps failovers and readers off the other members until they have the primary's present contents.
func OutdateCopies(p *PoolVolume, at Step) {
	for i := range p.Members {
		if m := &p.Members[i]; m.Role != RolePrimary {
			m.Outdated = at.Date
		}
	}
}

// Relocate gives a volume that was never created another primary.
func Relocate(p *PoolVolume, nodeID string, at Step) error {
	if p.Created || p.Primary().NodeID == nodeID {
		return errors.New("the volume has been created")
	}
	Assign(p, p.Primary().NodeID, RoleRetained, at) // until the node confirms that it has nothing worth keeping
	promote(p, nodeID, at)
	return nil
}

// Recreate makes another node create a volume whose image is empty. The former primary deletes that image.
func Recreate(p *PoolVolume, nodeID string, at Step) {
	Assign(p, p.Primary().NodeID, RoleRemoved, at)
	promote(p, nodeID, at)
	p.Created = false
}

// PoolReport is a node's status for one volume, as the leader records it.
type PoolReport struct {
	Key     string
	ID      string
	Status  PoolStatus
	AsOf    int64 `json:",omitempty"` // 0 if the node does not know the age of its replica
	Lagging bool  `json:",omitempty"`
	// Restore is the cluster's restore generation in which the node last acted on an assignment for the volume.
	Restore uint64 `json:",omitempty"`
	// Foreign is set for an image that is not known to be from this cluster. From level 5 on.
	Foreign bool `json:",omitempty"`
}

// Continue makes a new volume use the image of some generation that its primary already has. A live image keeps its
// generation, so that a node that had taken over from it reports a conflict when it joins.
func Continue(p *PoolVolume, generation uint64, live bool) {
	p.Generation, p.Created, p.Adopted = generation, true, true
	if !live {
		p.Generation++
	}
}

// Adopt turns a volume that has not been created yet into the one of a report. In generation 0 every node with data
// reports a conflict and changes nothing, until an operator fails the volume over to one of them.
func Adopt(p *PoolVolume, r *PoolReport, at Step) {
	primary := p.Primary().NodeID
	*p = PoolVolume{ID: r.ID, CapacityMB: max(p.CapacityMB, r.Status.CapacityMB), Policy: p.Policy, Created: true,
		Grows: p.Grows}
	Assign(p, primary, RolePrimary, at)
}

// Record stores a node's report, unless it is for an earlier assignment. A node that has data and is not a member
// becomes one, so that its data is accounted for.
func Record(p *PoolVolume, nodeID string, r *PoolReport, at Step) {
	m := p.Member(nodeID)
	switch {
	case m == nil && r.Status.Generation > 0 && !r.Status.Removed:
		role := RoleRetained
		if p.Primary() == nil { // the volume is being deleted
			role = RoleRemoved
		}
		Assign(p, nodeID, role, at).Status.Generation = r.Status.Generation
		return
	case m == nil || r.Status.Epoch != m.Epoch:
		return
	case m.Role == RoleRemoved && r.Status.Removed:
		Forget(p, func(m PoolMember) bool { return m.NodeID == nodeID })
		return
	}
	recordStatus(p, m, r, at)
}

func recordStatus(p *PoolVolume, m *PoolMember, r *PoolReport, at Step) {
	m.Status, m.Lagging = r.Status, r.Lagging && m.Role == RoleReplica
	switch {
	case m.Role == RolePrimary:
		recordPrimary(p, m, at)
	case m.Role == RoleRemoved && m.HasUniqueData() && p.Primary() != nil: // the node refuses to delete it
		m.Role, m.Epoch = RoleRetained, at.Index
	case !m.HasData():
		m.AsOf = 0
	case r.AsOf != 0:
		m.AsOf = r.AsOf
	}
	if m.AsOf >= m.Outdated {
		m.Outdated = 0
	}
	if slices.Contains(m.Status.Keeps, m.KeepAs) || p.Current(m) || !m.HasData() && m.Status.Problem == "" {
		m.KeepAs = ""
	}
}

func recordPrimary(p *PoolVolume, m *PoolMember, at Step) {
	p.Created = p.Created || m.Verified()
	if p.Grows && m.Verified() { // the image has its space already, so neither a pool nor a quota can refuse this
		p.CapacityMB = max(p.CapacityMB, min(m.Status.CapacityMB, MaxGrownMB))
	}

	switch {
	case !m.Status.ImageLost():
		m.MissingSince = 0
	case m.MissingSince == 0:
		m.MissingSince = at.Time
	}
}
