package prereq

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

const maxRefusals = 50 // the number of refused reads that are reported for a job

// checkAccess reports the required variables that a job's tasks may not read, and returns the others. Whether the
// former exist is not for the submitter to know.
func (c *checker) checkAccess(job *state.Job) []jobspecs.RequiredVariable {
	warnings, refused := refusedReads(c.snap, job)
	for _, text := range warnings {
		c.add(job, state.Prerequisite{Kind: state.PrerequisitePolicy, Summary: wording.Sentence(text)})
	}
	return slices.DeleteFunc(jobspecs.RequiredVariables(job), func(v jobspecs.RequiredVariable) bool {
		return refused[[2]string{v.Namespace, v.Path}]
	})
}

// AccessWarnings returns a warning for each variable that a task needs and cannot read.
func AccessWarnings(snap *state.Snapshot, job *state.Job) []string {
	warnings, _ := refusedReads(snap, job)
	return warnings
}

// refusedReads describes the reads that would fail, and returns the namespaces and paths that policies do not allow.
func refusedReads(snap *state.Snapshot, job *state.Job) (warnings []string, refused map[[2]string]bool) {
	refused = map[[2]string]bool{}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			if len(t.Templates) == 0 {
				continue
			}

			access := snap.TemplateAccess(job, g, t)
			for _, v := range jobspecs.TaskVariables(job, g, t) {
				key := [2]string{v.Namespace, v.Path}
				if !access.Forbids(v.Namespace, v.Path) {
					continue
				}
				if !refused[key] && len(warnings) < maxRefusals {
					warnings = append(warnings, describeRefusal(job, t, v))
				}
				refused[key] = true
			}
		}
	}

	return warnings, refused
}

func describeRefusal(job *state.Job, t *state.Task, v jobspecs.RequiredVariable) string {
	if v.Namespace == job.Namespace {
		return fmt.Sprintf("task %q cannot start: a policy that is attached to the job denies variable %q; ask an "+
			"administrator to change it", t.Name, v.Path)
	}
	return fmt.Sprintf("task %q cannot start: no policy lets it read variable %q in namespace %q; attach one with %s",
		t.Name, v.Path, v.Namespace,
		wording.InlineCommand("acl policy apply --job "+wording.ShellQuote(job.IdentityID()),
			job.Namespace, "NAME", "FILE"))
}
