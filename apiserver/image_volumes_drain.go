package apiserver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// checkDrainKeepsData refuses to start a drain that would delete the data in an image's VOLUME, because its service has
// not got a volume yet. Holding the allocation back would not do: the drain's deadline stops it. spec may be nil.
func (c *call) checkDrainKeepsData(spec *api.DrainSpec) error {
	snap := c.s.b.State.Snapshot()
	n := snap.Node(c.id())
	isForced := spec != nil && spec.Deadline < 0
	if spec == nil || isForced || !answersNow(n) || n.Drain != nil {
		return nil
	}

	var jobs []string
	for _, a := range c.unsavedAllocs(snap, imagevolume.Occupants(snap, n.ID)) {
		name := hiddenName
		if c.canSeeJobs(a.Namespace) {
			name = fmt.Sprintf("%q", a.JobID)
			if a.Namespace != api.DefaultNamespace {
				name += " in namespace " + a.Namespace
			}
		}
		jobs = append(jobs, name)
	}
	if len(jobs) == 0 {
		return nil
	}

	slices.Sort(jobs)
	remedy := fmt.Sprintf("to move that data into volumes, update each job, or run `drover job stop JOB` and `drover "+
		"job start JOB`, while the node is eligible; to discard it, run %s",
		wording.InlineCommand("node drain --force", "", n.Name))
	return api.NewError(api.CodeConflict, remedy, "a drain of node %s would delete the data that these jobs have in "+
		"an image's VOLUME: %s", n.Name, strings.Join(slices.Compact(jobs), ", "))
}

// checkStopKeepsData refuses to replace an allocation whose VOLUME has no volume yet. Only a new version gets one.
func (c *call) checkStopKeepsData(allocID string) error {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(allocID)
	if a == nil || !answersNow(snap.Node(a.NodeID)) {
		return nil
	}

	isOther := func(o imagevolume.Occupant) bool { return o.Alloc.ID != a.ID }
	if len(c.unsavedAllocs(snap, slices.DeleteFunc(imagevolume.Occupants(snap, a.NodeID), isOther))) == 0 {
		return nil
	}

	remedy := fmt.Sprintf("to replace it and move that data into a volume, update the job, or run %s and %s",
		wording.InlineCommand("job stop", a.Namespace, a.JobID),
		wording.InlineCommand("job start", a.Namespace, a.JobID))
	return api.NewError(api.CodeConflict, remedy,
		"replacing allocation %.8s can delete the data that it has in its image's VOLUME", a.ID)
}

// answersNow reports whether a node, which may be nil, can be asked about its containers. The work of any other node
// must be free to move.
func answersNow(n *state.Node) bool { return inspects(n) && n.Status == state.NodeStatusReady }

// unsavedAllocs returns the allocation of each task whose VOLUME has yet to get its volume.
func (c *call) unsavedAllocs(snap *state.Snapshot, occupants []imagevolume.Occupant) (unsaved []*state.Alloc) {
	ctx, cancel := context.WithTimeout(c.ctx, c.registryWait())
	defer cancel()

	all := make([]*inspection, len(occupants))
	for i, o := range occupants {
		all[i] = &inspection{Candidate: imagevolume.Candidate{Task: o.Task, Predecessor: o.Alloc}}
	}
	c.s.inParallel(all, func(in *inspection) { c.s.askAboutPredecessor(ctx, snap, in) })

	for i, o := range occupants {
		if o.Unsaved(all[i].declared.Running, all[i].knowsRunning) {
			unsaved = append(unsaved, o.Alloc)
		}
	}
	return unsaved
}
