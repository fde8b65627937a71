package sched

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/locality"
)

// drainMoves returns DrainPlan.Moves for a node. It is empty once the node is draining.
func drainMoves(snap *state.Snapshot, n *state.Node) (moves []state.DrainMove) {
	for a := range snap.AllocsByNode(n.ID) {
		job := snap.Job(a.Namespace, a.JobID)
		if job == nil || job.Purge || job.Group(a.TaskGroup) == nil {
			continue
		}
		g := job.Group(a.TaskGroup)
		if anchor := locality.Anchors(snap, job, g)[a.Index]; anchor == nil || anchor.ID != a.ID {
			continue
		}

		// A node that is up knows which directories matter, and its drain is refused until they have volumes.
		m := state.DrainMove{Namespace: a.Namespace, JobID: a.JobID, TaskGroup: a.TaskGroup}
		m.ImageVolumes = n.Status != state.NodeStatusReady && locality.HasImageData(a, g)
		publishes := locality.Publishes(snap, a, g)
		if publishes {
			m.Addresses = publishedAddresses(a, g)
			m.HostNetwork = slices.Contains(g.NetworkModes(), state.NetworkHost)
		}

		if publishes || m.ImageVolumes {
			moves = append(moves, m)
		}
	}

	slices.SortFunc(moves, func(a, b state.DrainMove) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.JobID, b.JobID),
			strings.Compare(a.TaskGroup, b.TaskGroup))
	})
	return moves
}

// publishedAddresses returns the addresses of an allocation that are static ports of its group.
func publishedAddresses(a *state.Alloc, g *state.TaskGroup) (addresses []string) {
	static := locality.StaticPorts(g)
	for _, p := range a.Ports {
		if slices.Contains(static, p.HostPort) {
			addresses = append(addresses, net.JoinHostPort(p.HostIP, strconv.Itoa(p.HostPort)))
		}
	}

	slices.Sort(addresses)
	return slices.Compact(addresses)
}
