package poolplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// inspectRestores reports the machines and the volumes that a cluster is waiting to get back.
func (p *Planner) inspectRestores(visible func(namespace string) bool, out *Findings) {
	var names []string
	mustRejoin := false
	for _, n := range p.snap.AwaitedNodes() {
		if node := p.snap.Node(n.NodeID); node != nil && node.Site != "" && !node.Location().Public() {
			mustRejoin = true
		}
		names = append(names, n.Name)
	}
	if len(names) > 0 {
		out.Problems = append(out.Problems, state.Problem{
			Kind: state.ProblemVolume, Subject: state.Subject{Type: "cluster", Name: "Restore"},
			What: "the restored cluster is waiting for its former machines",
			Why: fmt.Sprintf("They may have newer data than the backup, so their volumes are not restored yet: %.300s.",
				strings.Join(names, ", ")),
			Suggestions: []state.Suggested{{Text: "If none of them will return, remove them and restore their volumes",
				Command: wording.Command("backup restore --lost-nodes", "")}},
		})
		if p.snap.Passive() {
			out.Problems[len(out.Problems)-1].Why += " Survivors can return only after `drover backup resume`."
		}
		if mustRejoin {
			out.Problems[len(out.Problems)-1].Why += " If the servers have new public addresses, run `drover join` " +
				"again on each outbound-only node."
		}
	}

	for _, r := range p.snap.VolumeRestores() {
		o := p.snap.VolumeOwner(r.Key)
		if v := (&state.Volume{Name: o.Name, Namespace: o.Namespaces()[0]}); visible(v.Namespace) {
			inspector{Planner: p, out: out, v: v}.inspectRestore(r)
		}
	}

	for _, r := range p.snap.ActiveSnapshotRestores() {
		if v := p.snap.Volume(r.Volumes[0].Volume); v != nil && visible(v.Namespace) {
			inspector{Planner: p, out: out, v: v}.inspectSnapshotRestore(r)
		}
	}

	for o := range p.snap.VolumeOwners() {
		if !visible(o.Namespaces()[0]) {
			continue
		}

		i := inspector{Planner: p, out: out, v: &state.Volume{Name: o.Name, Namespace: o.Namespaces()[0]}}
		if len(o.Unlisted) > 0 {
			i.inspectUnlisted(o.Key)
		}
		i.inspectNew(p.snap.Volume(o.Key))
		if !p.snap.AwaitsData(o.Key) && p.snap.RestoreOf(o.Key) == nil {
			i.inspectPending(o)
			i.inspectLostDirectory(o)
		}
	}
}

// snapshotRestoreGrace is how long the restore of a snapshot may take before it is reported.
const snapshotRestoreGrace = time.Minute

// inspectSnapshotRestore reports the restore of a snapshot that is stuck.
func (i inspector) inspectSnapshotRestore(r *state.SnapshotRestore) {
	if !i.reached(r.Started + int64(snapshotRestoreGrace)) {
		return
	}

	why := map[string]string{
		state.RestorePreparing: "nodes are still fetching the images of the reverted version, and nothing has stopped",
		state.RestoreStopping:  "it is waiting for the allocations to stop",
		state.RestoreReplacing: "the node is still replacing the contents",
	}[r.Phase]
	p := i.finding(fmt.Sprintf("the restore of snapshot %s has not finished", r.Volumes[0].Name),
		fmt.Sprintf("%s The volume is on node %s. The cluster keeps trying.", wording.Sentence(cmp.Or(r.Problem, why)),
			i.nodeName(i.v.NodeID)), i.suggest("Cancel it", "restore --cancel"))
	p.Since, p.NodeIDs = r.Started, []string{i.v.NodeID}
	i.out.Problems = append(i.out.Problems, p)
}

// inspectPending reports a volume that may not match the restored volumes of its allocation.
func (i inspector) inspectPending(o *state.VolumeOwner) {
	if o.Pending.IsZero() {
		return
	}

	if o.Pending.Repeat != "" {
		i.problem("volume's restore was canceled halfway", "Its contents may have been replaced, so no job may use it.",
			state.Suggested{Text: "Repeat the restore", Command: o.Pending.Repeat},
			i.suggest("If the version that ran last can use the contents, keep them", "allow-empty"))
		return
	}
	if o.Pending.Unmatched {
		i.problem("volume is from another time than the others of its allocation",
			"No backup or snapshot of it is known to match them, so no job may use it.",
			i.suggest("If the application can use these contents, keep them", "allow-empty"))
		return
	}

	choices := []state.Suggested{
		{Text: "Restore it", Command: o.PendingCommand()},
		i.suggest("If its current contents match theirs, keep them", "allow-empty"),
	}
	i.problem("volume has not been restored with the others of its allocation",
		"Their contents may be from different times, so no job may use it.", choices...)
}

// inspectLostDirectory offers the backup of a directory volume or a named volume whose node is down or removed.
func (i inspector) inspectLostDirectory(o *state.VolumeOwner) {
	nodes := slices.DeleteFunc(slices.Clone(o.Nodes), func(id string) bool {
		return !i.snap.AwaitsNamedVolume(o.Key, id)
	})
	if v := i.snap.Volume(o.Key); v != nil && v.Type() == state.VolumeTypeCreated && v.NodeID != "" && !v.Missing {
		nodes = append(nodes, v.NodeID)
	}

	for _, id := range nodes {
		if recovery := i.suggestRecovery(o.Key, id); recovery != nil {
			p := i.finding("volume is unavailable",
				fmt.Sprintf("Its data is on node %s, which is down or was removed.", i.nodeName(id)), recovery...)
			p.NodeIDs = []string{id}
			i.out.Problems = append(i.out.Problems, p)
		}
	}
}

func (i inspector) inspectRestore(r *state.VolumeRestore) {
	problem := i.finding("volume is being restored", fmt.Sprintf("Its jobs wait for the data of backup %s.", r.Backup))
	problem.Suggestions = []state.Suggested{{Text: "View the progress", Command: wording.Command("backup status", "")}}

	switch v := i.snap.Volume(r.Key); {
	case r.Ended != 0:
		i.inspectSurvivors(r)
		reported := v != nil && v.Pool != nil
		if !r.Complete && !reported && i.snap.VolumeOwner(r.Key).DataLost {
			problem.What, problem.Why = "volume was not restored", wording.Sentence(r.Problem)+" No job may use it."
			problem.Suggestions = append(i.suggestRestore(), i.suggest("Start without the data", "allow-empty"))
			i.out.Problems = append(i.out.Problems, problem)
		}
		return
	case i.snap.StandbyDirectory(r) != nil && !i.snap.RestoreNeedsNode(r) && r.Problem != "":
		problem.What, problem.Why = "volume's directory has not been found yet", wording.Sentence(r.Problem)
		if r.Sent && !v.Missing {
			problem.What = "volume may have been moved after the backup"
			problem.Suggestions = []state.Suggested{i.suggestCopy("If no newer copy has survived, use", v.NodeID)}
		}
	case r.Standby && !i.snap.RestoreNeedsNode(r) && (r.Origin == "" || r.Problem == ""):
		return
	case r.Problem != "":
		problem.What, problem.Why = "volume cannot be restored", wording.Sentence(r.Problem)+" The restore is retried."
		problem.Suggestions = append(problem.Suggestions, state.Suggested{
			Text:    "Cancel it, for example to restore an earlier backup",
			Command: wording.Command("backup restore --cancel --volume "+wording.ShellQuote(i.v.Name), i.v.Namespace),
		})
	}
	i.out.Problems = append(i.out.Problems, problem)
}

// inspectSurvivors reports the nodes that have joined with data of a named volume that was restored elsewhere.
func (i inspector) inspectSurvivors(r *state.VolumeRestore) {
	nodes := i.snap.VolumeOwner(r.Key).Nodes
	if !r.Complete || !slices.Contains(nodes, r.NodeID) || i.snap.Volume(r.Key) != nil {
		return
	}

	for _, id := range nodes {
		n, survivor := i.snap.Node(id), id == r.Origin || slices.Contains(r.Survivors, id)
		if id == r.NodeID || !survivor || n == nil || n.Removed() {
			continue
		}

		what := "a node has returned with data of a restored volume"
		why := fmt.Sprintf("Node %s may have newer data than backup %s, which was restored on node %s. Both copies "+
			"are kept, and a task uses that of its node.", n.Name, r.Backup, i.nodeName(r.NodeID))
		if len(nodes) > 2 { // each node has its own data, which one directory volume cannot replace
			i.warn(what, why)
			continue
		}

		i.problem(what, why+" To choose, make one copy a directory volume; its jobs restart there.",
			i.suggest("Use the copy on node "+n.Name, "create --node "+i.nodeArg(id)),
			i.suggest("Keep using the copy on node "+i.nodeName(r.NodeID), "create --node "+i.nodeArg(r.NodeID)))
	}
}

// inspectUnlisted reports the directories of a volume that the cluster does not list as a directory volume.
func (i inspector) inspectUnlisted(key string) {
	for _, c := range i.snap.UnlistedCopies(key) {
		i.problem("a node has a directory volume that the restored cluster lacks", fmt.Sprintf("Node %s has %s, "+
			"which may be the newest data and is not backed up. If you do not need it, delete that directory.",
			i.nodeName(c.NodeID), c.Path), i.suggestCopy("Use", c.NodeID))
	}
}

// inspectOtherCopies reports the copies of a directory volume that jobs do not use.
func (i inspector) inspectOtherCopies() {
	var why []string
	var choices []state.Suggested
	for _, c := range i.v.OtherCopies {
		switch n := i.snap.Node(c.NodeID); {
		case n == nil || n.Removed():
		case c.Declined:
			i.warn("a node keeps an unused copy of the volume",
				fmt.Sprintf("Once you no longer need it, delete %s on node %s.", c.Path, n.Name))
		default:
			why = append(why, fmt.Sprintf("Node %s has %s.", n.Name, c.Path))
			choices = append(choices, i.suggestCopy("Use", n.ID))
		}
	}
	if len(choices) == 0 {
		if i.v.Sent && !i.snap.AwaitsRestore(i.v.Key()) {
			i.problem("volume may have been moved after the backup", fmt.Sprintf("Node %s has sent the volume to "+
				"another node, and no ready node has that copy. If the move was completed, start the node with the "+
				"newer data, or let it join.", i.nodeName(i.v.NodeID)),
				i.suggestCopy("If no newer copy has survived, use", i.v.NodeID))
		}
		return
	}

	why = append(why, "The restored cluster cannot tell which data is newer. Compare the files and choose; the other "+
		"copies are kept.")
	i.problem("a node may have newer data of the volume", strings.Join(why, " "),
		append(choices, i.suggestDeclining()...)...)
}

func (i inspector) suggestCopy(verb, nodeID string) state.Suggested {
	return i.suggest(verb+" the copy on node "+i.nodeName(nodeID), "adopt --node "+i.nodeArg(nodeID))
}

// suggestDeclining returns the way to continue without a volume's other copies, if there is one.
func (i inspector) suggestDeclining() []state.Suggested {
	n := i.snap.Node(i.v.NodeID)
	if n != nil && !n.Removed() {
		if i.v.Missing || i.snap.AwaitsNode(n.ID) || i.v.OtherCopyOn(n.ID).Path != "" {
			return nil
		}
		return []state.Suggested{i.suggestCopy("Keep using", n.ID)}
	}

	restore := i.snap.RestoreCommand(i.v.Namespace, i.v.Name)
	if restore == "" {
		return nil
	}
	if i.snap.AwaitsRestore(i.v.Key()) {
		cancel := wording.Command("backup restore --cancel --volume "+wording.ShellQuote(i.v.Name), i.v.Namespace)
		restore = cancel + " && " + restore
	}
	return []state.Suggested{{Text: "Restore the newest backup instead", Command: restore}}
}
