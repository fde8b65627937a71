package backupnode

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// twoNamespaces has the volume "a", which is busy until released is closed, and "b" of another namespace.
type twoNamespaces struct {
	oneUnit
	released <-chan struct{}
}

func (twoNamespaces) Primaries() ([]api.PoolAssignment, uint64) {
	policy := state.VolumePolicy{Snapshots: []state.SnapshotSchedule{{Every: time.Minute, Keep: 5}}}
	return []api.PoolAssignment{{ID: "a", Key: "shop/a", Policy: policy}, {ID: "b", Key: "bank/b", Policy: policy}}, 0
}

func (n twoNamespaces) WithUnit(id string, _ uint64, do func([]string) error) error {
	if id == "a" {
		<-n.released
		return context.Canceled
	}
	return do([]string{id})
}

func TestBusyVolumeDoesNotDelaySchedulesOfOtherNamespaces(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m := newManager(t)
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		m.Pools = twoNamespaces{oneUnit{m.Pools.Pool()}, ctx.Done()}

		_ = m.Run(ctx) // ends with ctx
		wantSnapshots(t, m, "a", 0)
		wantSnapshots(t, m, "b", 3)
	})
}
