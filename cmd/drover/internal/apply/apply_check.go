package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// check implements --dry-run. It prints the plan for the jobs that can be applied, followed by the checklist.
func (o *applyOptions) check(ctx context.Context, a *cli.App, files *jobFiles) error {
	var list checklist
	err := o.checkCluster(ctx, a, files, &list)
	list.prerequisites = append(list.prerequisites, o.dockerSocketEntries()...)
	for _, f := range files.valid {
		if f.warnings > 0 {
			list.warned++
		}
	}
	list.invalid, list.complete = files.invalid, err == nil
	list.write(a.Out)
	if n := len(files.invalid); err == nil && n > 0 {
		return fmt.Errorf("nothing would be applied because of errors in %s", cli.Plural(n, "job file"))
	}
	if i := slices.IndexFunc(list.prerequisites, isBlocking); err == nil && i >= 0 {
		return fmt.Errorf("nothing would be applied because a %s is missing", list.prerequisites[i].Kind)
	}
	return errors.Join(err, o.checkKeptCopies())
}

func isBlocking(p state.Prerequisite) bool { return p.Blocking }

// blocks reports whether the cluster rejects a file's job until the checklist is followed.
func (l *checklist) blocks(f jobFile) bool {
	return slices.ContainsFunc(l.prerequisites, func(p state.Prerequisite) bool {
		return p.Blocking && slices.Contains(p.Jobs, state.JobKey{Namespace: f.job.Namespace, ID: f.job.ID})
	})
}

// checkCluster adds to the checklist what the cluster lacks for the valid files, and prints their plan. Files whose
// jobs the cluster would reject become invalid.
func (o *applyOptions) checkCluster(ctx context.Context, a *cli.App, files *jobFiles, list *checklist) error {
	if len(files.valid) == 0 {
		return nil
	}
	c, err := a.Client()
	if err != nil {
		return err
	}

	// A job whose file cannot be read would appear to have no file.
	o.prune = o.prune && len(files.invalid) == 0
	s, err := o.readSet(ctx, c, files.valid)
	if err != nil {
		return err
	}
	resp, err := c.CheckApply(ctx, &s.ApplyRequest)
	if err != nil {
		return err
	}

	list.prerequisites = resp.Prerequisites
	files.reject(resp.Errors)
	return o.checkPlan(ctx, a, c, files, s.Stops, list)
}

// checkPlan prints the plan for the files that the checklist does not block, and adds the groups that do not fit.
func (o *applyOptions) checkPlan(ctx context.Context, a *cli.App, c *api.Client, files *jobFiles, stops []state.JobAt,
	list *checklist) error {
	var planned []jobFile
	var positions []int // in files.valid
	for i, f := range files.valid {
		if !list.blocks(f) {
			planned, positions = append(planned, f), append(positions, i)
		}
	}
	if len(planned) == 0 {
		return nil
	}
	// A job that is not planned would appear to have no file.
	o.prune = o.prune && len(files.invalid) == 0 && len(planned) == len(files.valid)
	s, err := o.buildSet(ctx, a, c, planned)
	if err != nil {
		return err
	}
	s.Stops = stops
	plan, err := s.printPlan(ctx, a, c, &o.file)
	if err != nil {
		return err
	}
	warnOfOpenProjects(a, plan.Plan)
	for i := range plan.Jobs {
		for _, w := range o.file.UnreportedWarnings(plan.Jobs[i].Warnings) {
			fmt.Fprintf(a.Err, "Warning: %s: %s\n", planned[i].path, w)
			files.valid[positions[i]].warnings++
		}
		list.addUnplaced(plan.Jobs[i].Explanation)
		list.addUnplaced(unplacedLater(planned[i].job, &plan.Jobs[i].PlanView))
	}
	return nil
}

// unplacedLater explains the groups that will fit nowhere, although the first step of the plan does not show that.
func unplacedLater(j *state.Job, plan *state.PlanView) *state.Explanation {
	e := &state.Explanation{Namespace: j.Namespace, JobID: j.ID}
	if plan.Outcome == nil {
		return e
	}

	for _, g := range plan.Outcome.Unplaced {
		shows := func(p state.GroupPlan) bool { return p.TaskGroup == g.TaskGroup && p.Unplaced > 0 }
		if !slices.ContainsFunc(plan.Groups, shows) {
			e.Groups = append(e.Groups, g)
		}
	}
	return e
}

// reject moves the files that have an entry in problems to the invalid ones.
func (f *jobFiles) reject(problems []string) {
	var accepted []jobFile
	for i, file := range f.valid {
		if i < len(problems) && problems[i] != "" {
			f.invalid = append(f.invalid, invalidFile{path: file.path, problem: file.path + ": " + problems[i]})
		} else {
			accepted = append(accepted, file)
		}
	}
	f.valid = accepted
}

// prerequisitePlacement is the kind of the checklist's entries for groups that do not fit.
const prerequisitePlacement = "placement"

// prerequisiteKillTimeout is the kind of the entry for max_kill_timeout, which excludes no node.
const prerequisiteKillTimeout = "kill timeout"

// addUnplaced adds the groups of a job that cannot be placed, unless the checklist has the reason already.
func (l *checklist) addUnplaced(e *state.Explanation) {
	if e == nil {
		return
	}
	key := state.JobKey{Namespace: e.Namespace, ID: e.JobID}
	listed := slices.ContainsFunc(l.prerequisites, func(p state.Prerequisite) bool {
		return p.Kind != prerequisiteKillTimeout && slices.Contains(p.Jobs, key)
	})
	covered := []string{"node pool", "datacenter", "constraint", "driver", "volume", "network"}
	for _, g := range e.Groups {
		explained := slices.ContainsFunc(g.Reasons, func(r state.Reason) bool {
			return slices.Contains(covered, r.Filter)
		})
		if g.Unplaced == 0 || listed && explained {
			continue
		}
		text := fmt.Sprintf("%s of group %q cannot be placed", cli.Plural(g.Unplaced, "allocation"), g.TaskGroup)
		if m := g.NearestMiss; m != nil {
			text += fmt.Sprintf(". On node %s, the closest fit: %s", m.NodeName, strings.Join(m.Failed, "; "))
		}
		if len(g.Suggestions) > 0 {
			text += ". " + cli.UpperFirst(g.Suggestions[0].Change)
		}
		l.prerequisites = append(l.prerequisites,
			state.Prerequisite{Kind: prerequisitePlacement, Summary: text + ".", Jobs: []state.JobKey{key}})
	}
}
