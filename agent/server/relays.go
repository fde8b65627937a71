package server

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const (
	relayInterval = 500 * time.Millisecond
	// relaySettleTime is how long nodes may take to report that the paths through a new relay work.
	relaySettleTime = 15 * time.Second
)

// manageRelays maintains the relays between sites until ctx is canceled.
func (t *term) manageRelays(ctx context.Context) error {
	changedAt := time.Now()
	var verified uint64 // the index of a snapshot that needs no change
	for pause.Aligned(ctx, relayInterval) == nil {
		snap := t.s.store.Snapshot()
		unused := !t.s.usesSites() && len(snap.Relays()) == 0
		if unused || snap.Index() == verified {
			continue
		}

		settled := time.Since(changedAt) >= relaySettleTime
		if want := sched.Relays(snap, settled); !slices.Equal(want, snap.Relays()) {
			t.log.Info("changing the relays between sites", "pairs", len(want))
			_, _, err := t.s.commit(ctx, state.SetRelays{Term: t.number, Relays: want, Time: t.clock.Now()})
			t.observe(ctx, "record the relays between sites", err)
			changedAt = time.Now()
		} else if settled {
			verified = snap.Index()
		}
	}
	return ctx.Err()
}
