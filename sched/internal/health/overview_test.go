package health

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestDescribeQuorum(t *testing.T) {
	for want, c := range map[string]state.ClusterHealth{
		"A quorum requires 2 of 3 servers.":     {Voters: 3},
		"One more server failure loses quorum.": {Leader: "s1", Voters: 3},
		"Failure tolerance: 1 of 5 servers.":    {Leader: "s1", Voters: 5, MayFail: 1},
	} {
		if got := describeQuorum(&c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
