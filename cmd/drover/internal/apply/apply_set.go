package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// jobSet is a set of jobs to apply together, with the modify indexes that they had when the set was built.
type jobSet struct {
	api.ApplyRequest
	pins    [][]api.ImagePin // image pins of each job
	prune   bool
	listed  []api.JobListItem      // the stored jobs of the namespaces; see isProjectAlone
	planned *api.ApplyPlanResponse // see plan

	// Only for manifests and Compose projects.
	orphans   []string           // Compose services to stop
	logins    []api.PendingLogin // of new and changed pull secrets
	project   *state.Job
	fills     []compose.Fill // that may be due
	mayFill   bool           // the token has the capability
	checklist checklist
}

// buildSet is like readSet, but also pins the jobs' images.
func (o *applyOptions) buildSet(ctx context.Context, a *cli.App, c *api.Client, files []jobFile) (*jobSet, error) {
	s, err := o.readSet(ctx, c, files)
	if err != nil {
		return nil, err
	}

	req := &api.JobPinRequest{}
	if req.Variables, s.logins, err = pullSecrets(ctx, c, &s.ApplyRequest); err != nil {
		return nil, err
	}
	req.Logins = s.logins
	for _, f := range files {
		req.Jobs = append(req.Jobs, f.job)
	}
	if s.Pin == api.PinKeep {
		req.Stack = o.stack
	}
	if o.projectJob != nil && !o.pull {
		req.Project = o.projectJob.ID
	}
	if s.pins, err = o.pin.Pin(ctx, a, c, req); err != nil {
		return nil, err
	}

	for i, j := range s.Jobs {
		if j.Project != nil { // the response has those that hold
			j.Project.Pins, s.pins[i] = s.pins[i], nil
		}
		s.pins[i] = append(s.pins[i], o.pin.Unresolved(j.Job)...)
	}
	o.completeReleases(ctx, files)
	return s, nil
}

// readSet builds the apply request for jobs. It fetches their current modify indexes and, with --prune, determines
// which other jobs to stop.
func (o *applyOptions) readSet(ctx context.Context, c *api.Client, files []jobFile) (*jobSet, error) {
	s := &jobSet{prune: o.prune, orphans: o.orphans, ApplyRequest: o.newRequest()}
	s.Stack, s.Pin = o.stack, o.pin.Mode()
	namespaces := map[string]bool{}
	var jobs []*state.Job
	for _, f := range files {
		jobs = append(jobs, f.job)
		namespaces[f.job.Namespace] = true
	}
	if o.stack != "" {
		if len(namespaces) > 1 {
			return nil, fmt.Errorf("all jobs of a stack must be in one namespace, but the files use several: %s",
				strings.Join(cli.SortedKeys(namespaces), ", "))
		}
		s.Namespace = jobs[0].Namespace
		if o.git != nil { // its files cannot choose another
			s.Namespace = o.git.namespace
		}
	}
	if o.isProjectAlone(jobs) {
		s.StackModifyIndex = o.stackIndex
	} else if err := s.readStored(ctx, c, cli.SortedKeys(namespaces), jobs); err != nil {
		return nil, err
	}

	stored := map[state.JobKey]api.JobListItem{}
	for _, j := range s.listed {
		stored[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = j
	}
	for i, j := range jobs {
		modifyIndex := stored[state.JobKey{Namespace: j.Namespace, ID: j.ID}].JobModifyIndex
		s.Jobs = append(s.Jobs, api.ApplyJob{
			Job: j, JobModifyIndex: modifyIndex, Submission: files[i].submission, Release: files[i].release,
		})

		// The conversion depends on the version that it has read.
		applied := &s.Jobs[i]
		if j == o.projectJob {
			s.project, s.fills, s.mayFill = j, o.fills(), !o.projectInput.KeepCopies
			applied.Project = o.projectValues()
			applied.JobModifyIndex = 0
			if o.storedProject != nil {
				applied.JobModifyIndex = o.storedProject.JobModifyIndex
			}
		}
	}
	s.Manifests = o.manifestsOf(s)
	return s, o.checkSkipped(ctx, c, s)
}

// isProjectAlone reports whether a set has only a project in its usual stack, so that its inputs have told all that the
// set needs to know of the cluster.
func (o *applyOptions) isProjectAlone(jobs []*state.Job) bool {
	j := o.storedProject
	needsList := o.prune || o.git != nil || j == nil || j.Stop
	return !needsList && len(jobs) == 1 && jobs[0] == o.projectJob && o.stack == cmp.Or(j.Stack, j.ID)
}

// readStored reads the index of the set's stack and the jobs of its namespaces, and finds those to prune.
func (s *jobSet) readStored(ctx context.Context, c *api.Client, namespaces []string, jobs []*state.Job) error {
	if s.Stack != "" {
		switch stack, _, err := c.Stack(ctx, s.Stack, api.QueryOptions{Namespace: s.Namespace}); {
		case err == nil:
			s.StackModifyIndex = stack.ModifyIndex
		case !cli.IsNotFound(err):
			return err
		}
	}

	for _, ns := range namespaces {
		list, _, err := api.All(ctx, c.Jobs, api.QueryOptions{Namespace: ns})
		if err != nil {
			return err
		}
		s.listed = append(s.listed, list...)
	}
	if s.prune {
		s.addPruned(s.listed, jobs)
	}
	return nil
}

// plan returns the cluster's plan for the set, or its refusal. It asks only once.
func (s *jobSet) plan(ctx context.Context, c *api.Client) (_ *api.ApplyPlanResponse, err error) {
	if s.planned == nil {
		s.planned, err = c.PlanApply(ctx, &s.ApplyRequest)
	}
	return s.planned, err
}

// addPruned adds the jobs in list that have no file to s.Stops. Child jobs are skipped because they belong to their
// parent job.
func (s *jobSet) addPruned(list []api.JobListItem, jobs []*state.Job) {
	skip := map[state.JobKey]bool{}
	for _, j := range jobs {
		skip[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = true
	}
	for _, j := range list {
		if !j.Stop && j.Stack == s.Stack && j.ParentID == "" && j.ScheduleOf == "" &&
			!skip[state.JobKey{Namespace: j.Namespace, ID: j.ID}] {
			s.Stops = append(s.Stops, state.JobAt{Namespace: j.Namespace, ID: j.ID, JobModifyIndex: j.JobModifyIndex})
		}
	}
}

// printPlan prints the changes that applying the set would make, and returns the plan.
func (s *jobSet) printPlan(ctx context.Context, a *cli.App, c *api.Client, files *job.FileOptions) (
	*api.ApplyPlanResponse, error,
) {
	plan, err := s.plan(ctx, c)
	if err != nil {
		return nil, err
	}
	printVariables(a, plan.Plan, "would be")
	s.printFills(a.Out, plan.Plan)
	printSecrets(a.Out, plan.Plan, "would be")

	var added, changed, unchanged, unplaced, nowhere int
	for i := range plan.Jobs {
		view, id := &plan.Jobs[i], s.Jobs[i].Job.ID
		unchecked := job.UncheckedImages(slices.Concat(s.pins[i], view.Pins))
		switch {
		case view.JobModifyIndex == 0:
			added++
			fmt.Fprintf(a.Out, "Job %q would be created.\n", id)
		case len(view.Diff) > 0:
			changed++
			fmt.Fprintf(a.Out, "Job %q would be updated.\n", id)
			files.WritePlanned(a.Out, "  ", view)
		case s.starts(s.Jobs[i].Job):
			changed++
			fmt.Fprintf(a.Out, "Job %q would be started.\n", id)
		case hasSecret(plan.Plan, api.PlanCreate, api.PlanUpdate) && replacesAny(view.Groups):
			changed++
			fmt.Fprintf(a.Out, "Job %q would get the changed Secrets.\n", id)
		case unchecked != "":
			unchanged++
			fmt.Fprintf(a.Out, "Job %q is unchanged, but %s.\n", id, unchecked)
		default:
			unchanged++
			fmt.Fprintf(a.Out, "Job %q is unchanged.\n", id)
		}
		for _, g := range view.Groups {
			text := job.FormatGroupPlan(g)
			if view.JobModifyIndex == 0 && runsNowhere(s.Jobs[i].Job, g) {
				text = "no suitable node"
				nowhere++
			}
			fmt.Fprintf(a.Out, "  group %q: %s\n", g.TaskGroup, text)
			unplaced += g.Unplaced
		}
		nowhere += len(unplacedLater(s.Jobs[i].Job, &view.PlanView).Groups)
		if e := view.Explanation; e != nil {
			for _, g := range e.Groups {
				alloc.WriteReasons(a.Out, g.Reasons)
			}
		}
	}
	s.printImages(a.Out, plan.Plan)
	s.printPruned(a.Out)
	if s.stopped() != "" {
		fmt.Fprintf(a.Out, "%s would be stopped.\n", s.stopped())
	}
	placement := "All allocations can be placed"
	if unplaced > 0 {
		placement = cli.Plural(unplaced, "allocation") + " cannot be placed now"
	} else if nowhere > 0 {
		placement = "No node is suitable for " + cli.Plural(nowhere, "group")
	}
	_, err = fmt.Fprintf(a.Out, "Plan: %d new, %d changed, %d unchanged, %d to stop. %s.\n", added, changed,
		unchanged, len(s.Stops), placement)
	return plan, err
}

// starts reports whether the set replaces a stopped job by one that runs.
func (s *jobSet) starts(j *state.Job) bool {
	return !j.Stop && slices.ContainsFunc(s.listed, func(stored api.JobListItem) bool {
		return stored.Stop && stored.Namespace == j.Namespace && stored.ID == j.ID
	})
}

// runsNowhere reports whether the plan of a new job has no node for a group that is meant to run on every node.
func runsNowhere(j *state.Job, g state.GroupPlan) bool {
	group := j.Group(g.TaskGroup)
	return state.OnEveryNode(j.Type) && !j.Stop && group != nil && group.Count > 0 && g.Place+g.Held+g.Unplaced == 0
}

// stopped counts what the set prunes, as in "2 jobs". It returns "" for nothing.
func (s *jobSet) stopped() string {
	var parts []string
	if len(s.Stops) > 0 {
		parts = append(parts, cli.Plural(len(s.Stops), "job"))
	}
	if len(s.orphans) > 0 {
		parts = append(parts, cli.Plural(len(s.orphans), "service"))
	}
	return strings.Join(parts, " and ")
}

// printPruned lists the jobs and services that have no file.
func (s *jobSet) printPruned(w io.Writer) {
	for _, name := range s.orphans {
		fmt.Fprintf(w, "Service %q is no longer in the project.\n", name)
	}
	if s.prune && len(s.Stops) == 0 {
		fmt.Fprintln(w, "No jobs to prune.")
	}
	for _, j := range s.Stops {
		fmt.Fprintf(w, "Job %q in namespace %q has no file.\n", j.ID, j.Namespace)
	}
}

// commit applies the set and, with --wait, monitors its jobs.
func (o *applyOptions) commit(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	if err := o.fillVolumes(ctx, a, c, s); err != nil {
		return err
	}

	started := time.Now()
	resp, err := s.send(ctx, a, c)
	if err != nil {
		return err
	}

	printSecrets(a.Out, resp.Plan, "was")
	s.printImages(a.Out, resp.Plan)
	if !o.wait { // the wait ends with the job's warnings, which include this one
		warnOfOpenProjects(a, resp.Plan)
	}
	for i := range resp.Jobs {
		j := &resp.Jobs[i]
		j.Pins = append(s.pins[i], j.Pins...)
		o.pruneBuilds(ctx, a, c, j)
		for _, w := range o.file.UnreportedWarnings(j.Warnings) {
			a.Warnf("%s", w)
		}
	}
	if o.wait {
		s.checklist.write(a.Out) // before the wait, which it may explain
		err = s.monitorHooksFirst(ctx, a, c, o.monitorOptions(resp.Stopped), resp.Jobs, started)
	} else {
		for i := range resp.Jobs {
			job.WriteRegistration(a.Out, &resp.Jobs[i])
		}
	}
	if o.yes || s.stopped() == "" { // otherwise the plan already listed them
		s.printPruned(a.Out)
	}
	replaced := o.wait && err == nil
	if replaced {
		err = awaitPods(ctx, a, c, resp, o.timeout)
	}
	err = errors.Join(printStopped(a.Out, resp.Stopped), err)
	if !replaced {
		printAwaitingReplacement(ctx, a.Out, c, resp.Stopped)
	}

	if o.converts() && !o.wait {
		s.printOtherNamespaces(a)
		s.checklist.write(a.Out)
	}
	return err
}

// monitorOptions returns the options of --wait. As with `deploy`, the default timeout does not cut a release off.
func (o *applyOptions) monitorOptions(pruned []state.JobKey) *job.MonitorOptions {
	options := &job.MonitorOptions{Timeout: o.timeout, Pruned: pruned}
	if o.project != nil && o.project.Extended {
		options.Flags = o.flags
	}
	return options
}

func printStopped(w io.Writer, jobs []state.JobKey) (err error) {
	for _, j := range jobs {
		_, err = fmt.Fprintf(w, "Stopping job %q.\n", j.ID)
	}
	return err
}

// printAwaitingReplacement lists the pruned jobs that keep running. It omits those that it cannot read.
func printAwaitingReplacement(ctx context.Context, w io.Writer, c *api.Client, pruned []state.JobKey) {
	for _, k := range pruned {
		j, _, err := c.Job(ctx, k.ID, api.QueryOptions{Namespace: k.Namespace})
		if err == nil && j.PruneWaits() {
			fmt.Fprintf(w, "Job %q keeps running until the hooks have completed.\n", k.ID)
		} else if err == nil && len(j.ReplacedBy) > 0 {
			fmt.Fprintf(w, "Job %q keeps running until %s can start.\n", k.ID, strings.Join(j.ReplacedBy, ", "))
		}
	}
}
