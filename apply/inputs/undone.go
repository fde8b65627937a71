package inputs

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// checkUndone refuses an apply that lacks the values which a reverted release has added. Its files may need them, or
// they may be why it was reverted, so the cluster can neither keep nor omit them.
func (k *Kept) checkUndone(given []api.Input, from Checkout) error {
	checkout := &Kept{inputs: given}

	var lacking []api.Input
	for _, undone := range k.undone {
		own := checkout.Find(undone.Kind, undone.Name)
		isUnused, hasIt := own == nil && undone.Kind == state.InputVariable, own != nil && !own.Absent
		if !isUnused && !hasIt && !from.mayChange(&undone) && addsTo(k.Find(undone.Kind, undone.Name), undone) {
			lacking = append(lacking, undone)
		}
	}

	if len(lacking) == 0 {
		return nil
	}
	return refusal(cause.InputMissing, "apply once from the checkout that has them; to go without them, add "+
		"--update-secrets", "a release that was reverted has added values that this checkout lacks: %s",
		describe(lacking))
}

// holdsUndone reports whether the checkout held an input in the release that a revert has undone.
func (c Checkout) holdsUndone(k *Kept, in api.Input) bool {
	undone := (&Kept{inputs: k.undone}).Find(in.Kind, in.Name)
	return undone != nil && !undone.Absent && undone.Source == in.Source && c.Holds(undone.Input)
}

// addsTo reports whether a later input has a value that the current one, which may be nil, lacks altogether.
func addsTo(current *api.Input, later api.Input) bool {
	switch {
	case current == nil || later.Absent || !later.Local:
		return false
	case current.Absent:
		return true
	}

	isNew := func(name string) bool {
		_, found := current.Items[name]
		return !found
	}
	return later.Kind == state.InputEnvFile && slices.ContainsFunc(slices.Collect(maps.Keys(later.Items)), isNew)
}
