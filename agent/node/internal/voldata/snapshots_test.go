package voldata

import (
	"testing"

	"github.com/drover-io/drover/volumes/pool"
)

func TestRewriteCost(t *testing.T) {
	for want, snapshots := range map[int64][]pool.Snapshot{
		0:  {{Kind: pool.Scheduled, Used: 80}, {Kind: pool.Base, Used: 80}},
		30: {{Kind: pool.Manual, Used: 10}, {Kind: pool.Lost, Used: 20}},
		80: {{Kind: pool.Manual, Used: 80}, {Kind: pool.Manual, Used: 80}},
	} {
		if got := rewriteCost(pool.Volume{Used: 80, Snapshots: snapshots}); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
