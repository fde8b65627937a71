package backupapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Restore returns the view of a restore.
func Restore(snap *state.Snapshot, r *state.VolumeRestore) *api.BackupRestore {
	o := snap.VolumeOwner(r.Key)
	view := &api.BackupRestore{
		ID: r.ID(), Namespace: o.Namespaces()[0], Name: o.Name, Source: cmp.Or(r.From.Name, o.Name), Backup: r.Backup,
		Time: r.From.Time, Copied: r.Copied, Bytes: r.From.Bytes, Error: r.Problem, Previous: r.Previous,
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
	return view
}

// ChooseRestore returns the command that restores the newest matching backup of a volume. Only an operator gets the
// backups of a deleted namespace of the same name.
func ChooseRestore(snap *state.Snapshot, namespace, name string, req *api.BackupRestoreRequest,
	operator bool) (state.StartRestore, error) {
	cmd := state.StartRestore{Namespace: namespace, Name: cmp.Or(req.As, name), Copy: req.As != ""}
	hidden := func(v state.BackupVolume) bool { return !operator && snap.OfDeletedNamespace(v) }

	for _, b := range slices.Backward(snap.Backups()) {
		if req.At != 0 && b.Time-b.Time%int64(time.Second) > req.At { // users see whole seconds
			continue
		}

		switch found := slices.DeleteFunc(savedCopies(snap, b, namespace, name, req.Node), hidden); {
		case len(found) > 1:
			return cmd, errSeveralNodes(snap, found)
		case len(found) == 1 && found[0].Snapshot != "":
			cmd.Backup, cmd.From = b.ID, found[0]
			return cmd, nil
		}
	}

	what := fmt.Sprintf("volume %.200q of namespace %s has no backup", name, namespace)
	if req.Node != "" {
		what += fmt.Sprintf(" from node %.200q", req.Node)
	}
	if req.At != 0 {
		what += " from before " + time.Unix(0, req.At).UTC().Format(time.RFC3339)
	}
	return cmd, api.NewError(api.CodeNotFound, "see `drover backup status` and `drover backup list`", "%s", what)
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
