package storage

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// reportAwaitedData reports a volume that no job may use, because it would be empty by accident.
func (i inspector) reportAwaitedData() {
	allow := i.suggest("Start without the data", "allow-empty")
	if i.v.Pool.ImageFound {
		i.problem("a node has data of this volume from an earlier installation",
			"The volume is not created until you decide whether to use that data.",
			state.Suggested{Text: "List the images", Command: "drover volume orphans"},
			i.suggest("Use the data", "adopt"), allow)
		return
	}

	restore := i.suggest("Import a backup", "import")
	restore.Command += " FILE"
	i.problem("volume is waiting for a restore", "Its data was lost, so it is empty, and no job may use it.",
		append(i.suggestRestore(), restore, allow)...)
}

// suggestRestore returns nothing unless an off-site backup has the volume.
func (i inspector) suggestRestore() []state.Suggested {
	if command := i.snap.RestoreCommand(i.v.Namespace, i.v.Name); command != "" {
		return []state.Suggested{{Text: "Restore the newest backup, or an earlier one with --at", Command: command}}
	}
	return nil
}

// afterDeletion returns the steps that bring back a deleted volume.
func (i inspector) afterDeletion() string {
	if command := i.snap.RestoreCommand(i.v.Namespace, i.v.Name); command != "" {
		return "and run `" + command + "`; its jobs wait until then."
	}
	return "create it again and import a backup; its jobs wait until then."
}

// reportMissingDir reports a directory volume whose node no longer has it.
func (i inspector) reportMissingDir() {
	remedy := "Mount its disk again."
	if i.snap.MayHaveMoved(i.v.Key()) {
		remedy += " If the volume was moved after the backup to a node that is not a member, let that node join."
	}

	i.problem("volume's directory is missing", fmt.Sprintf("Node %s does not find %s. %s If the data is permanently "+
		"lost, delete the volume with --force, %s", i.nodeName(i.v.NodeID), i.v.Path, remedy, i.afterDeletion()))
}

// lastResort returns the way out for an unavailable volume of which no other node has data, or "".
func (i inspector) lastResort() string {
	elsewhere := func(m state.PoolMember) bool { return m.NodeID != i.v.NodeID && m.HasData() }
	_, lost := i.snap.PrimaryLost(i.v)
	if !lost || i.snap.AwaitsNode(i.v.NodeID) || !i.v.Pool.Created || slices.ContainsFunc(i.v.Pool.Members, elsewhere) {
		return ""
	}
	return " If its data is permanently lost, delete it with --force, " + i.afterDeletion()
}
