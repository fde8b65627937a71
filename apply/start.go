package apply

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// SpecToStart returns the specification with which a stopped job starts, and a warning that says so. It returns nil if
// that is the current version. Version is that of the stored version with the same groups, or else the next one.
//
// If the job's last deployment did not succeed, each group starts with the version with which it last served, and not
// with the newest one, unless snaprestore.Conflicts forbids that.
func SpecToStart(snap *state.Snapshot, j *state.Job) (spec *state.Job, warning string) {
	if !j.Stop || j.Purge || !isUnproven(j.Rollout) {
		return nil, ""
	}

	base := baseVersion(snap, j)
	if base == nil {
		return nil, ""
	}

	// The current version has the data of a group that it has renamed, or must finish the migration that it began.
	needsCurrent := func(g state.TaskGroup) bool {
		return (j.Group(g.Name) == nil || j.Rollout.AwaitsBefore()) && cannotReturn(snap, j, g.Name)
	}
	if slices.ContainsFunc(base.TaskGroups, needsCurrent) {
		return nil, ""
	}

	spec = new(*base)
	spec.ClearClusterFields()
	spec.Version, spec.CreateIndex, spec.Origin = base.Version, base.CreateIndex, base.Origin
	spec.TaskGroups = slices.Clone(base.TaskGroups)

	what := fmt.Sprintf("version %d", base.Version)
	for _, name := range groupNames(base, j) {
		v := versionOf(snap, j, name)
		if v == nil || isSame(snap, v, base, name) {
			continue
		}

		setGroup(spec, v.Group(name))
		spec.Version = j.Version + 1
		what += fmt.Sprintf(", with group %q of version %d", name, v.Version)
	}

	keepCounts(spec, j)
	spec.DenyHostVolumes(j.DeniedHostVolumes())
	spec.DropHooks()
	spec.Reason = "started as " + what
	return spec, fmt.Sprintf("the deployment of version %d did not succeed, so job %q starts as it last served: %s; "+
		"to deploy version %[1]d again, run %[4]s", j.Version, j.ID, what,
		wording.InlineCommand("job revert", j.Namespace, j.ID, fmt.Sprint(j.Version)))
}

// isUnproven reports whether a deployment has ended before its version was serving. r may be nil.
func isUnproven(r *state.Rollout) bool {
	return r != nil && r.Status != state.RolloutSuccessful && !r.Proven && !r.Worked
}

// baseVersion returns the older version that provides the job's own settings, or nil if the current version is what
// served.
func baseVersion(snap *state.Snapshot, j *state.Job) *state.Job {
	var newest *state.Job
	for _, g := range j.TaskGroups {
		v := versionOf(snap, j, g.Name)
		if v != nil && !isSame(snap, v, j, g.Name) && (newest == nil || v.Version > newest.Version) {
			newest = v
		}
	}

	// A renamed group has no older version under its name, and a command may be the only change.
	if newest == nil && len(j.Rollout.Predecessors) == 0 && !j.Rollout.AwaitsBefore() {
		return nil
	}
	if stable := snap.StableVersion(j, ""); stable != nil && stable.Version != j.Version {
		return stable
	}
	return newest
}

// groupNames returns the groups of base, and those that j has added unless they may replace other groups.
func groupNames(base, j *state.Job) (names []string) {
	for _, g := range base.TaskGroups {
		names = append(names, g.Name)
	}
	for _, g := range j.TaskGroups {
		if base.Group(g.Name) == nil && len(j.Rollout.Predecessors) == 0 {
			names = append(names, g.Name)
		}
	}
	return names
}

// versionOf returns the version with which a group starts, or nil if it has never served.
func versionOf(snap *state.Snapshot, j *state.Job, group string) *state.Job {
	g := j.Group(group)
	replacesAll := g != nil && !g.RollsOut() && !j.Rollout.AwaitsBefore()
	if replacesAll || cannotReturn(snap, j, group) {
		return j
	}
	return snap.FallbackVersion(j, group)
}

// cannotReturn reports whether a group must not start as it last served. It starts with one version in all slots.
func cannotReturn(snap *state.Snapshot, j *state.Job, group string) bool {
	older := snap.FallbackVersion(j, group)
	return older != nil && len(snaprestore.Conflicts(snap, j, older, group)) > 0
}

// isSame reports whether a group runs the same tasks on the same nodes in two versions.
func isSame(snap *state.Snapshot, a, b *state.Job, group string) bool {
	return snap.Equivalent(a, b, group) && !snap.ChangesPlacement(a, b, group)
}

// setGroup replaces or adds a group.
func setGroup(spec *state.Job, g *state.TaskGroup) {
	if old := spec.Group(g.Name); old != nil {
		*old = *g
	} else {
		spec.TaskGroups = append(spec.TaskGroups, *g)
	}
}

// keepCounts gives spec the counts that applied when j was stopped. Registering keeps those of scaling blocks.
func keepCounts(spec, j *state.Job) {
	for i := range spec.TaskGroups {
		g := &spec.TaskGroups[i]
		if current := j.Group(g.Name); current != nil && g.Scaling == nil {
			g.Count = j.CountInForce(current)
		}
	}
}
