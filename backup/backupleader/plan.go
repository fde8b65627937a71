package backupleader

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// source is a volume on a node.
type source struct {
	entry   state.BackupVolume // without Repository and the fields of a snapshot
	request api.VolumeDataRequest
	created uint64 // CreateIndex of its row, if it has one
	unborn  bool   // it has never had data, unless an earlier backup says otherwise
}

// unit lists volumes of one node that are saved at one instant, or not at all.
type unit []source

// units returns the volumes that a backup must contain.
func units(snap *state.Snapshot) []unit {
	all := unlabeledUnits(snap)
	labelUnits(snap, all)
	if snap.Level() >= feature.ConsistentBackups {
		all = joinUnits(snap, all)
	}
	return all
}

func unlabeledUnits(snap *state.Snapshot) (all []unit) {
	seen := map[string]bool{}
	for v := range snap.Volumes() {
		if v.Deleted || v.Remote() || seen[v.Key()] {
			continue
		}

		members := []*state.Volume{v}
		if v.Pool != nil {
			members = snap.PoolUnit(v)
		}
		var u unit
		for _, m := range members {
			if !seen[m.Key()] && snap.BacksUp(m.Key()) {
				u = append(u, rowSource(snap, m))
			}
			seen[m.Key()] = true
		}
		if len(u) > 0 {
			all = append(all, u)
		}
	}
	return append(all, namedUnits(snap)...)
}

// labelUnits records which volumes are written together, for a restore after their job has been purged.
func labelUnits(snap *state.Snapshot, all []unit) {
	byNode := map[string]map[string][]string{}
	for _, u := range all {
		nodeID := u[0].entry.NodeID
		if byNode[nodeID] == nil {
			byNode[nodeID] = snap.VolumeUnits(nodeID, snap.BacksUp)
		}

		for i := range u {
			if keys := byNode[nodeID][u[i].entry.Key]; len(keys) > 0 {
				// The key itself may be that of another namespace's volume.
				u[i].entry.Unit = fmt.Sprintf("%.8x", sha256.Sum256([]byte(keys[0])))
			}
		}
	}
}

func namedUnits(snap *state.Snapshot) (all []unit) {
	for o := range snap.VolumeOwners() {
		if len(o.Nodes) == 0 || snap.Volume(o.Key) != nil || !snap.BacksUp(o.Key) {
			continue
		}
		for _, id := range o.Nodes {
			if n := snap.Node(id); n != nil && !n.Removed() {
				all = append(all, unit{newSource(snap, o, api.VolumeTypeNamed, id)})
			}
		}
	}
	return all
}

func newSource(snap *state.Snapshot, o *state.VolumeOwner, kind, nodeID string) source {
	return source{
		entry: state.BackupVolume{Key: o.Key, Namespace: o.Namespaces()[0], Name: o.Name, Type: kind, NodeID: nodeID,
			Incarnation: snap.Incarnation(o.Namespaces()[0])},
		request: api.VolumeDataRequest{Key: o.Key},
	}
}

func rowSource(snap *state.Snapshot, v *state.Volume) source {
	s := newSource(snap, snap.VolumeOwner(v.Key()), v.Type(), v.NodeID)
	s.created, s.entry.CapacityMB = v.CreateIndex, v.RequestedMB()
	s.entry.Settings = &state.BackupVolumeSettings{AccessModes: v.AccessModes}
	if v.Pool == nil {
		s.request.Dir, s.unborn = v.Dir, v.NodeID == ""
		return s
	}

	s.entry.CapacityMB, s.entry.Settings.Policy = v.Pool.CapacityMB, v.Pool.Policy
	s.entry.Settings.Grows = v.Pool.Grows
	s.request.PoolID, s.request.Generation, s.unborn = v.Pool.ID, v.Pool.Generation, !v.Pool.Created
	return s
}

// check returns why a unit cannot be saved, or nil.
func (u unit) check(snap *state.Snapshot) error {
	for _, s := range u {
		switch v := snap.Volume(s.entry.Key); {
		case snap.AwaitsDataOn(s.entry.Key, s.entry.NodeID):
			return fmt.Errorf("volume %s is waiting for its data", s.entry.Name)
		case s.unborn:
			return fmt.Errorf("volume %s is being created or converted", s.entry.Name)
		case v != nil && v.Missing:
			return fmt.Errorf("the directory of volume %s is missing", s.entry.Name)
		}
	}

	switch n := snap.Node(u[0].entry.NodeID); {
	case n == nil:
		return fmt.Errorf("node %s no longer exists", u[0].entry.NodeID)
	case n.Status != state.NodeStatusReady:
		return fmt.Errorf("node %s is %s", n.Name, n.Status)
	case n.Level < feature.MinLevel: // it may skip files that have changed
		return errOldAgent(n)
	}
	return nil
}

// errOldAgent describes a node whose agent has kept running since before the servers opened their data.
func errOldAgent(n *state.Node) error {
	return fmt.Errorf("the agent of node %s is too old for the cluster; upgrade it", n.Name)
}

// history has the newest entry with a snapshot of each volume, by its first repository.
type history map[string]state.BackupVolume

func historyOf(backups []*state.Backup) history {
	h := history{}
	for _, b := range backups {
		for _, v := range b.Volumes {
			if v.Snapshot != "" {
				h[backup.OriginalRepository(v.Repository)] = v
			}
		}
	}
	return h
}

// fallback returns the entry of a volume that could not be saved, which names its previous snapshot.
func (h history) fallback(v state.BackupVolume, reason string) state.BackupVolume {
	old := cmp.Or(h[backup.OriginalRepository(v.Repository)], v)
	old.Uploaded, old.Error, old.Unit = 0, shorten(reason), cmp.Or(v.Unit, old.Unit)
	return old
}

// awaited returns entries for the lost volumes that saved lacks. Their last backup must not expire while jobs wait.
func (h history) awaited(snap *state.Snapshot, saved []state.BackupVolume) (all []state.BackupVolume) {
	for repository, v := range h {
		listed := func(s state.BackupVolume) bool {
			supersedes := s.Key == v.Key && s.Type != api.VolumeTypeNamed && s.Snapshot != ""
			return backup.OriginalRepository(s.Repository) == repository || supersedes
		}
		lost := snap.AwaitsData(v.Key) || h.awaitsNamed(snap, v)
		if lost && !snap.OfDeletedNamespace(v) && !slices.ContainsFunc(saved, listed) {
			all = append(all, h.fallback(v, fmt.Sprintf("volume %s is waiting for its data", v.Name)))
		}
	}
	return all
}

// awaitsNamed reports whether v is the newest data of a named volume that a job needs from a lost node. It may have
// been restored on that node and never saved there.
func (h history) awaitsNamed(snap *state.Snapshot, v state.BackupVolume) bool {
	if v.Type != api.VolumeTypeNamed {
		return false
	}

	nodeID := snap.RestoredTo(v.Key, v.NodeID, 0)
	for _, other := range h {
		if other.Key == v.Key && other.NodeID == nodeID {
			nodeID = v.NodeID
		}
	}
	return snap.AwaitsNamedVolume(v.Key, nodeID)
}

// shorten limits an error that is stored in the state.
func shorten(message string) string { return fmt.Sprintf("%.500s", message) }
