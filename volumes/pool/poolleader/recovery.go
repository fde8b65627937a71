package poolleader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Orphans returns the images on ready nodes that belong to no volume of the cluster. The copies of a former volume are
// adjacent, newest first.
func (t *Tracker) Orphans(snap *state.Snapshot) (all []api.OrphanedImage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for nodeID, reports := range t.nodes {
		n := snap.Node(nodeID)
		if n == nil || n.Status != state.NodeStatusReady {
			continue
		}

		for _, r := range reports.volumes {
			if r.Status.Generation == 0 || r.Status.Removed || volumeOf(snap, &r) != nil {
				continue
			}
			owner := snap.VolumeOwner(r.Key)
			all = append(all, api.OrphanedImage{
				ID: r.ID, Name: owner.Name, Namespace: owner.Namespaces()[0], NodeID: n.ID, NodeName: n.Name,
				Generation: r.Status.Generation, Primary: r.Status.Live, CapacityMB: r.Status.CapacityMB,
				Grows: r.Status.Grows,
			})
		}
	}

	slices.SortFunc(all, compareOrphans)
	return all
}

func compareOrphans(a, b api.OrphanedImage) int {
	order := cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID),
		cmp.Compare(b.Generation, a.Generation))
	switch {
	case order != 0 || a.Primary == b.Primary:
		return cmp.Or(order, cmp.Compare(a.NodeID, b.NodeID))
	case a.Primary:
		return -1
	}
	return 1
}

// presentKey returns the key of the volume that a node reports on, which may have been adopted under another name.
func presentKey(snap *state.Snapshot, s *api.PoolVolumeStatus) string {
	if s.Epoch != 0 { // the key is from an assignment
		return s.Key
	}
	for v := range snap.PoolVolumes() {
		if v.Pool.Adopted && v.Pool.ID == s.ID {
			return v.Key()
		}
	}
	return s.Key
}

// HiddenImages returns a warning for each volume that jobs can use although an orphan has its name. It omits those
// that NameConflicts reports.
func HiddenImages(snap *state.Snapshot, orphans []api.OrphanedImage) (warnings []state.Problem) {
	seen := map[string]bool{}
	for _, o := range orphans {
		key := snap.VolumeKey(o.Namespace, o.Name, true)
		owner := snap.VolumeOwner(key)
		foreign := owner.ImageDeclined || owner.FoundImage != ""
		if seen[key] || foreign || !snap.VolumeExists(key) || snap.AwaitsData(key) {
			continue
		}

		seen[key] = true
		adopt := "volume adopt --as " + wording.ShellQuote("old-"+o.Name)
		warnings = append(warnings, state.Problem{
			Kind: state.ProblemVolume, Subject: state.Subject{Type: "volume", Namespace: o.Namespace, ID: o.Name,
				Name: o.Name},
			What: "volume was created without earlier data of the same name",
			Why: fmt.Sprintf("Node %s has that data. To use it instead, stop the volume's jobs, delete the volume, "+
				"and run %s.", o.NodeName, wording.InlineCommand("volume adopt", o.Namespace, o.Name)),
			Suggestions: []state.Suggested{
				{Text: "Make it a separate volume", Command: wording.Command(adopt, o.Namespace, o.Name)},
			},
		})
	}
	return warnings
}

// NameConflicts returns a problem for each visible volume that was created before a node reported another cluster's
// image of its name, until a user chooses between them.
func NameConflicts(snap *state.Snapshot, orphans []api.OrphanedImage, visible func(string) bool) (all []state.Problem) {
	for o := range snap.VolumeOwners() {
		namespace := o.Namespaces()[0]
		if o.FoundImage == "" || !visible(namespace) || snap.AwaitsData(o.Key) {
			continue
		}

		p := state.Problem{
			Kind: state.ProblemVolume, Subject: state.Subject{Type: "volume", Namespace: namespace, ID: o.Name,
				Name: o.Name},
			What: "volume was created without its data from an earlier installation",
			Why:  "To use that data, start the node that has it.",
			Suggestions: []state.Suggested{{Text: "Keep using the new data, and delete nothing",
				Command: wording.Command("volume allow-empty", namespace, o.Name)}},
		}
		found := func(image api.OrphanedImage) bool { return image.ID == o.FoundImage && image.Namespace == namespace }
		if i := slices.IndexFunc(orphans, found); i >= 0 {
			p.Why = fmt.Sprintf("Node %s has that data. Choose which data its jobs use.", orphans[i].NodeName)
			if !orphans[i].Primary {
				p.Why += " That node has only a replica, which may lack the latest writes."
			}
			p.Suggestions = append(p.Suggestions, suggestAdoption(snap, o, &orphans[i]))
		}
		all = append(all, p)
	}
	return all
}

// suggestAdoption returns the commands that replace a volume with an image.
func suggestAdoption(snap *state.Snapshot, o *state.VolumeOwner, image *api.OrphanedImage) state.Suggested {
	command := func(verb, arg string) string { return wording.Command(verb, image.Namespace, arg) }
	adopt := fmt.Sprintf("volume adopt --id %.8s --node %s", image.ID, wording.ShellQuote(image.NodeName))
	if snap.OffersHostVolume(o.Key) { // it cannot be deleted
		return state.Suggested{Text: "Make the earlier data a separate volume",
			Command: command(adopt+" --as "+wording.ShellQuote("old-"+o.Name), o.Name)}
	}

	users := snap.VolumeUsersOn(o.Key, o.Nodes...)
	if v := snap.Volume(o.Key); v != nil {
		users = append(users, snap.VolumeUsers(v)...)
	}
	steps := []string{command("volume delete", o.Name), command(adopt, o.Name)}
	for _, a := range users {
		stop := command("job stop", a.JobID)
		if a.Namespace == image.Namespace && a.IsToRun() && !slices.Contains(steps, stop) {
			steps = slices.Concat([]string{stop}, steps, []string{command("job start", a.JobID)})
		}
	}
	return state.Suggested{Text: "Delete the new data, and use the earlier data", Command: strings.Join(steps, " && ")}
}

// resolveName gives a report the key of the new volume that would hide its image. A name outside the default namespace
// can have another key than it had in the image's cluster, because an operator's job claims the bare one.
func resolveName(snap *state.Snapshot, r state.PoolReport) state.PoolReport {
	namespace, name := state.SplitVolumeKey(r.Key)
	if !r.Foreign || namespace == "" {
		return r
	}

	resolved := r
	resolved.Key = snap.VolumeKey(namespace, name, false)
	if snap.HidesImage(&resolved) {
		return resolved
	}
	return r
}

// replacesEmpty reports whether the image in a report may be wanted instead of a volume that is being created.
func replacesEmpty(snap *state.Snapshot, r *state.PoolReport) bool {
	return snap.AdoptsImage(r) || snap.HidesImage(r)
}

// awaitsAdoptionLocked reports whether Pending has a report that keeps the volume with a key from starting empty.
func (t *Tracker) awaitsAdoptionLocked(snap *state.Snapshot, key string) bool {
	for nodeID, reports := range t.nodes {
		if n := snap.Node(nodeID); n == nil || n.Removed() {
			continue
		}
		for _, r := range reports.volumes {
			r = resolveName(snap, r)
			if r.Key == key && replacesEmpty(snap, &r) {
				return true
			}
		}
	}
	return false
}

// possibleSuccessorLocked returns the name of a node that may have taken a volume over since the backup that the
// cluster was restored from, or "". a is the primary's assignment.
func (t *Tracker) possibleSuccessorLocked(snap *state.Snapshot, a *api.PoolAssignment) string {
	if primary := t.nodes[a.PrimaryID]; primary != nil && primary.volumes[a.ID].Restore == snap.Generation() {
		return ""
	}

	p, name := snap.Volume(a.Key).Pool, ""
	for n := range snap.PresentNodes() {
		reports := t.nodes[n.ID]
		silent := reports == nil && p.Member(n.ID) != nil
		ahead := reports != nil && reports.volumes[a.ID].Status.Generation > a.Generation
		if n.ID != a.PrimaryID && (silent || ahead) {
			name = n.Name
		}
	}
	return name
}
