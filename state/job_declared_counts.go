package state

import (
	"maps"
	"slices"
)

// Scaling a group without a scaling block creates a version with another count. Job.DeclaredCounts remembers the count
// in the job's file, so that a release changes the count only if the file does. From level 8 on.

// DeclaredCount returns the count that the job's file gives one of its groups without a scaling block.
func (j *Job) DeclaredCount(g *TaskGroup) int {
	if count, isScaled := j.DeclaredCounts[g.Name]; isScaled {
		return count
	}
	return g.Count
}

// WithDeclaredCounts returns the job as it would be if no user had scaled its groups without a scaling block.
func (j *Job) WithDeclaredCounts() *Job {
	out := *j
	out.TaskGroups, out.DeclaredCounts = slices.Clone(j.TaskGroups), nil
	for i := range out.TaskGroups {
		out.TaskGroups[i].Count = j.DeclaredCount(&j.TaskGroups[i])
	}
	return &out
}

// keepScaledCounts gives the groups of a release the counts that a user has set in the stored job, unless their files
// declare different counts.
func (j *Job) keepScaledCounts(stored *Job) {
	if len(j.DeclaredCounts)+len(stored.DeclaredCounts) == 0 {
		return
	}

	declared := map[string]int{}
	maps.Copy(declared, j.DeclaredCounts)
	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		before := stored.Group(g.Name)
		if before == nil || before.Scaling != nil || g.Scaling != nil {
			continue
		}

		// Outside of stacks, a revert to a version that was scaled restores that count, as in Nomad.
		_, wasScaled := j.DeclaredCounts[g.Name]
		_, isScaled := stored.DeclaredCounts[g.Name]
		if !isScaled && (!wasScaled || stored.Stack == "") {
			continue
		}

		g.Count = j.DeclaredCount(g)
		declared[g.Name] = g.Count
		if g.Count == stored.DeclaredCount(before) && j.omitsCount() == stored.omitsCount() {
			g.Count = before.Count
		}
	}
	j.DeclaredCounts = declared
}

// omitsCount reports whether the job comes from a manifest that sets no replicas.
func (j *Job) omitsCount() bool { return j.Origin != nil && j.Origin.KeepCount }

// declaredCountsFor returns the DeclaredCounts with which spec follows old, which may be nil.
func declaredCountsFor(old, spec *Job, scales bool) (counts map[string]int) {
	if old == nil || old.Purge {
		return nil
	}

	for _, g := range spec.TaskGroups {
		declared, isKnown := spec.DeclaredCounts[g.Name]

		// Other edits than a release, such as that of a variable, do not say what the file declares.
		before := old.Group(g.Name)
		if !isKnown && before != nil && before.Scaling == nil && (scales || g.Count == before.Count) {
			declared, isKnown = old.DeclaredCount(before), true
		}

		if isKnown && declared != g.Count && g.Scaling == nil {
			if counts == nil {
				counts = map[string]int{}
			}
			counts[g.Name] = declared
		}
	}
	return counts
}

// updateDeclaredCounts stores the DeclaredCounts of a registered job. They change without a new version if the file
// adopts the count that a user has set.
func (t *tx) updateDeclaredCounts(spec *Job) {
	if spec.DeclaredCounts == nil {
		return
	}

	j := *t.next.Job(spec.Namespace, spec.ID)
	if counts := declaredCountsFor(&j, spec, false); !maps.Equal(counts, j.DeclaredCounts) {
		j.DeclaredCounts = counts
		t.putJob(&j)
	}
}

// hasDeclaredCounts reports whether the job, which may be nil, needs feature.KeptOperations.
func (j *Job) hasDeclaredCounts() bool { return j != nil && len(j.DeclaredCounts) > 0 }
