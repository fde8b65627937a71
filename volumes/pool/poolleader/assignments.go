package poolleader

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Assignments returns the assignments of all nodes, by node ID.
func Assignments(snap *state.Snapshot) map[string][]api.PoolAssignment {
	byNode := map[string][]api.PoolAssignment{}
	for v := range snap.PoolVolumes() {
		if v.Pool.ImageFound && !v.Deleted {
			continue
		}
		for i := range v.Pool.Members {
			m := &v.Pool.Members[i]
			byNode[m.NodeID] = append(byNode[m.NodeID], assignment(snap, v, m))
		}
	}
	return byNode
}

func assignment(snap *state.Snapshot, v *state.Volume, m *state.PoolMember) api.PoolAssignment {
	p := v.Pool
	a := api.PoolAssignment{
		ID: p.ID, Key: v.Key(), Generation: p.Generation, Epoch: m.Epoch, Role: m.Role, CapacityMB: p.CapacityMB,
		Policy: p.Policy, Created: p.Created, PrimaryID: v.NodeID, KeepAs: m.KeepAs, Deleted: v.Deleted,
		Adopted: p.Adopted, Grows: snap.GrowsOn(v, m.NodeID),
		Keep: snap.DeletedVolume(v, m.NodeID, p.ID),
	}
	if !v.Scoped && v.Namespace != state.NamespaceDefault {
		a.Namespace = v.Namespace
	}

	switch m.Role {
	case state.PoolPrimary:
		a.FromDir, a.Seal = v.Dir, p.Sealing()
		a.Mode, a.UID, a.GID = v.Mode, v.UID, v.GID
		if r := snap.RestoreOf(v.Key()); r != nil && r.Phase == state.RestoreReplacing {
			a.Restore = r.CreateIndex
		}
	case state.PoolReplica:
		if status := p.Primary().Status; snap.PrimaryFault(v) == "" && status.Ready &&
			status.Generation == p.Generation {
			a.PrimaryAddr = snap.Node(v.NodeID).PeerAddr
		}
		if p.Move != nil && p.Move.To == m.NodeID {
			a.Urgent, a.Final = true, p.FinalSnapshot()
		}
	}
	return a
}

func digest(assignments []api.PoolAssignment) string {
	data, _ := json.Marshal(assignments) // it has only strings, integers and booleans
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}
