package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// sortGarbage sorts the allocation IDs in garbage collection commands, so that they can be compared.
func sortGarbage(cmds []state.Command) []state.Command {
	for i, cmd := range cmds {
		c := cmd.(state.CollectGarbage)
		c.Allocs = slices.Sorted(slices.Values(c.Allocs))
		cmds[i] = c
	}
	return cmds
}
