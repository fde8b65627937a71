package server

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// fitToNamespace completes a request for a volume on a node according to the rules of its namespace.
func (c *call) fitToNamespace(snap *state.Snapshot, req *api.VolumeCreateRequest, v *state.Volume) error {
	n := snap.Namespace(v.Namespace)
	if n == nil || !slices.Contains([]string{"", api.VolumeTypeCreated, api.VolumeTypePool}, req.Type) {
		return nil
	}

	anyNode := req.NodeID == "" && (req.NodePool == "" || req.NodePool == state.NodePoolAll)
	if anyNode && n.NodePoolConfiguration != nil {
		req.NodePool = c.chooseNodePool(snap, n, req, v)
	}

	restricted := n.Capabilities != nil && n.Capabilities.DisableHostAccess && !c.grant.ManagesVolumes()
	if limitMB, _ := snap.SnapshotShare(n.Name); restricted && limitMB > 0 {
		return enforceCapacity(snap, req, v)
	}
	return nil
}

// chooseNodePool returns a namespace's default pool, unless only another of its pools has a node for a volume.
func (c *call) chooseNodePool(snap *state.Snapshot, n *state.Namespace, req *api.VolumeCreateRequest,
	v *state.Volume) string {
	pools := []string{state.PoolOf(n.NodePoolConfiguration.Default)}
	for node := range snap.PresentNodes() {
		pool := state.PoolOf(node.NodePool)
		if !slices.Contains(pools, pool) && snap.CheckVolumeNode(v, node.ID) == nil {
			pools = append(pools, pool)
		}
	}

	for _, pool := range pools {
		if _, err := c.s.b.Decider.PlaceVolume(snap, pool, req.Constraints, c.s.b.Now()); err == nil {
			return pool
		}
	}
	return pools[0]
}

// enforceCapacity turns a directory into a pool volume of the size that its quota counts, if its node can have one.
func enforceCapacity(snap *state.Snapshot, req *api.VolumeCreateRequest, v *state.Volume) error {
	sized := *v
	sized.CapacityMinMB = int64(v.QuotaMB())

	switch {
	case localVolumeType(snap, req, &sized) != api.VolumeTypePool:
	case req.Type == api.VolumeTypeCreated:
		return api.NewError(api.CodeConflict, "omit the type, or ask an operator to create the volume",
			"volume %q: namespace %q does not allow directories, whose size is not limited", v.Name, v.Namespace)
	case v.RequestedMB() == 0:
		req.CapacityMinMB, v.CapacityMinMB = sized.CapacityMinMB, sized.CapacityMinMB
	}
	return nil
}

// excludedByJob reports whether a job of a volume's namespace excludes it from off-site backups.
func excludedByJob(snap *state.Snapshot, v *state.Volume) bool {
	source, _, _ := strings.Cut(v.Name, "[")
	for j := range snap.JobsByPrefix(v.Namespace, "") {
		for i := range j.TaskGroups {
			for _, r := range j.TaskGroups[i].Volumes {
				mounts := r.Source == v.Name
				if r.PerAlloc {
					mounts = r.Source == source && source != v.Name
				}
				if mounts && r.NoBackup() && !j.Purge {
					return true
				}
			}
		}
	}
	return false
}
