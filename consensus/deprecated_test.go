package consensus

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestProposeShared(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		if _, err := cl.leader().ProposeShared(t.Context(), "key", []byte("a")); err != nil {
			t.Fatal(err)
		}
		if got := cl.converged(); !slices.Equal(got, []string{"a"}) {
			t.Errorf("applied %q, want [a]", got)
		}
	})
}
