package inputs

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// Holds reports whether the checkout's last apply had the stored contents of an input.
func (c Checkout) Holds(in state.Input) bool { return slices.Contains(in.Holders, c.id()) }
