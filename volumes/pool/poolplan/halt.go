package poolplan

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// inspectHalt reports a volume whose tasks its node has stopped to keep the snapshot of an update.
func (i inspector) inspectHalt() {
	m := i.v.Pool.Primary()
	if m == nil || m.Status.HaltedFor == "" {
		return
	}

	name := m.Status.HaltedFor
	var suggestions []state.Suggested
	if j := snaprestore.JobOf(i.snap, i.v.Key(), name); j != nil && j.Namespace == i.v.Namespace {
		suggestions = append(suggestions, state.Suggested{
			Text:    "Return to the version and the data from before the update",
			Command: snaprestore.RevertCommand(j, snaprestore.Command),
		})
	}
	suggestions = append(suggestions, state.Suggested{
		Text:    "Or give up the earlier data, and let the update continue",
		Command: wording.Command("volume snapshot delete", i.v.Namespace, i.v.Name, name),
	})

	i.problem("an update has run out of space", fmt.Sprintf("The storage pool of node %s cannot hold more changes "+
		"together with snapshot %s, so the volume's tasks were stopped. They start again once the pool has space.",
		i.nodeName(i.v.NodeID), name), suggestions...)
}

// inspectUpdateSnapshot reports that a full pool has deleted the snapshot of a job's latest update, or is about to.
func (i inspector) inspectUpdateSnapshot() {
	m, node := i.v.Pool.Primary(), i.nodeName(i.v.NodeID)
	if m == nil {
		return
	}

	if name := snaprestore.Lost(i.snap, i.v); name != "" {
		i.warn("the latest update cannot be undone", fmt.Sprintf("The storage pool of node %s was full, so it deleted "+
			"snapshot %s to keep its volumes writable. Only a backup has the data from before that update. Add disk "+
			"space, or delete volumes or snapshots on that node.", node, name))
	}
	if name := m.Status.AtRisk; name != "" {
		export := i.suggest("Save the data from before the update", "export --snapshot "+wording.ShellQuote(name))
		export.Command += " FILE"
		i.warn("the snapshot of the latest update is at risk", fmt.Sprintf("If the storage pool of node %s fills up, "+
			"it deletes snapshot %s to keep its volumes writable. Add disk space, or delete volumes or snapshots on "+
			"that node.", node, name), export)
	}
}
