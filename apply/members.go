package apply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Members is the jobs that an apply assigns to a stack.
type Members struct {
	Namespace, Stack string
	Jobs             []*state.Job
	Projects         []*state.Job // those of Jobs that are Compose projects
	Stops            []state.JobAt
	Git              *api.GitApply // nil unless a Git source applies
}

// Check refuses to take a job from another stack, and to start a project with empty volumes while it runs under another
// name. For a run from Git, it warns of the stack's jobs that keep running without a file.
func (m Members) Check(snap *state.Snapshot) (warnings []string, err error) {
	if m.Stack == "" {
		return nil, nil
	}

	for _, j := range m.Jobs {
		if m.Git != nil && j.Namespace != m.Namespace {
			return nil, refusal(cause.OtherProject, "change the namespace in the files, or follow with --namespace",
				"the files use namespace %q, but the stack is in namespace %q", j.Namespace, m.Namespace)
		}
		if old := snap.Job(j.Namespace, j.ID); old != nil && !old.Stop && old.Stack != "" && old.Stack != m.Stack {
			return nil, m.ofOtherStack(old)
		}
	}
	for _, j := range m.Projects {
		if err := m.checkCopy(snap, j); err != nil {
			return nil, err
		}
	}

	for j := range snap.JobsOfStack(m.Namespace, m.Stack) {
		isPruned := slices.ContainsFunc(m.Stops, func(at state.JobAt) bool { return at.ID == j.ID })
		if m.Git != nil && m.lacks(j) && !isPruned {
			warnings = append(warnings,
				fmt.Sprintf("job %q has no file, but is not stopped; stop it, or follow with `-- --prune`", j.ID))
		}
	}
	return warnings, nil
}

// lacks reports whether a stored job runs, needs a separate file, and has none.
func (m Members) lacks(stored *state.Job) bool {
	hasFile := slices.ContainsFunc(m.Jobs, func(j *state.Job) bool { return j.ID == stored.ID })
	return !hasFile && !stored.Stop && stored.ParentID == "" && stored.ScheduleOf == ""
}

func (m Members) ofOtherStack(j *state.Job) error {
	hint := "rename it, or stop it first"
	if m.Git != nil {
		hint = fmt.Sprintf("to take it over, unfollow stack %q, and follow the repository as stack %q", m.Stack,
			j.Stack)
	}
	return refusal(cause.OtherProject, hint, "job %q belongs to stack %q", j.ID, j.Stack)
}

// checkCopy refuses a new project if the stack has one, or if one has the name that a clone would give it.
func (m Members) checkCopy(snap *state.Snapshot, next *state.Job) error {
	if stored := snap.Job(next.Namespace, next.ID); stored != nil && !stored.Stop {
		return nil
	}

	for j := range snap.JobsByPrefix(m.Namespace, "") {
		isMember, isNamesake := j.Stack == m.Stack, m.Git != nil && strings.EqualFold(j.ID, m.Git.Directory)
		isRelated := isMember || isNamesake
		if !isRelated || !m.lacks(j) || snap.Release(j).Origin != state.FromCompose {
			continue
		}

		if isMember {
			hint := fmt.Sprintf("to keep them, set `name: %s` in the Compose file; to run both, use another stack; to "+
				"start over, first run %s", j.ID, wording.InlineCommand("job stop", j.Namespace, j.ID))
			return refusal(cause.OtherProject, hint,
				"project %q would start without the volumes of the stack's project %q", next.ID, j.ID)
		}

		hint := fmt.Sprintf("to take it over, unfollow stack %[1]q, and follow the repository as stack %[3]q with "+
			"`-- --project-name %[2]s`; to run both, follow with `-- --project-name %[1]s`", next.ID, j.ID,
			cmp.Or(j.Stack, j.ID))
		return refusal(cause.OtherProject, hint, "project %q would be a second copy of project %q, with empty volumes",
			next.ID, j.ID)
	}
	return nil
}

// CheckNew refuses a generated job that is meant to be new if it exists, or a variable that it is to create. Such a job
// is complete, so it would drop the volumes and settings of the stored one.
func CheckNew(snap *state.Snapshot, a state.AppliedJob, variables []api.ApplyVariable) error {
	isGenerated := a.Release != nil && (a.Release.Origin == state.FromDeploy || a.Release.Origin == state.FromConverted)
	if !isGenerated || a.JobModifyIndex > 0 {
		return nil
	}

	if snap.Job(a.Job.Namespace, a.Job.ID) != nil {
		return refusal(cause.OtherProject, "choose another name, or change that job", "job %q already exists", a.Job.ID)
	}
	for _, v := range variables {
		if v.ModifyIndex == 0 && snap.Variable(v.Namespace, v.Path) != nil {
			return refusal(cause.OtherProject, "choose another name, or delete the variable", "%s already exists",
				DescribeVariable(v.Namespace, v.Path))
		}
	}
	return nil
}
