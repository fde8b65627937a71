package backupapi

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Restore returns the view of a restore.
func Restore(snap *state.Snapshot, r *state.VolumeRestore) *api.BackupRestore {
	o := snap.VolumeOwner(r.Key)
	view := &api.BackupRestore{
		ID: r.ID(), Namespace: o.Namespaces()[0], Name: o.Name, Source: cmp.Or(r.From.Name, o.Name), Backup: r.Backup,
		Time: r.From.Time, Copied: min(r.Copied, r.From.Size()), Bytes: r.From.Size(), Error: r.Problem,
		Previous: r.Previous,
	}
	if n := snap.Node(snap.RestoreTarget(r).NodeID); n != nil {
		view.Node = n.Name
	}

	switch {
	case r.Complete:
		view.Status = api.RestoreComplete
	case r.Ended != 0:
		view.Status = api.RestoreCanceled
	case snap.RestoreNeedsNode(r):
		view.Status, view.Node = api.RestorePending, ""
	case r.Standby:
		view.Status = api.RestoreWaiting
		if snap.RemovedNode(snap.RestoreTarget(r).NodeID) != nil {
			view.Error = "another node has a copy, which wins over the backup; see `drover health`"
		} else if v := snap.StandbyDirectory(r); v != nil && v.Missing {
			view.Error = cmp.Or(r.Problem, "its node has returned without the directory; see `drover health`")
		}
	default:
		view.Status = api.RestoreRunning
	}

	followUnit(snap, r, view)
	return view
}

// followUnit withholds the completion of a restore until the others of its unit are complete, and shows their errors.
// A client that follows only one of them thus learns the outcome of all.
func followUnit(snap *state.Snapshot, r *state.VolumeRestore, view *api.BackupRestore) {
	for _, other := range snap.RestoredWith(r) {
		view.Unit = min(cmp.Or(view.Unit, r.ID()), other.ID())
		if other.Complete || !r.Complete {
			continue
		}

		view.Status = api.RestoreRunning
		if other.Ended != 0 {
			view.Status = api.RestoreCanceled
		}
		if other.Problem != "" {
			view.Error = fmt.Sprintf("its contents were replaced, but not those of volume %s: %s",
				snap.VolumeOwner(other.Key).Name, other.Problem)
		}
	}
}

// savedCopies returns a volume's entries in a backup. It matches the owner, because other namespaces reuse keys.
func savedCopies(snap *state.Snapshot, b *state.Backup, namespace, name, node string) (found []state.BackupVolume) {
	for _, v := range b.Volumes {
		onNode := strings.HasPrefix(v.NodeID, node) && len(node) >= 8 || node == "" || savedOn(snap, v) == node
		counts := v.Snapshot != "" || v.Type == api.VolumeTypeNamed // another node's data is no substitute
		if v.Namespace == namespace && v.Name == name && onNode && counts {
			found = append(found, v)
		}
	}
	return found
}

func savedOn(snap *state.Snapshot, v state.BackupVolume) string {
	if n := snap.Node(v.NodeID); n != nil {
		return n.Name
	}
	if n := snap.RemovedNode(v.NodeID); n != nil {
		return n.Name
	}
	return "a former node"
}

func errSeveralNodes(snap *state.Snapshot, found []state.BackupVolume) error {
	var nodes []string
	for _, v := range found {
		nodes = append(nodes, fmt.Sprintf("%s (%.8s)", savedOn(snap, v), v.NodeID))
	}
	return api.NewError(api.CodeConflict, "choose one with --node", "volume %s had separate data on %.500s",
		found[0].Name, strings.Join(nodes, ", "))
}

// followRestores attributes the backups of a named volume to the node on which its data was restored.
func followRestores(snap *state.Snapshot, saved map[source]history) {
	for _, r := range snap.VolumeRestores() {
		from := sourceOf(namespaceOf(r.From), r.Key, api.VolumeTypeNamed, r.Origin)
		h, found := saved[from]
		if !found || !r.Complete || r.Origin == r.NodeID {
			continue
		}

		to := from
		to.nodeID = r.NodeID
		saved[to] = cmp.Or(saved[to], h)
		delete(saved, from)
	}
}
