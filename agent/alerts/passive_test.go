package alerts

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

// readOnlyCluster panics at a commit, which precedes each heartbeat.
type readOnlyCluster struct {
	Cluster
	snap *state.Snapshot
}

func (c readOnlyCluster) Snapshot() *state.Snapshot        { return c.snap }
func (readOnlyCluster) Observe(state.ConditionCode, error) {}

func TestPassiveClusterSendsNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		key := &state.DataKey{ID: "key", Key: make([]byte, trust.DataKeySize)}
		heartbeat := &state.AlertReceiver{Name: state.AlertHeartbeat}
		sealed, err := trust.Seal(key.Key, heartbeat.EncryptionContext(), []byte("http://monitor.invalid"))
		if err != nil {
			t.Fatal(err)
		}
		heartbeat.URL = state.SealedKey{DataKey: key.ID, Sealed: sealed}

		n := New(Config{
			URL: func() string { return "http://pager.invalid" }, Leads: func() bool { return true },
			Overview: func() *state.Overview { panic("a passive cluster looks for alerts") },
			Cluster:  readOnlyCluster{snap: st.New(t, st.Row(key), st.Row(heartbeat), st.Passive).Snapshot()},
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		n.check(ctx)
		n.sendHeartbeats(ctx)
		if _, err := n.Test(t.Context()); !errors.Is(err, api.ErrConflict) {
			t.Errorf("Test returned %v, want a conflict", err)
		}
	})
}
