package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes/imagevolume"
	"github.com/drover-io/drover/volumes/locality"
)

// checkMoves refuses an edit whose side effect is that a running service loses its address, or the data in its image's
// volumes. It warns of the other moves with such an effect.
func (p Project) checkMoves(view *state.PlanView, allow api.Allow) (warnings []string, err error) {
	if view.Outcome == nil {
		return nil, nil
	}

	for _, move := range view.Outcome.Moves {
		effects := effectsOf(p.job, move)
		if effects == "" {
			continue
		}

		isByEdit := isEdited(view.Diff, move.TaskGroup) && p.settled[move.TaskGroup]
		if isByEdit && !p.asksToMove(move.TaskGroup) && !allow.Moves {
			hint := "to keep it on " + move.From + ", make that node eligible and free resources there, or bring the " +
				"service's volumes there with `drover volume move`; to accept the move, add --allow-moves"
			return nil, refusal(cause.Moves, hint, "service %q would have to move from node %s to %s, so %s",
				move.TaskGroup, move.From, move.To, effects)
		}
		warnings = append(warnings,
			fmt.Sprintf("service %q has to leave node %s, so %s.", move.TaskGroup, move.From, effects))
	}
	return warnings, nil
}

// asksToMove reports whether the settings of a running group show that the user expects it on another node.
func (p Project) asksToMove(group string) bool {
	stored, next := p.old.Group(group), p.job.Group(group)
	return stored == nil || alwaysStartsFirst(*next) || !slices.Equal(stored.Constraints, next.Constraints)
}

// effectsOf describes what a service loses by a move. It returns "" for nothing.
func effectsOf(j *state.Job, move state.PlannedMove) string {
	var effects []string
	if locality.HasFixedAddress(j.Group(move.TaskGroup)) {
		effects = append(effects, "its ports get another address")
	}
	if move.ImageVolumes {
		effects = append(effects, "the data in its image's VOLUME is lost")
	}
	return strings.Join(effects, " and ")
}

func alwaysStartsFirst(g state.TaskGroup) bool {
	_, guaranteed := g.Surge()
	return guaranteed
}

// startFirstWarnings names the services that cannot pass on their image's volumes, because both versions run at once.
func (p Project) startFirstWarnings(view *state.PlanView) (warnings []string) {
	for _, g := range p.job.TaskGroups {
		hasData := func(a *state.Alloc) bool { return a.TaskGroup == g.Name && imagevolume.Kept(a) }
		if alwaysStartsFirst(g) && restarts(view, g.Name) && slices.ContainsFunc(p.running, hasData) {
			warnings = append(warnings,
				fmt.Sprintf("service %q has order: start-first, so the data in its image's VOLUME is lost.", g.Name))
		}
	}
	return warnings
}

// restarts reports whether a plan changes a group, and keeps none of its allocations.
func restarts(view *state.PlanView, group string) bool {
	replaces := func(g state.GroupPlan) bool {
		isDown := g.Place+g.Unplaced > 0 && g.Ignore+g.InPlace == 0
		return g.TaskGroup == group && (g.Replace > 0 || isDown)
	}
	return isEdited(view.Diff, group) && slices.ContainsFunc(view.Groups, replaces)
}
