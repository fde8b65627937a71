package netleader

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/sites"
	"github.com/drover-io/drover/state"
)

const (
	relayInterval = 500 * time.Millisecond
	// relaySettleTime is how long nodes may take to report that the paths through a new relay work.
	relaySettleTime = 15 * time.Second
)

// ManageRelays maintains the relays between sites until ctx is canceled.
func (c *Controller) ManageRelays(ctx context.Context) error {
	changedAt := time.Now()
	var verified uint64 // the index of a snapshot that needs no change
	for pause.Aligned(ctx, relayInterval) == nil {
		snap := c.Snapshot()
		unused := c.Location.IsZero() && len(snap.Relays()) == 0
		if unused || snap.Index() == verified {
			continue
		}

		settled := time.Since(changedAt) >= relaySettleTime
		if want := sites.ChooseRelays(snap, settled); !slices.Equal(want, snap.Relays()) {
			c.Log.Info("changing the relays between sites", "pairs", len(want))
			err := c.Commit(ctx, state.SetRelays{Term: c.Term, Relays: want, Time: c.Now()})
			c.Observe(ctx, "record the relays between sites", err)
			changedAt = time.Now()
		} else if settled {
			verified = snap.Index()
		}
	}
	return ctx.Err()
}
