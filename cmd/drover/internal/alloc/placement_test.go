package alloc

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestPlacedCountDuringAnUpdate(t *testing.T) {
	for want, g := range map[string]state.GroupExplanation{
		"1 of 1 allocation placed (plus 1 to be replaced or stopped);":          {Wanted: 1, Placed: 2},
		"0 of 1 allocation placed (plus 1 to be replaced or stopped), 1 cannot": {Wanted: 1, Placed: 1, Unplaced: 1},
	} {
		var got strings.Builder
		if err := writeGroupExplanation(&got, g); err != nil || !strings.Contains(got.String(), want) {
			t.Errorf("got %q, %v; want %q", &got, err, want)
		}
	}
}
