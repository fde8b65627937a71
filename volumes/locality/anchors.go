package locality

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// A Compose service is anchored to its node if it has something there that no volume takes along: a published port, or
// data in its image's VOLUME. Only a user moves it: by draining the node, declaring it lost, or editing the service.

// HasFixedAddress reports whether clients may know a port of the group together with its node.
func HasFixedAddress(g *state.TaskGroup) bool {
	return slices.ContainsFunc(g.Networks, func(n state.Network) bool {
		return len(n.ReservedPorts) > 0 || n.Mode == state.NetworkHost
	})
}

// Homes returns the allocations that last ran in the slots of a group, or else those that last had its ports.
func Homes(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	if residents := Residents(snap, job, g); len(residents) > 0 {
		return residents
	}
	return Publishers(snap, job, g)
}

// Anchors returns the Homes of a group that have its address or its data, unless a user has given up their nodes.
func Anchors(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	// A disconnect block is the user's own choice of what an outage does.
	if !FollowsDocker(job, g) || g.Disconnect != nil || job.AwaitsCompletion(g.Name) {
		return nil
	}

	count := job.CountInForce(g)
	anchors := Homes(snap, job, g)
	maps.DeleteFunc(anchors, func(index int, a *state.Alloc) bool {
		hasStake := Publishes(snap, a, g) || (count == 1 && HasImageData(a, g))
		return index >= count || !hasStake || isGivenUp(snap.Node(a.NodeID), a)
	})
	return anchors
}

// Publishes reports whether an allocation has had a fixed address, and its group g still asks for one.
func Publishes(snap *state.Snapshot, a *state.Alloc, g *state.TaskGroup) bool {
	ran := snap.JobGroupOf(a).Group
	return HasFixedAddress(g) && (ran == nil || HasFixedAddress(ran))
}

// HasImageData reports whether an allocation has data in its image's VOLUME that the next one of g would take over.
func HasImageData(a *state.Alloc, g *state.TaskGroup) bool {
	_, startsFirst := g.Surge()
	return imagevolume.Kept(a) && !startsFirst
}

// isGivenUp reports whether a user has decided that an allocation's slot need not wait for its node, which may be nil.
func isGivenUp(n *state.Node, a *state.Alloc) bool {
	switch {
	case n == nil, n.Drain != nil:
		return true
	case n.Status == state.NodeStatusDown && n.StatusCause != cause.Other: // lost, removed, or of a restored cluster
		return true
	}

	// A finished drain leaves an ineligible node and a stopped allocation. A node that is only ineligible, as during
	// maintenance, keeps its services, also through a stop of their job.
	code := a.StopCause().Code
	isPaused := code == cause.JobStopped || code == cause.CountLowered
	return n.Eligibility != state.NodeEligible && !isPaused && (a.TerminalDesired() || a.Migrate)
}

// IsEdited reports whether a job has changed an anchor's group while its node was up. The plan of that apply has
// decided whether the service may move. An edit during an outage waits for the node.
func IsEdited(snap *state.Snapshot, job *state.Job, g *state.TaskGroup, anchor *state.Alloc) bool {
	n, ran := snap.Node(anchor.NodeID), snap.JobGroupOf(anchor).Job
	if n.Status != state.NodeStatusReady || job.SubmitTime < n.StatusUpdatedAt || ran == nil {
		return false
	}
	return anchor.TaskGroup != g.Name || !state.SameWork(ran, job, g.Name)
}
