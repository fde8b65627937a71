package apply

import (
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// rotates reports whether a stored password of a Compose project is known to get another value.
func (s *secretChange) rotates() bool {
	_, changed, _ := s.differences()
	return s.compose && len(changed) > 0
}

// checkRotation refuses to change passwords together with an update that is not expected to start. The running services
// would restart with passwords that are meant for their successors.
func (s *jobSet) checkRotation(plan *api.ApplyPlanResponse) error {
	const refusal = "nothing was applied because running services would get the project's passwords although %s\n  %s"

	for i, view := range plan.Jobs {
		if view.JobModifyIndex == 0 || len(view.Diff) == 0 {
			continue
		}

		for _, pin := range s.pins[i] {
			isNew := slices.ContainsFunc(view.Diff, func(d state.DiffLine) bool { return d.New == pin.Image })
			if isNew && pin.Digest == "" && slices.ContainsFunc(s.secrets, (*secretChange).rotates) {
				return fmt.Errorf(refusal, "the image "+pin.Image+" cannot be resolved",
					"Fix its name or its registry. To apply the project anyway, add --no-pin")
			}
		}
		for _, g := range view.Groups {
			if g.Unplaced > 0 && slices.ContainsFunc(s.secrets, (*secretChange).rotates) {
				return fmt.Errorf(refusal, g.TaskGroup+" cannot be placed",
					"Fix the cause, which --dry-run shows, or apply the passwords and the other changes separately")
			}
		}
	}
	return nil
}

// printRotated tells how to take back the passwords of an apply that has failed.
func (all secretChanges) printRotated(w io.Writer) {
	if slices.ContainsFunc(all, (*secretChange).rotates) {
		fmt.Fprintln(w, "Reverting the stack keeps the changed passwords. To restore them, apply the previous files.")
	}
}
