package sched

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/drover-io/drover/state"
)

// PlaceVolume chooses the node of a new volume: one of a pool that passes some constraints and takes new work, with the
// fewest volumes and, of those, the most disk. A flapping node comes last.
func PlaceVolume(snap *state.Snapshot, pool string, cs []state.Constraint, now int64) (*state.Node, error) {
	job := &state.Job{Datacenters: []string{"*"}, NodePool: cmp.Or(pool, state.NodePoolAll), Constraints: cs}
	a := newAsk(job, &state.TaskGroup{Name: "volume"})
	f := newFleet(snap)
	held := map[string]int{}
	for v := range snap.Volumes() {
		held[v.NodeID]++
		if v.Copy != nil {
			held[v.Copy.NodeID]++
		}
	}
	var best *state.Node
	bestFlaps := false
	why := errors.New("there is no node")
	for pos := range f.nodes {
		n := &site{vacancy: f.vacancy(pos), pos: pos, now: now}
		if no := a.rejections(n); len(no) > 0 {
			why = fmt.Errorf("no node will do; %s: %s", n.node.Name, sentence(no[0], a, n))
			continue
		}
		if best == nil || cmp.Or(sign(bestFlaps, n.held(now)), cmp.Compare(held[n.node.ID], held[best.ID]),
			cmp.Compare(best.Resources.DiskMB, n.node.Resources.DiskMB)) < 0 {
			best, bestFlaps = n.node, n.held(now)
		}
	}
	if best == nil {
		return nil, why
	}
	return best, nil
}
