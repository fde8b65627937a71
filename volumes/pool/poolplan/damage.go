package poolplan

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// inspectDamage reports damage that does not keep tasks from using the volume.
func (i inspector) inspectDamage() {
	if m := i.v.Pool.Primary(); m != nil && m.Status.Repaired != "" {
		name := m.Status.Repaired
		dismiss := state.Suggested{Text: "Once you have checked the data, delete the snapshot",
			Command: wording.Command("volume snapshot delete", i.v.Namespace, i.v.Name, name)}
		i.warn("volume was repaired", fmt.Sprintf("Its file system had errors, and e2fsck may have removed files or "+
			"moved them to lost+found. Snapshot %s has the state before the repair.", name),
			i.suggest("List the snapshots", "snapshot list"), dismiss)
	}

	for _, m := range i.v.Pool.Replicas() {
		if m.Status.Mismatch {
			i.problem("a replica differs from the primary", fmt.Sprintf("Node %s or node %s has damaged blocks. "+
				"Neither was overwritten. Check both disks, and export the volume from both nodes to compare the data.",
				i.nodeName(i.v.NodeID), i.nodeName(m.NodeID)))
		}
	}
}

// beingRepaired reports whether the primary is expected to recover without losing the latest writes.
func (i inspector) beingRepaired() bool {
	m := i.v.Pool.Primary()
	return m != nil && m.Status.Damaged && !m.Status.ImageLost() && i.primaryReady(i.u)
}
