package alerts

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// aboutToSend is the panic that stops a notifier before its first request.
const aboutToSend = "about to send"

// readOnlyCluster panics at a commit, which precedes each heartbeat.
type readOnlyCluster struct {
	Cluster
	snap *state.Snapshot
}

func (c readOnlyCluster) Snapshot() *state.Snapshot        { return c.snap }
func (readOnlyCluster) Observe(state.ConditionCode, error) {}

func (readOnlyCluster) Commit(context.Context, state.UpdateAlerts) error { panic(aboutToSend) }

func TestPassiveClusterSendsNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		key := &state.DataKey{ID: "key", Key: make([]byte, trust.DataKeySize)}
		heartbeat := &state.AlertReceiver{Name: state.AlertHeartbeat}
		sealed, err := trust.Seal(key.Key, heartbeat.EncryptionContext(), []byte("http://monitor.invalid"))
		if err != nil {
			t.Fatal(err)
		}
		heartbeat.URL = state.SealedKey{DataKey: key.ID, Sealed: sealed}

		for name, act := range map[string]func(*Notifier, context.Context){
			"alerts":     (*Notifier).check,
			"heartbeats": (*Notifier).sendHeartbeats,
			"a test": func(n *Notifier, ctx context.Context) {
				if _, err := n.Test(ctx); !errors.Is(err, api.ErrConflict) {
					t.Errorf("Test returned %v, want a conflict", err)
				}
			},
		} {
			for want, change := range map[any]st.Change{aboutToSend: nil, nil: st.Passive} {
				snap := st.New(t, st.Row(key), st.Row(heartbeat), change).Snapshot()
				if got := panicOf(t, snap, act); got != want {
					t.Errorf("%s, passive %t: got %v, want %v", name, snap.Passive(), got, want)
				}
			}
		}
	})
}

func panicOf(t *testing.T, snap *state.Snapshot, act func(*Notifier, context.Context)) (value any) {
	defer func() { value = recover() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	act(New(Config{
		URL: func() string { return "http://pager.invalid" }, Leads: func() bool { return true },
		Label: func() string { return "" }, Overview: func() *state.Overview { panic(aboutToSend) },
		Cluster: readOnlyCluster{snap: snap},
	}), ctx)
	return nil
}
