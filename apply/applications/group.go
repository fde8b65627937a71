package applications

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// Application is a stack, a Git source or a job, with its jobs. Filters can read its exported fields.
type Application struct {
	appview.ApplicationSummary

	stack  *state.Stack       // nil for a job, and for a source that has not created its stack
	source *state.StackSource // nil unless it follows Git
	jobs   []*state.Job       // sorted by ID

	running []*state.Job // the versions that run, without the jobs of scheduled groups; Reader.Summarize sets it
}

// Key identifies an application in a list.
func (a *Application) Key() string { return a.Namespace + "\x00" + a.ID }

// JobRows returns the jobs that Jobs names.
func (a *Application) JobRows() []*state.Job { return a.jobs }

// Source returns the Git source of the application, or nil.
func (a *Application) Source() *state.StackSource { return a.source }

// All returns the applications of a namespace ("*" means all). Reader.Summarize sets their state and release.
func All(snap *state.Snapshot, namespace string) []*Application {
	var all []*Application
	byID := map[[2]string]*Application{}
	get := func(namespace, name string, isStack bool) *Application {
		id := idOf(snap, namespace, name, isStack)
		a := byID[[2]string{namespace, id}]
		if a != nil {
			return a
		}

		a = &Application{}
		a.ID, a.Name, a.Namespace = id, name, namespace
		a.IsStack, a.Jobs = isStack, []string{}
		if isStack {
			a.stack, a.source = snap.Stack(namespace, name), snap.StackSource(namespace, name)
		}
		byID[[2]string{namespace, id}], all = a, append(all, a)
		return a
	}

	for src := range snap.StackSources(namespace) {
		get(src.Namespace, src.Name, true)
	}
	for j := range snap.JobsByPrefix(namespace, "") {
		if status.IsRun(j) {
			continue
		}
		owner := ownerOf(snap, j)
		if owner == nil {
			continue
		}

		a := get(j.Namespace, cmp.Or(owner.Stack, owner.ID), owner.Stack != "")
		if !a.hasRemoved(owner) && !wasUnscheduled(j, owner) {
			a.jobs, a.Jobs = append(a.jobs, j), append(a.Jobs, j.ID)
		}
	}
	return all
}

// Find returns the application with an ID, or the one that the job with that ID belongs to, or nil.
func Find(snap *state.Snapshot, namespace, id string) *Application {
	if jobID, isJob := strings.CutPrefix(id, appview.JobPrefix); isJob || !hasStack(snap, namespace, id) {
		owner := ownerOf(snap, snap.Job(namespace, jobID))
		if owner == nil {
			return nil
		}
		id = idOf(snap, namespace, cmp.Or(owner.Stack, owner.ID), owner.Stack != "")
	}

	for _, a := range All(snap, namespace) {
		if a.ID == id {
			return a
		}
	}
	return nil
}

func hasStack(snap *state.Snapshot, namespace, name string) bool {
	return snap.Stack(namespace, name) != nil || snap.StackSource(namespace, name) != nil
}

// idOf returns the ID of the application that is a stack, or a job outside any stack.
func idOf(snap *state.Snapshot, namespace, name string, isStack bool) string {
	if !isStack && (hasStack(snap, namespace, name) || strings.HasPrefix(name, appview.JobPrefix)) {
		return appview.JobPrefix + name
	}
	return name
}

// ownerOf returns the job that a user has submitted, given it or a job that the cluster has derived from it. It
// returns nil if j is nil, or that job has been deleted.
func ownerOf(snap *state.Snapshot, j *state.Job) *state.Job {
	for j != nil {
		switch {
		case status.IsRun(j):
			j = snap.Job(j.Namespace, j.ParentID)
		case j.ScheduleOf != "":
			j = snap.Job(j.Namespace, j.ScheduleOf)
		default:
			return j
		}
	}
	return nil
}

// hasRemoved reports whether a stopped job is not part of the stack's last apply. Starting the application must not
// bring it back.
func (a *Application) hasRemoved(j *state.Job) bool {
	if j.InService() || a.stack == nil || len(a.stack.Versions) == 0 {
		return false
	}

	applied := a.stack.Versions[0].Jobs
	return len(applied) > 0 && !slices.ContainsFunc(applied, func(m state.StackJob) bool { return m.ID == j.ID })
}

// wasUnscheduled reports whether j is the stopped job of a schedule that its owner no longer has.
func wasUnscheduled(j, owner *state.Job) bool {
	if j == owner || !j.Stop {
		return false
	}
	g := owner.Group(j.TaskGroups[0].Name)
	return g == nil || g.Schedule == nil
}
