package sched

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/locality"
)

// anchorFilter keeps a Compose service on the node that has its published ports or its image's VOLUME, whatever has
// ended its allocation there. See locality.Anchors.
type anchorFilter struct{}

func (anchorFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if n.layout == nil {
		return nil
	}
	a := n.layout.anchors[spec.group.Name][n.slot-1]
	if a == nil || a.NodeID == n.node.ID {
		return nil
	}

	// Constraints and volumes come first. They leave a node only at a user's request, and the service has to follow.
	snap := n.layout.snap
	home := snap.Node(a.NodeID)
	isStored := func(key string) bool { return snap.VolumeNode(key) != "" }
	_, hasData := n.layout.data[spec.group.Name][n.slot-1]
	if !spec.admits(home) || hasData || slices.ContainsFunc(spec.localVolumeKeys(), isStored) {
		return nil
	}
	return []reason{anchoredElsewhere{node: home, slot: n.slot, publishes: locality.Publishes(snap, a, spec.group)}}
}

// pinToAnchors records the slots of a group that anchorFilter keeps on their nodes.
func (jl *jobLayout) pinToAnchors(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) {
	anchors := locality.Anchors(snap, job, g)
	maps.DeleteFunc(anchors, func(_ int, a *state.Alloc) bool { return locality.IsEdited(snap, job, g, a) })
	if len(anchors) == 0 {
		return
	}

	if jl.anchors == nil {
		jl.anchors = map[string]map[int]*state.Alloc{}
	}
	jl.anchors[g.Name] = anchors
}

// anchoredElsewhere rejects a node because a service has its address or the data of its image on another.
type anchoredElsewhere struct {
	node      *state.Node
	slot      int
	publishes bool
}

func (anchoredElsewhere) filter() string { return filterAnchor }

func (r anchoredElsewhere) text(spec *groupSpec) string {
	stake := "has the data of its image's VOLUME"
	if r.publishes {
		stake = "publishes its ports"
	}

	clause, _ := obstacleOf(r.node)
	return fmt.Sprintf("%s[%d] %s on node %s%s", spec.group.Name, r.slot-1, stake, r.node.Name, clause)
}

func (r anchoredElsewhere) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	result := "without that data"
	if r.publishes {
		result = "at another address"
	}

	condition, command := "to run elsewhere "+result, "node drain"
	if r.node.Status != state.NodeStatusReady {
		condition, command = "if it has failed permanently and the service should run "+result, "node lost"
	}

	_, action := obstacleOf(r.node)
	return fmt.Sprintf("%s node %s; %s, run %s", action, r.node.Name, condition,
		wording.InlineCommand(command, "", r.node.Name)), len(nodes)
}
