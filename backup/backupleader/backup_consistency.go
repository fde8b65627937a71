package backupleader

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// capturesDirectories reports whether a node is asked to save directories at one instant. n may be nil.
func capturesDirectories(snap *state.Snapshot, n *state.Node) bool {
	return n != nil && min(snap.Level(), n.Level) >= feature.ConsistentBackups
}

// joinUnits merges the units that have the same label, so that a directory is saved at the same instant as the volumes
// that are written together with it.
func joinUnits(snap *state.Snapshot, all []unit) (joined []unit) {
	positions := map[[2]string]int{}
	for _, u := range all {
		first := u[0].entry
		label := [2]string{first.NodeID, first.Unit}

		if i, found := positions[label]; found {
			joined[i] = append(joined[i], u...)
			continue
		}
		if first.Unit != "" && capturesDirectories(snap, snap.Node(first.NodeID)) {
			positions[label] = len(joined)
		}
		joined = append(joined, u)
	}
	return joined
}

// mayBeAbsent reports whether a volume may not exist yet. A node has a named volume only once a container has started
// with it.
func (h history) mayBeAbsent(v state.BackupVolume) bool {
	return v.Type == api.VolumeTypeNamed && h[v.Repository].Snapshot == ""
}

// markInconsistent completes the entries of a unit that a node has saved between two states. If one of them is
// inconsistent, all are, because they are restored together.
func markInconsistent(before, after *state.Snapshot, saved []state.BackupVolume) {
	if before.Level() < feature.ConsistentBackups {
		return
	}

	var culprit *state.BackupVolume
	for i := range saved {
		v := &saved[i]
		switch {
		case v.Inconsistent != "":
			v.Inconsistent = fmt.Sprintf("its files changed while they were read, and it could not be captured at one "+
				"instant: %s; %s", shorten(v.Inconsistent), convertAdvice(v))
		case v.Live && mayHaveBeenUsed(before, after, v):
			v.Inconsistent = fmt.Sprintf("it was in use, and the agent on node %s is too old to tell whether it "+
				"changed; upgrade that node, or %s", before.Node(v.NodeID).Name, convertAdvice(v))
		default:
			v.Live = false
			continue
		}
		culprit = v
	}

	for i := range saved {
		if v := &saved[i]; culprit != nil && v.Inconsistent == "" {
			v.Inconsistent = describeNeighbor(v, culprit)
		}
	}
}

func convertAdvice(v *state.BackupVolume) string {
	return "make it a pool volume with " + wording.InlineCommand("volume convert", v.Namespace, v.Name)
}

// describeNeighbor returns why a volume does not match one that is written together with it.
func describeNeighbor(v, changed *state.BackupVolume) string {
	if v.Namespace != changed.Namespace { // the reader may not be allowed to see its name
		return "it is written together with a directory of another namespace, which changed while it was read"
	}
	return fmt.Sprintf("it is written together with volume %s, which changed while it was read", changed.Name)
}

// mayHaveBeenUsed reports whether an allocation can have used a directory between two states.
func mayHaveBeenUsed(before, after *state.Snapshot, v *state.BackupVolume) bool {
	isNew := func(a *state.Alloc) bool { return a.CreateIndex > before.Index() } // it may have finished already
	return len(before.VolumeUsersOn(v.Key, v.NodeID)) > 0 ||
		slices.ContainsFunc(slices.Collect(after.AllocsByNode(v.NodeID)), isNew)
}
