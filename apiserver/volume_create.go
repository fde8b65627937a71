package apiserver

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// isUnlimited reports whether a request states no limit for the size of its volume.
func isUnlimited(req *api.VolumeCreateRequest) bool {
	return req.Grows || max(req.CapacityMinMB, req.CapacityMaxMB) == 0
}

// localVolumeType returns the type of a new volume whose request names none.
func (c *call) localVolumeType(snap *state.Snapshot, req *api.VolumeCreateRequest, v *state.Volume) string {
	switch {
	case req.Policy != nil:
		return api.VolumeTypePool
	case hasNamedVolume(snap, v): // a directory adopts the data
		return api.VolumeTypeCreated
	case isUnlimited(req) && snap.GrowsVolumes(c.nodeToGrowOn(snap, req)):
		return api.VolumeTypePool
	case isUnlimited(req):
		return api.VolumeTypeCreated
	}

	for n := range snap.PresentNodes() {
		inPool := slices.Contains([]string{"", state.NodePoolAll, n.NodePool}, req.NodePool)
		selected := req.NodeID == n.ID || (req.NodeID == "" && inPool)
		if selected && n.Resources.PoolMB > 0 {
			return api.VolumeTypePool
		}
	}
	return api.VolumeTypeCreated
}

// nodeToGrowOn returns the node for a volume without a limit, or nil. It prefers one with room in its storage pool.
func (c *call) nodeToGrowOn(snap *state.Snapshot, req *api.VolumeCreateRequest) *state.Node {
	if req.NodeID != "" {
		return snap.Node(req.NodeID)
	}

	decider, now := &c.s.b.Decider, c.s.b.Now()
	if decider.PlacePoolVolume == nil {
		return nil
	}
	n, err := decider.PlacePoolVolume(snap, req.NodePool, req.Constraints, state.MinFirstCapacityMB, now)
	if err != nil {
		n, _ = decider.PlaceVolume(snap, req.NodePool, req.Constraints, now) // the creation reports either error
	}
	return n
}

// hasNamedVolume reports whether containers have created a volume with the name of a new one.
func hasNamedVolume(snap *state.Snapshot, v *state.Volume) bool {
	return len(snap.VolumeOwner(snap.VolumeKey(v.Namespace, v.Name, true)).Nodes) > 0
}

func createPoolVolume(c *call, snap *state.Snapshot, req *api.VolumeCreateRequest,
	v *state.Volume) (*api.WriteResponse, error) {
	if err := v.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", req.Name, err)
	}
	if hasNamedVolume(snap, v) {
		return nil, api.NewError(api.CodeConflict, "to keep the data, run "+c.command("volume convert", req.Name),
			"containers have already created volume %q", req.Name)
	}

	policy := snap.StorablePolicy(*cmp.Or(req.Policy, &state.VolumePolicy{}))
	p := &state.PoolVolume{ID: newUUID(), Policy: policy, Grows: isUnlimited(req)}
	if p.Grows {
		p.CapacityMB = state.MinFirstCapacityMB
	} else {
		p.CapacityMB = max(req.CapacityMinMB, req.CapacityMaxMB)
		v.CapacityMinMB, v.CapacityMaxMB = 0, 0
	}

	now, nodeID := c.s.b.Now(), req.NodeID
	if nodeID == "" {
		n, err := c.s.b.Decider.PlacePoolVolume(snap, req.NodePool, req.Constraints, p.CapacityMB, now)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "", "cannot create volume %q: %s", req.Name, err)
		}
		nodeID = n.ID
	}

	if p.Grows {
		// Applying the command reports a node that is unknown or has no pool.
		if n := snap.Node(nodeID); n != nil && n.Resources.PoolMB > 0 && !snap.GrowsVolumes(n) {
			return nil, api.NewError(api.CodeInvalid, "add a capacity, such as --capacity 10GiB, or finish the upgrade",
				"volume %q: node %s cannot grow volumes yet", req.Name, n.Name)
		}
		p.CapacityMB = snap.FirstCapacityMB(v.Namespace, nodeID, 0)
	}

	v.Pool, v.Copy = p, &state.VolumeCopy{NodeID: nodeID, Dir: p.ID}
	return c.commit(state.CreateVolume{RequestID: c.requestID, Volume: v, Time: now})
}
