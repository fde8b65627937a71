package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// checkFit refuses an edit of a Compose project after which a service would fit on no node. It warns of moves.
func (o *applyOptions) checkFit(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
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
	if slices.ContainsFunc(o.fills(), unfilled) {
		return nil
	}

	plan, err := c.PlanApply(ctx, &s.ApplyRequest)
	if err != nil {
		return err
	}
	j, view := o.projectJob, &plan.Jobs[i].PlanView
	unplaced := unplacedGroups(view, len(s.Stops) > 0)
	if len(unplaced) == 0 || o.storedProject.Stop {
		warnOfMoves(a.Err, j, view)
		return nil
	}

	list := func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
		return c.JobAllocations(ctx, j.ID, q)
	}
	allocs, _, err := api.All(ctx, list, api.QueryOptions{Namespace: j.Namespace})
	if err != nil {
		return err
	}
	if err := volumes.checkPlaced(j, view.Diff, unplaced, allocs); err != nil {
		return err
	}

	warnOfMoves(a.Err, j, view)
	return nil
}

// unplacedGroups returns the groups whose new version will have a node for no allocation.
func unplacedGroups(plan *state.PlanView, stopsJobs bool) []state.GroupExplanation {
	if plan.Outcome != nil {
		return plan.Outcome.Unplaced
	}

	// An older server plans only the first step, in which what another service releases is not free yet.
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
	edited := func(group string) bool {
		return slices.ContainsFunc(diff, func(d state.DiffLine) bool {
			return strings.HasPrefix(d.Path+".", "group."+group+".")
		})
	}
	runs := func(group string) bool {
		return slices.ContainsFunc(allocs, func(a api.AllocListItem) bool {
			return a.TaskGroup == group && a.ClientStatus == state.ClientRunning
		})
	}

	for _, g := range unplaced {
		if !edited(g.TaskGroup) {
			continue
		}
		if runs(g.TaskGroup) {
			return m.unplaced(j, g, "the running service "+g.TaskGroup)
		}

		for _, other := range j.TaskGroups {
			isNeeded := func(on state.Dependency) bool { return on.Group == g.TaskGroup }
			if slices.ContainsFunc(j.OrderedDependencies(other.Name), isNeeded) && runs(other.Name) &&
				edited(other.Name) {
				return m.unplaced(j, g, fmt.Sprintf("%s, which the running service %s needs,", g.TaskGroup, other.Name))
			}
		}
	}
	return nil
}

// warnOfMoves names the services that lose their address or data because they cannot stay on their node.
func warnOfMoves(w io.Writer, j *state.Job, plan *state.PlanView) {
	if plan.Outcome == nil {
		return
	}

	for _, move := range plan.Outcome.Moves {
		var effects []string
		publishes := func(n state.Network) bool { return len(n.ReservedPorts) > 0 || n.Mode == state.NetworkHost }
		if slices.ContainsFunc(j.Group(move.TaskGroup).Networks, publishes) {
			effects = append(effects, "its ports get another address")
		}
		if move.ImageVolumes {
			effects = append(effects, "the data in its image's VOLUME is lost")
		}

		if len(effects) > 0 {
			fmt.Fprintf(w, "Warning: service %q has to leave node %s, so %s.\n", move.TaskGroup, move.From,
				strings.Join(effects, " and "))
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
		text = "\n    " + suggest.Command("job stop", j.Namespace, j.ID)
	}
	for _, name := range names {
		text += "\n    " + suggest.Command("volume move", j.Namespace, name) + " --to " + suggest.Quote(node)
	}
	return text
}
