package poolplan

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// reportAwaitedData reports a volume that no job may use, because it would be empty by accident.
func (i inspector) reportAwaitedData() {
	if i.v.Unfilled { // see inspectNew
		return
	}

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

// inspectNew reports a volume whose creation or conversion has failed, or that lacks its first files. v may be nil.
func (i inspector) inspectNew(v *state.Volume) {
	switch {
	case v == nil, v.Deleted:
	case v.NodeID == "" && v.Copy != nil && v.Problem != "":
		i.problem("volume cannot be created", fmt.Sprintf("Node %s reports: %s.", i.nodeName(v.Copy.NodeID), v.Problem))
	case v.ConversionFailed && v.Pool == nil:
		i.warn("volume was not converted", fmt.Sprintf("It remains a directory, without snapshots: %s.", v.Problem),
			i.suggest("Try again", "convert"))
	case v.Unfilled:
		i.warn("volume has not been filled", "No job may use it yet. If the `drover apply` that created it was "+
			"interrupted, run it again.")
	}
}

// suggestRestore returns nothing unless an off-site backup has the volume.
func (i inspector) suggestRestore() []state.Suggested {
	if o := i.snap.VolumeOwner(i.snap.VolumeKey(i.v.Namespace, i.v.Name, true)); o.Pending.Backup != "" {
		return []state.Suggested{{Text: "Restore it with the others of its allocation", Command: o.PendingCommand()}}
	}
	if command := i.snap.RestoreCommand(i.v.Namespace, i.v.Name); command != "" {
		return []state.Suggested{{Text: "Restore its newest backup", Command: command}}
	}
	return nil
}

// suggestRecovery returns nothing unless a backup can replace a volume's unavailable data on a node.
func (i inspector) suggestRecovery(key, nodeID string) []state.Suggested {
	if command := i.snap.RecoveryCommand(key, nodeID); command != "" {
		return []state.Suggested{{Text: "If the data is permanently lost, restore its backup", Command: command}}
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

// lastResort returns the way out for an unavailable volume of which no other node has the data, or "".
func (i inspector) lastResort() string {
	for _, m := range i.v.Pool.Replicas() {
		if m.Outdated != 0 && m.HasData() && i.snap.FailoverTarget(i.v) == "" {
			return fmt.Sprintf(" Node %s has the contents from before the latest restore or import. To continue "+
				"there, stop the volume's jobs, run `%s`, and repeat the restore or import.", i.nodeName(m.NodeID),
				i.suggest("", "failover --to "+i.nodeArg(m.NodeID)).Command)
		}
	}
	if command := i.snap.RecoveryCommand(i.v.Key(), i.v.NodeID); command != "" {
		return " If its data is permanently lost, run `" + command + "`; its jobs wait until then."
	}

	elsewhere := func(m state.PoolMember) bool {
		n := i.snap.Node(m.NodeID)
		return m.NodeID != i.v.NodeID && m.HasData() && n != nil && !n.Removed()
	}
	_, lost := i.snap.PrimaryLost(i.v)
	if !lost || i.snap.AwaitsNode(i.v.NodeID) || !i.v.Pool.Created || slices.ContainsFunc(i.v.Pool.Members, elsewhere) {
		return ""
	}
	return " If its data is permanently lost, delete it with --force, " + i.afterDeletion()
}
