package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// checkMoves refuses an edit whose side effect is that a running service loses its address, or the data in its image's
// volumes.
func (o *applyOptions) checkMoves(plan *state.PlanView, allocs []api.AllocListItem) error {
	if plan.Outcome == nil || o.mayMove {
		return nil
	}

	for _, move := range plan.Outcome.Moves {
		effects := effectsOf(o.projectJob, move)
		if effects == "" || !isEdited(plan.Diff, move.TaskGroup) || !runs(allocs, move.TaskGroup) {
			continue
		}

		stored, next := o.storedProject.Group(move.TaskGroup), o.projectJob.Group(move.TaskGroup)
		isIntended := stored == nil || alwaysStartsFirst(*next) || !slices.Equal(stored.Constraints, next.Constraints)
		if !isIntended {
			return fmt.Errorf("nothing was applied because service %q would have to move from node %s to %s, so %s\n"+
				"  To keep it on %[2]s, make that node eligible and free resources there, or bring the service's "+
				"volumes there with `drover volume move`\n"+
				"  To accept the move, add --allow-moves", move.TaskGroup, move.From, move.To, effects)
		}
	}
	return nil
}

// staying returns the allocations that would keep their node without the apply.
func staying(ctx context.Context, c *api.Client, allocs []api.AllocListItem) []api.AllocListItem {
	if len(allocs) == 0 {
		return nil
	}

	nodes, _, _ := api.All(ctx, c.Nodes, api.QueryOptions{}) // for a token that cannot list them, none is draining
	return withoutLeaving(allocs, nodes)
}

func withoutLeaving(allocs []api.AllocListItem, nodes []api.NodeListItem) []api.AllocListItem {
	return slices.DeleteFunc(slices.Clone(allocs), func(a api.AllocListItem) bool {
		return slices.ContainsFunc(nodes, func(n api.NodeListItem) bool { return n.ID == a.NodeID && n.Drain })
	})
}

// effectsOf describes what a service loses by a move. It returns "" for nothing.
func effectsOf(j *state.Job, move state.PlannedMove) string {
	var effects []string
	publishes := func(n state.Network) bool { return len(n.ReservedPorts) > 0 || n.Mode == state.NetworkHost }
	if slices.ContainsFunc(j.Group(move.TaskGroup).Networks, publishes) {
		effects = append(effects, "its ports get another address")
	}
	if move.ImageVolumes {
		effects = append(effects, "the data in its image's VOLUME is lost")
	}
	return strings.Join(effects, " and ")
}

// warnOfMoves names the services that lose their address or data because they cannot stay on their node.
func warnOfMoves(a *cli.App, j *state.Job, plan *state.PlanView) {
	if plan.Outcome == nil {
		return
	}

	for _, move := range plan.Outcome.Moves {
		if effects := effectsOf(j, move); effects != "" {
			a.Warnf("service %q has to leave node %s, so %s.", move.TaskGroup, move.From, effects)
		}
	}
}

func alwaysStartsFirst(g state.TaskGroup) bool {
	_, guaranteed := g.Surge()
	return guaranteed
}

// warnOfStartFirst names the services that cannot pass on their image's volumes, because both versions run at once.
func warnOfStartFirst(a *cli.App, j *state.Job, plan *api.JobPlanResponse, allocs []api.AllocListItem) {
	for _, g := range j.TaskGroups {
		hasData := func(a api.AllocListItem) bool {
			kept := func(t state.TaskState) bool { return t.ImageVolumes == state.ImageVolumesKept }
			return a.TaskGroup == g.Name && a.ClientStatus == state.ClientRunning &&
				slices.ContainsFunc(slices.Collect(maps.Values(a.TaskStates)), kept)
		}
		if alwaysStartsFirst(g) && restarts(plan, g.Name) && slices.ContainsFunc(allocs, hasData) {
			a.Warnf("service %q has order: start-first, so the data in its image's VOLUME is lost.",
				g.Name)
		}
	}
}

// restarts reports whether a plan changes a group, and keeps none of its allocations.
func restarts(plan *api.JobPlanResponse, group string) bool {
	changes := func(d state.DiffLine) bool { return strings.HasPrefix(d.Path, "group."+group+".") }
	replaces := func(g state.GroupPlan) bool {
		isDown := g.Place+g.Unplaced > 0 && g.Ignore+g.InPlace == 0
		return g.TaskGroup == group && (g.Replace > 0 || isDown)
	}
	return slices.ContainsFunc(plan.Diff, changes) && slices.ContainsFunc(plan.Groups, replaces)
}
