package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// checkFit refuses an edit of a Compose project after which a service would fit on no node.
func (o *applyOptions) checkFit(ctx context.Context, c *api.Client, s *jobSet) error {
	i := slices.IndexFunc(s.Jobs, func(j api.ApplyJob) bool { return j.Job == o.projectJob })
	if i < 0 || o.storedProject == nil {
		return nil
	}

	volumes, err := localVolumes(ctx, c, o.projectJob)
	if err != nil {
		return err
	}
	if err := volumes.checkSplit(o.storedProject, o.projectJob); err != nil {
		return err
	}

	// The plan cannot place a service on a volume that this apply has yet to fill.
	unfilled := func(f compose.Fill) bool { return volumes[f.Volume] != nil && volumes[f.Volume].Unfilled }
	if o.storedProject.Stop || slices.ContainsFunc(o.fills(), unfilled) {
		return nil
	}

	plan, err := c.PlanApply(ctx, &s.ApplyRequest)
	if err != nil {
		return err
	}
	j, view := o.projectJob, &plan.Jobs[i].PlanView
	if view.Explanation == nil || len(s.Stops) > 0 {
		return nil
	}

	list := func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
		return c.JobAllocations(ctx, j.ID, q)
	}
	allocs, _, err := api.All(ctx, list, api.QueryOptions{Namespace: j.Namespace})
	if err != nil {
		return err
	}
	return volumes.checkPlaced(j, view, allocs)
}

// checkPlaced refuses a plan in which no allocation of a running service has a node.
func (m volumeMap) checkPlaced(j *state.Job, plan *state.PlanView, allocs []api.AllocListItem) error {
	// What another service releases is not free in the plan, so the service may fit later.
	if slices.ContainsFunc(plan.Groups, func(g state.GroupPlan) bool { return g.Stop+g.Replace > 0 }) {
		return nil
	}

	for _, g := range plan.Explanation.Groups {
		runs := func(a api.AllocListItem) bool {
			return a.TaskGroup == g.TaskGroup && a.ClientStatus == state.ClientRunning
		}
		planned := slices.IndexFunc(plan.Groups, func(p state.GroupPlan) bool { return p.TaskGroup == g.TaskGroup })
		if g.Unplaced == 0 || planned < 0 || !fitsNowhere(plan.Groups[planned]) || !slices.ContainsFunc(allocs, runs) {
			continue
		}
		// A service that waits for another reason, such as a drain, must not block the edits of others.
		edited := func(d state.DiffLine) bool { return strings.HasPrefix(d.Path, "group."+g.TaskGroup+".") }
		if slices.ContainsFunc(plan.Diff, edited) {
			return m.unplaced(j, g)
		}
	}
	return nil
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
			if g.Count == 1 || (g.Count > 1 && !r.PerAlloc) {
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

		target := m[names[0]].NodeName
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
			"%q is on %s\n  Move the data, and apply again:%s", strings.Join(groups, ", "), names[0], target, away[0],
			m[away[0]].NodeName, m.moveCommands(next, away, target))
	}
	return nil
}

func (m volumeMap) existing(groups ...state.TaskGroup) []string {
	return slices.DeleteFunc(sortedMounts(groups...), func(name string) bool { return m[name] == nil })
}

// unplaced returns the refusal for a running service that no node would take.
func (m volumeMap) unplaced(j *state.Job, g state.GroupExplanation) error {
	text := "nothing was applied because the running service " + g.TaskGroup + " would fit on no node"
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
		text = "\n    " + suggest.Command("job stop", j.Namespace, j.ID)
	}
	for _, name := range names {
		text += "\n    " + suggest.Command("volume move", j.Namespace, name) + " --to " + suggest.Quote(node)
	}
	return text
}
