package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// checkFit refuses an edit of a Compose project after which a running service would fit on no node. It warns of other
// services that fit nowhere, and of moves.
func (o *applyOptions) checkFit(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	j := o.projectJob
	i := slices.IndexFunc(s.Jobs, func(applied api.ApplyJob) bool { return applied.Job == j })
	if i < 0 {
		return nil
	}

	volumes, err := localVolumes(ctx, c, j)
	if err != nil {
		return err
	}
	if o.storedProject != nil {
		if err := volumes.checkSplit(o.storedProject, j); err != nil {
			return err
		}
	}

	var allocs []api.AllocListItem
	if o.storedProject != nil && !o.storedProject.Stop {
		if allocs, _, err = api.All(ctx, cli.JobAllocs(c, j.ID), api.QueryOptions{Namespace: j.Namespace}); err != nil {
			return err
		}
	}
	var plan *api.JobPlanResponse
	if o.copyNodes, plan, err = planCopies(j, allocs, s.planner(ctx, c, i)); err != nil {
		return err
	}

	// The plan cannot place a service on a volume that this apply has yet to fill.
	unfilled := func(f compose.Fill) bool { return volumes[f.Volume] != nil && volumes[f.Volume].Unfilled }
	if slices.ContainsFunc(o.fills(), unfilled) {
		return nil
	}

	view, stopsJobs, settled := &plan.PlanView, len(s.Stops) > 0, staying(ctx, c, allocs)
	if err := volumes.checkPlaced(j, view.Diff, unplacedGroups(view, stopsJobs), settled); err != nil {
		return err
	}
	if err := o.checkMoves(view, settled); err != nil {
		return err
	}

	if !o.wait && !o.dryRun { // both report them anyway
		warnOfUnplaced(a, j, view, stopsJobs)
	}
	warnOfMoves(a, j, view)
	warnOfStartFirst(a, j, plan, allocs)
	return nil
}

// planner returns a function that plans the set with another job at an index.
func (s *jobSet) planner(ctx context.Context, c *api.Client, i int) planFunc {
	return func(j *state.Job) (*api.JobPlanResponse, error) {
		req := s.ApplyRequest
		req.Jobs = slices.Clone(req.Jobs)
		req.Jobs[i].Job = j

		plan, err := c.PlanApply(ctx, &req)
		if err != nil {
			return nil, err
		}
		return &plan.Jobs[i], nil
	}
}

func isEdited(diff []state.DiffLine, group string) bool {
	return slices.ContainsFunc(diff, func(d state.DiffLine) bool {
		return strings.HasPrefix(d.Path+".", "group."+group+".")
	})
}

func runs(allocs []api.AllocListItem, group string) bool {
	return slices.ContainsFunc(allocs, func(a api.AllocListItem) bool {
		return a.TaskGroup == group && a.ClientStatus == state.ClientRunning
	})
}

// unplacedGroups returns the groups whose new version will have a node for no allocation.
func unplacedGroups(plan *state.PlanView, stopsJobs bool) []state.GroupExplanation {
	if plan.Outcome != nil {
		return plan.Outcome.Unplaced
	}

	// An unchanged job has no outcome.
	return unplacedAtFirst(plan, stopsJobs)
}

// unplacedAtFirst is like unplacedGroups for the first step of a deployment. It returns nil if that cannot tell,
// because what another service releases is not free yet.
func unplacedAtFirst(plan *state.PlanView, stopsJobs bool) []state.GroupExplanation {
	releases := slices.ContainsFunc(plan.Groups, func(g state.GroupPlan) bool { return g.Stop+g.Replace > 0 })
	if plan.Explanation == nil || releases || stopsJobs {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(plan.Explanation.Groups), func(g state.GroupExplanation) bool {
		planned := slices.IndexFunc(plan.Groups, func(p state.GroupPlan) bool { return p.TaskGroup == g.TaskGroup })
		return g.Unplaced == 0 || planned < 0 || !fitsNowhere(plan.Groups[planned])
	})
}

// checkPlaced refuses an edit of a running service that is among the unplaced groups, or that depends on an edited one.
// A service that waits for another reason, such as a drain, must not block the edits of others.
func (m volumeMap) checkPlaced(j *state.Job, diff []state.DiffLine, unplaced []state.GroupExplanation,
	allocs []api.AllocListItem) error {
	for _, g := range unplaced {
		if !isEdited(diff, g.TaskGroup) {
			continue
		}
		if runs(allocs, g.TaskGroup) {
			return m.unplaced(j, g, "the running service "+g.TaskGroup)
		}

		for _, other := range j.TaskGroups {
			isNeeded := func(on state.Dependency) bool { return on.Group == g.TaskGroup }
			if slices.ContainsFunc(j.OrderedDependencies(other.Name), isNeeded) && runs(allocs, other.Name) &&
				isEdited(diff, other.Name) {
				return m.unplaced(j, g, fmt.Sprintf("%s, which the running service %s needs,", g.TaskGroup, other.Name))
			}
		}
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

// warnOfUnplaced names the services that will wait for a node.
func warnOfUnplaced(a *cli.App, j *state.Job, plan *state.PlanView, stopsJobs bool) {
	unplaced := slices.Clone(unplacedGroups(plan, stopsJobs))
	for _, g := range unplacedAtFirst(plan, stopsJobs) {
		if plan.Outcome != nil && j.AwaitsCompletion(g.TaskGroup) { // the outcome omits it
			unplaced = append(unplaced, g)
		}
	}

	for _, g := range unplaced {
		a.Warnf("service %q fits on no node, so it waits; see %s.", g.TaskGroup,
			wording.InlineCommand("job why", j.Namespace, j.ID))
		for _, r := range g.Reasons {
			fmt.Fprintf(a.Err, "  %s\n", r.Detail)
		}
	}
}

func fitsNowhere(g state.GroupPlan) bool { return g.Place+g.Ignore+g.InPlace+g.Held == 0 }

// volumeMap holds volumes that are on one node, by name.
type volumeMap map[string]*api.VolumeView

// localVolumes returns those of a job's volumes that exist on a node, as far as the token may read them.
func localVolumes(ctx context.Context, c *api.Client, j *state.Job) (volumeMap, error) {
	volumes := volumeMap{}
	for _, name := range sortedMounts(j.TaskGroups...) {
		v, _, err := c.Volume(ctx, name, api.QueryOptions{Namespace: j.Namespace})
		switch {
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden):
		case err != nil:
			return nil, err
		case v.Volume != nil && v.NodeID != "" && !v.Remote() && len(v.NodeNames) < 2:
			volumes[name] = v
		}
	}
	return volumes, nil
}

// sortedMounts returns the names of the volumes that groups mount. Those of replicas count only if there is one.
func sortedMounts(groups ...state.TaskGroup) []string {
	names := map[string]bool{}
	for _, g := range groups {
		for _, r := range g.Volumes {
			if g.Count == 1 || g.Schedule != nil || (g.Count > 1 && !r.PerAlloc) {
				names[r.SourceOf(0)] = true
			}
		}
	}
	return cli.SortedKeys(names)
}

// connectedGroups partitions the groups of a job into those that must share a node because of their volumes.
func connectedGroups(j *state.Job, m volumeMap) (sets [][]state.TaskGroup) {
	for _, g := range j.TaskGroups {
		own := m.existing(g)
		for _, r := range g.Volumes {
			if r.Create && !r.PerAlloc {
				own = append(own, r.Source)
			}
		}
		if len(own) == 0 {
			continue
		}

		var set []state.TaskGroup
		sets = slices.DeleteFunc(sets, func(other []state.TaskGroup) bool {
			shares := slices.ContainsFunc(sortedMounts(other...), func(name string) bool {
				return slices.Contains(own, name)
			})
			if shares {
				set = append(set, other...)
			}
			return shares
		})
		sets = append(sets, append(set, g))
	}
	return sets
}

// checkSplit refuses a job that connects volumes on different nodes, unless the stored job has connected them already.
func (m volumeMap) checkSplit(stored, next *state.Job) error {
	before := connectedGroups(stored, m)
	for _, set := range connectedGroups(next, m) {
		names := m.existing(set...)
		if len(names) == 0 {
			continue
		}

		// A copy of the project's files is easier to move than data.
		first := names[max(0, slices.IndexFunc(names, func(name string) bool { return !isCopy(name) }))]
		target := m[first].NodeName
		away := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return m[name].NodeName == target })
		wasConnected := slices.ContainsFunc(before, func(old []state.TaskGroup) bool {
			had := m.existing(old...)
			return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(had, name) })
		})
		if len(away) == 0 || wasConnected {
			continue
		}

		var groups []string
		for _, g := range set {
			groups = append(groups, g.Name)
		}
		return fmt.Errorf("nothing was applied because %s would need one node for all volumes, but %q is on %s and "+
			"%q is on %s\n  Move the data, and apply again:%s", strings.Join(groups, ", "), first, target, away[0],
			m[away[0]].NodeName, m.moveCommands(next, away, target))
	}
	return nil
}

func (m volumeMap) existing(groups ...state.TaskGroup) []string {
	return slices.DeleteFunc(sortedMounts(groups...), func(name string) bool { return m[name] == nil })
}

// unplaced returns the refusal for a service that no node would take.
func (m volumeMap) unplaced(j *state.Job, g state.GroupExplanation, subject string) error {
	text := "nothing was applied because " + subject + " would fit on no node"
	for _, r := range g.Reasons {
		text += "\n  " + r.Detail
	}

	for _, set := range connectedGroups(j, m) {
		has := slices.ContainsFunc(set, func(other state.TaskGroup) bool { return other.Name == g.TaskGroup })
		if names := m.existing(set...); has && len(names) > 0 {
			text += "\n  If another node suits it, move the data there, and apply again:" +
				m.moveCommands(j, names, "NODE")
		}
	}
	return errors.New(text)
}

// moveCommands returns the commands that move volumes, each on a new line. A directory must not be in use.
func (m volumeMap) moveCommands(j *state.Job, names []string, node string) (text string) {
	if slices.ContainsFunc(names, func(name string) bool { return m[name].Pool == nil }) {
		text = "\n    " + wording.Command("job stop", j.Namespace, j.ID)
	}
	for _, name := range names {
		text += "\n    " + wording.Command("volume move", j.Namespace, name) + " --to " + wording.ShellQuote(node)
	}
	return text
}
