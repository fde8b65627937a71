package apiserver

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func listOrphans(c *call) ([]api.OrphanedImage, error) {
	snap := c.s.b.State.Snapshot()
	visible := []api.OrphanedImage{}
	for _, o := range c.orphans(snap) {
		if c.grant.Allows(api.CapOperatorRead, "") && c.grant.Allows(api.CapVolumeRead, o.Namespace) {
			visible = append(visible, o)
		}
	}
	for _, d := range c.deletedVolumes(snap) {
		visible = append(visible, deletedView(snap, &d))
	}
	return visible, nil
}

func (c *call) orphans(snap *state.Snapshot) []api.OrphanedImage {
	if c.s.b.Decider.Orphans == nil {
		return nil
	}
	return c.s.b.Decider.Orphans(snap)
}

// adoptVolume undoes a deletion, or adopts other data. The latter is for operators only: the namespace may have
// belonged to someone else when the image was written.
func adoptVolume(c *call, req *api.VolumeAdoptRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	if err := c.checkVolumeWrite(c.opts.namespace); err != nil {
		return nil, err
	}
	if index, done := snap.Answered(c.requestID); done {
		return &api.WriteResponse{Index: index, RequestID: c.requestID}, nil
	}

	key := snap.VolumeKey(c.opts.namespace, c.id(), true)
	choosesDirectory := selectsDirectory(snap, key, req)
	copies := slices.DeleteFunc(c.orphans(snap), func(o api.OrphanedImage) bool {
		return o.Name != c.id() || o.Namespace != c.opts.namespace || !strings.HasPrefix(o.ID, req.ID)
	})

	// Data from before a restore or from another cluster comes first: its advice is to delete the volume and adopt.
	adoptsOther := c.grant.ManagesVolumes() && (choosesDirectory || len(copies) > 0)
	if deleted := c.lastDeleted(snap, req); len(deleted) > 0 && !adoptsOther {
		return c.undelete(snap, deleted, req)
	}
	if !c.grant.ManagesVolumes() {
		err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
			"permission denied: no ready node has a deleted volume %s of your namespace, and adopting an image "+
				"requires %s in all namespaces", c.id(), api.CapVolumeWrite)
		c.audit(c.r.URL.Path, err)
		return nil, err
	}
	if choosesDirectory {
		return c.commit(state.AdoptDirectory{RequestID: c.requestID, Key: key, NodeID: req.NodeID, Time: c.s.b.Now()})
	}

	chosen, err := c.chooseOrphan(copies, req.NodeID)
	if err != nil {
		return nil, err
	}

	newest := copies[0].Generation
	return c.commit(state.AdoptVolume{
		RequestID: c.requestID, Namespace: chosen.Namespace, Name: cmp.Or(req.As, chosen.Name), NodeID: chosen.NodeID,
		ID: chosen.ID, Generation: newest, Live: chosen.Primary && chosen.Generation == newest,
		Replicated: len(copies) > 1, CapacityMB: chosen.CapacityMB, Grows: chosen.Grows, Time: c.s.b.Now(),
	})
}

// selectsDirectory reports whether a request chooses among the copies of a directory volume.
func selectsDirectory(snap *state.Snapshot, key string, req *api.VolumeAdoptRequest) bool {
	v, onlyNode := snap.Volume(key), req.NodeID != "" && req.ID == "" && req.As == ""
	directory := v != nil && v.Type() == state.VolumeTypeCreated && !v.Deleted
	return onlyNode && (directory || len(snap.UnlistedCopies(key)) > 0)
}

// chooseOrphan returns the copy on a node or, if nodeID is "", the one that has all writes. copies is newest first.
func (c *call) chooseOrphan(copies []api.OrphanedImage, nodeID string) (*api.OrphanedImage, error) {
	const list = "list the images with `drover volume orphans`"
	i := slices.IndexFunc(copies, func(o api.OrphanedImage) bool { return nodeID == "" || o.NodeID == nodeID })

	switch {
	case i < 0:
		return nil, api.NewError(api.CodeNotFound, list,
			"no ready node has a matching image or deleted copy of volume %s in namespace %s", c.id(), c.opts.namespace)
	case copies[0].ID != copies[len(copies)-1].ID:
		return nil, api.NewError(api.CodeConflict, list+", and choose one with --id",
			"several former volumes had the name %s", c.id())
	case nodeID == "" && !copies[0].Primary:
		return nil, api.NewError(api.CodeConflict, "start its former primary, or accept the loss with --node",
			"the newest copy of volume %s, on node %s, is a replica, which may lack the latest writes", c.id(),
			copies[0].NodeName)
	}
	return &copies[i], nil
}

// allowEmptyVolume resolves the name itself, because the volume need not exist.
func allowEmptyVolume(c *call) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	key := snap.VolumeKey(c.opts.namespace, c.id(), true)
	namespaces := append([]string{c.opts.namespace}, snap.VolumeOwner(key).Namespaces()...)
	if err := c.checkVolumeWrite(namespaces...); err != nil {
		return nil, err
	}
	return c.commit(state.ResumeVolume{RequestID: c.requestID, Key: key, Time: c.s.b.Now()})
}

// resumeAfterImport lets the jobs start that have been waiting for a volume's data.
func (c *call) resumeAfterImport(key string) error {
	if snap := c.s.b.State.Snapshot(); !snap.AwaitsData(key) && snap.VolumeOwner(key).Pending.IsZero() {
		return nil
	}

	if _, err := c.commit(state.ResumeVolume{Key: key, Time: c.s.b.Now()}); err != nil {
		return api.NewError(api.CodeConflict, "resolve that, and import it again",
			"the archive was imported, but the jobs of volume %s may still be waiting: %s", c.id(), err)
	}
	return nil
}

// fitToJobs completes a request that creates a lost volume again, so that the jobs that wait for it can use it.
func fitToJobs(snap *state.Snapshot, namespace string, req *api.VolumeCreateRequest) {
	local := req.Type == "" || req.Type == api.VolumeTypePool
	if !local || !snap.AwaitsData(snap.VolumeKey(namespace, req.Name, true)) {
		return
	}

	for j := range snap.JobsByPrefix(namespace, "") {
		for i := range j.TaskGroups {
			if !j.Purge {
				fitToGroup(snap, j, &j.TaskGroups[i], req)
			}
		}
	}
}

// fitToGroup sets the capacity and the placement that a request leaves open, if the group mounts its volume.
func fitToGroup(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, req *api.VolumeCreateRequest) {
	_, suffix, _ := strings.Cut(req.Name, "[")
	index, _ := strconv.Atoi(strings.TrimSuffix(suffix, "]")) // 0 without per_alloc

	var own *state.VolumeRequest
	var nodeID string // has another volume of the allocation
	for _, label := range slices.Sorted(maps.Keys(g.Volumes)) {
		r := g.Volumes[label]
		switch v := snap.Volume(snap.VolumeKey(j.Namespace, r.SourceOf(index), false)); {
		case r.At != "":
		case r.SourceOf(index) == req.Name:
			own = &r
		case v != nil:
			if n := snap.Node(v.NodeID); n != nil && n.TakesWork() {
				nodeID = n.ID
			}
		}
	}
	if own == nil {
		return
	}

	if req.CapacityMinMB == 0 && req.CapacityMaxMB == 0 {
		req.CapacityMinMB = own.CapacityMB
	}
	if req.NodeID == "" && req.NodePool == "" && len(req.Constraints) == 0 {
		req.NodeID, req.NodePool = nodeID, state.PoolOf(j.NodePool)
		req.Constraints = slices.Concat(j.Constraints, g.Constraints)
	}
}

// restoreAdvice returns VolumeView.RestoreCommand for a volume on some nodes.
func restoreAdvice(snap *state.Snapshot, o *state.VolumeOwner, nodeIDs []string) (command string) {
	switch {
	case snap.CheckNoRestore(o.Key) != nil:
		return ""
	case !o.Pending.IsZero():
		return o.PendingCommand()
	case o.DataLost:
		return snap.RestoreCommand(o.Namespaces()[0], o.Name)
	}

	for _, id := range nodeIDs {
		if snap.Node(id) != nil {
			command = cmp.Or(command, snap.RecoveryCommand(o.Key, id))
		}
	}
	return command
}
