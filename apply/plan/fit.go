package plan

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Project is the next version of a Compose project, with what the cluster runs of it.
type Project struct {
	job, old  *state.Job // old is nil for a new project
	stopsJobs bool       // the same apply prunes jobs
	running   []*state.Alloc
	settled   map[string]bool // the groups that run on a node which they would keep without the apply
	volumes   volumeMap
}

// NewProject reads what snap has of a job. stopsJobs is set if the same apply prunes other jobs.
func NewProject(snap *state.Snapshot, j *state.Job, stopsJobs bool) Project {
	p := Project{job: j, stopsJobs: stopsJobs, settled: map[string]bool{}, volumes: localVolumes(snap, j)}
	if p.old = snap.Job(j.Namespace, j.ID); p.old == nil || p.old.Stop {
		return p
	}

	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if snap.ClientStatus(a) != state.ClientRunning {
			continue
		}
		p.running = append(p.running, a)
		if n := snap.Node(a.NodeID); n != nil && n.Drain == nil {
			p.settled[a.TaskGroup] = true
		}
	}
	return p
}

// Check refuses an edit after which a running service would fit on no node, or would lose something by a move. view is
// the scheduler's plan. It returns warnings about the losses that it does not refuse.
func (p Project) Check(view *state.PlanView, allow api.Allow) (warnings []string, err error) {
	if err := p.checkPlaced(view); err != nil {
		return nil, err
	}
	if warnings, err = p.checkMoves(view, allow); err != nil {
		return nil, err
	}
	return append(warnings, p.startFirstWarnings(view)...), nil
}

func refusal(code cause.Code, hint, format string, args ...any) error {
	e := api.NewError(api.CodeConflict, hint, "nothing was applied because "+format, args...)
	e.Cause = code
	return e
}

// unplaced returns the groups whose new version will have a node for no allocation.
func (p Project) unplaced(view *state.PlanView) []state.GroupExplanation {
	if view.Outcome != nil {
		return view.Outcome.Unplaced
	}

	// An unchanged job has no outcome.
	return p.unplacedAtFirst(view)
}

// unplacedAtFirst is like unplaced for the first step of a deployment. It returns nil if that cannot tell, because what
// another service releases is not free yet.
func (p Project) unplacedAtFirst(view *state.PlanView) []state.GroupExplanation {
	releases := slices.ContainsFunc(view.Groups, func(g state.GroupPlan) bool { return g.Stop+g.Replace > 0 })
	if view.Explanation == nil || releases || p.stopsJobs {
		return nil
	}

	return slices.DeleteFunc(slices.Clone(view.Explanation.Groups), func(e state.GroupExplanation) bool {
		fitsNowhere := func(g state.GroupPlan) bool {
			return g.TaskGroup == e.TaskGroup && g.Place+g.Ignore+g.InPlace+g.Held == 0
		}
		return e.Unplaced == 0 || !slices.ContainsFunc(view.Groups, fitsNowhere)
	})
}

// checkPlaced refuses an edit of a running service that is unplaced, or that depends on an edited one which is. A
// service that waits for another reason, such as a drain, must not block the edits of others.
func (p Project) checkPlaced(view *state.PlanView) error {
	for _, g := range p.unplaced(view) {
		if !isEdited(view.Diff, g.TaskGroup) {
			continue
		}
		if p.settled[g.TaskGroup] {
			return p.doesNotFit(g, "the running service "+g.TaskGroup)
		}

		isNeeded := func(on state.Dependency) bool { return on.Group == g.TaskGroup }
		for _, other := range p.job.TaskGroups {
			needsIt := slices.ContainsFunc(p.job.OrderedDependencies(other.Name), isNeeded)
			if needsIt && p.settled[other.Name] && isEdited(view.Diff, other.Name) {
				return p.doesNotFit(g, fmt.Sprintf("%s, which the running service %s needs,", g.TaskGroup, other.Name))
			}
		}
	}
	return nil
}

// doesNotFit returns the refusal for a service that no node would take.
func (p Project) doesNotFit(g state.GroupExplanation, subject string) error {
	hint := "change its resources, ports or constraints, or make room on a node"
	for _, set := range p.volumes.connectedGroups(p.job) {
		has := slices.ContainsFunc(set, func(other state.TaskGroup) bool { return other.Name == g.TaskGroup })
		if names := p.volumes.existing(set...); has && len(names) > 0 {
			hint = "if another node suits it, move the data there, and apply again:" + p.moveCommands(names, "NODE")
		}
	}
	return refusal(cause.DoesNotFit, hint, "%s would fit on no node%s", subject, reasonLines(g))
}

func reasonLines(g state.GroupExplanation) (text string) {
	for _, r := range g.Reasons {
		text += "\n  " + r.Detail
	}
	return text
}

// Waiting returns a warning for each service that will wait for a node.
func (p Project) Waiting(view *state.PlanView) (warnings []string) {
	unplaced := slices.Clone(p.unplaced(view))
	for _, g := range p.unplacedAtFirst(view) {
		if view.Outcome != nil && p.job.AwaitsCompletion(g.TaskGroup) { // the outcome omits it
			unplaced = append(unplaced, g)
		}
	}

	for _, g := range unplaced {
		warnings = append(warnings, fmt.Sprintf("service %q fits on no node, so it waits; see %s.%s", g.TaskGroup,
			wording.InlineCommand("job why", p.job.Namespace, p.job.ID), reasonLines(g)))
	}
	return warnings
}
