package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
)

// deliveryGrace is how long the delivery of a variable may stall, in addition to its group's delays.
const deliveryGrace = 15 * time.Second

// delivery tracks the delivery of the current variable values to one group.
type delivery struct {
	stale    []*state.Alloc // allocations with an old value
	paths    []string
	progress int64 // cluster time of the last variable change or delivery step
	starting bool  // the others are waiting for an allocation in its grace period
	failed   bool  // a template could not be rendered with the current values
	pods     bool  // the allocations get the values by being replaced
}

// checkVariables reports a changed variable that is not reaching a job's allocations. A delivery that proceeds one
// allocation at a time is not a problem.
func (o *overview) checkVariables(j *state.Job) {
	var stuck delivery
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return len(t.Templates) > 0 }) {
			continue
		}
		d := o.findStale(j, g)
		if len(d.stale) == 0 {
			continue
		}
		o.findProgress(j, g, &d)
		if o.onlyPodVariables(j, &d) {
			d.failed, d.starting, stuck.pods = false, d.starting || !o.podsStalled(j, g), true
		}
		if d.failed || !d.starting && !o.within(d.progress, deliveryStep(g)) {
			stuck.stale = append(stuck.stale, d.stale...)
			stuck.paths = append(stuck.paths, d.paths...)
			stuck.progress = order.Earlier(stuck.progress, d.progress)
			stuck.failed = stuck.failed || d.failed
		}
	}
	if len(stuck.stale) > 0 {
		p := variableProblem(j, &stuck)
		p.NodeIDs = o.nodesOf(stuck.stale)
		o.add(p)
	}
}

// onlyPodVariables reports whether all old values are those that pods keep until they are replaced.
func (o *overview) onlyPodVariables(j *state.Job, d *delivery) bool {
	return !slices.ContainsFunc(d.stale, func(a *state.Alloc) bool {
		version := o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		return slices.ContainsFunc(o.outcome(a).StaleVariables, func(path string) bool {
			return version.PodVariable(a.TaskGroup, path) == nil && j.PodVariable(a.TaskGroup, path) == nil
		})
	})
}

// podsStalled reports whether pods should be replaced and their deployment does not proceed. A failed preparation
// is a problem of its own.
func (o *overview) podsStalled(j *state.Job, g *state.TaskGroup) bool {
	if j.Rollout == nil {
		return false
	}

	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && a.IsToRun() && o.condition(a, o.status(a)) != condReady {
			return true
		}
	}
	return j.Rollout.Status == state.RolloutPaused || j.Rollout.Failed()
}

// findStale finds the allocations of a group that have an old value.
func (o *overview) findStale(j *state.Job, g *state.TaskGroup) (d delivery) {
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != g.Name || !a.IsToRun() {
			continue
		}
		paths := o.outcome(a).StaleVariables
		if len(paths) == 0 || o.status(a) == state.ClientLost || a.WaitsForVariable() {
			continue // lost and waiting allocations are reported as not ready
		}
		d.stale = append(d.stale, a)
		for _, path := range paths {
			if !slices.Contains(d.paths, path) {
				d.paths = append(d.paths, path)
			}
		}
	}
	return d
}

// findProgress records when the delivery last advanced. Reports from failing allocations do not count as progress.
func (o *overview) findProgress(j *state.Job, g *state.TaskGroup, d *delivery) {
	for _, path := range d.paths {
		path, namespace, _ := strings.Cut(path, "@")
		namespace = cmp.Or(namespace, j.Namespace)
		prefix, listed := strings.CutSuffix(path, "*")
		if listed {
			for v := range o.snap.Variables(namespace, prefix) {
				d.progress = max(d.progress, v.ModifyTime)
			}
		}
		if v := o.snap.Variable(namespace, path); v != nil {
			d.progress = max(d.progress, v.ModifyTime)
		}
	}
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != g.Name || !a.IsToRun() {
			continue
		}
		d.progress = max(d.progress, a.DesiredTime)
		switch o.condition(a, o.status(a)) {
		case condReady:
			d.progress = max(d.progress, a.ClientModifyTime)
		case condStarting:
			d.starting = true
		}
	}
	changed := o.snap.VariableChanges()
	d.failed = slices.ContainsFunc(d.stale, func(a *state.Alloc) bool { return !changed(a) })
}

// deliveryStep returns the longest time that one allocation of a group may take to apply a variable and become healthy.
func deliveryStep(g *state.TaskGroup) time.Duration {
	var wait time.Duration
	for i := range g.Tasks {
		for _, t := range g.Tasks[i].Templates {
			own := t.Splay
			if t.Wait != nil {
				own += t.Wait.Min
			}
			if t.ChangeScript != nil {
				own += t.ChangeScript.Timeout
			}
			wait = max(wait, own)
		}
	}
	return deliveryGrace + wait + max(g.Update.MinHealthyTime, g.Migrate.MinHealthyTime)
}

func variableProblem(j *state.Job, d *delivery) state.Problem {
	slices.Sort(d.paths)
	paths := slices.Compact(d.paths)
	p := state.Problem{
		Kind: state.ProblemVariable, Subject: status.JobSubject(j), Since: d.progress, Count: len(d.stale),
		AllocID: d.stale[0].ID,
		Why: "The update is stalled: it is waiting for the group's other allocations to become healthy and " +
			"for their nodes to respond.",
		Suggestions: []state.Suggested{{Text: "View the allocations", Command: jobCommand("status", j)}},
	}
	subject := "1 allocation has"
	if p.Count > 1 {
		subject = fmt.Sprintf("%d allocations have", p.Count)
	}
	p.What = fmt.Sprintf("%s an old value of %s", subject, strings.Join(paths[:min(len(paths), maxNamed)], ", "))
	if d.pods {
		p.Why = "Pods keep their values until they are replaced, and the deployment of the new values is stalled."
	}
	if d.failed {
		p.Why = "A template cannot be rendered with the current variables, so its file is out of date."
		if i := slices.IndexFunc(d.stale, func(a *state.Alloc) bool { return a.RestartError() != "" }); i >= 0 {
			p.Why = fmt.Sprintf("The tasks keep running, because they could not start again: %s.",
				d.stale[i].RestartError())
		}
	} else {
		p.Cause = problemID(state.ProblemFailing, p.Subject)
	}
	return p
}
