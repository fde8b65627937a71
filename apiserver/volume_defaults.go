package apiserver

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

	if c.mayNotCreateDirectories(snap, n) {
		return c.requirePoolVolume(snap, req, v)
	}
	return nil
}

// mayNotCreateDirectories reports whether the caller is confined to a namespace whose volumes have a quota.
func (c *call) mayNotCreateDirectories(snap *state.Snapshot, n *state.Namespace) bool {
	restricted := n.Capabilities != nil && n.Capabilities.DisableHostAccess && !c.grant.ManagesVolumes()
	limitMB, _ := snap.SnapshotShare(n.Name)
	return restricted && limitMB > 0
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

// requirePoolVolume keeps a namespace with a quota from creating a directory, whose size nothing limits, if its node
// can have a pool volume instead.
func (c *call) requirePoolVolume(snap *state.Snapshot, req *api.VolumeCreateRequest, v *state.Volume) error {
	sized := *req
	sized.CapacityMinMB, sized.Grows, sized.Type = int64(v.QuotaMB()), false, ""
	if c.localVolumeType(snap, &sized, v) != api.VolumeTypePool {
		return nil
	}

	// The files that are imported for a Compose project can be in any type of volume.
	if req.Type == api.VolumeTypeCreated && !req.Unfilled {
		return api.NewError(api.CodeConflict, "omit the type, or ask an operator to create the volume",
			"volume %q: namespace %q does not allow directories, whose size is not limited", v.Name, v.Namespace)
	}
	req.Type = ""

	if isUnlimited(req) && !snap.GrowsVolumes(c.nodeToGrowOn(snap, req)) { // an upgrade is not finished
		*req, v.CapacityMinMB = sized, sized.CapacityMinMB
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
