package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
)

// awaitsDownload reports whether a node says that the download of an image of the group's new version advances.
func (g *groupDiff) awaitsDownload(d *jobDiff) bool {
	prepares := func(row *state.Preparation) bool {
		own := row.TaskGroup == g.spec.group.Name && row.JobVersion == d.job.Version
		return own && row.Status.Download != "" && isUp(d.snap.Node(row.NodeID))
	}
	starts := func(a *state.Alloc) bool {
		return a.Health != state.HealthHealthy && d.runsVersion(a, d.job) && d.downloads(a)
	}
	return slices.ContainsFunc(d.preparations, prepares) || g.anyLive(starts)
}

// downloads reports whether the download of one of an allocation's images advances.
func (d *jobDiff) downloads(a *state.Alloc) bool {
	return isUp(d.snap.Node(a.NodeID)) && failfast.AwaitsDownload(a.TaskStates.Map())
}

func isUp(n *state.Node) bool { return n != nil && n.Status == state.NodeStatusReady }

// commandDue returns when a before_deploy command has timed out. a is its allocation, or nil. After a download, its
// node restarts and enforces the timeout, so this matters only if the node falls silent.
func (d *jobDiff) commandDue(run *state.Job, a *state.Alloc) int64 {
	timeout := int64(run.TaskGroups[0].MaxRunDuration)
	if a == nil {
		return run.SubmitTime + timeout
	}

	var advanced, timedOut bool
	for _, t := range a.TaskStates.Map() {
		for _, e := range t.Events {
			advanced = advanced || failfast.IsDownloadProgress(e)
			timedOut = timedOut || e.Type == state.TaskEventTimedOut
		}
	}

	switch {
	case d.downloads(a):
		return d.now + timeout
	case advanced && !timedOut:
		return a.ClientModifyTime + timeout
	}
	return run.SubmitTime + timeout
}
