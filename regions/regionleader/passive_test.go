package regionleader

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestPassiveClusterContactsNoRegion(t *testing.T) {
	servers := []string{"us:4647"}
	for name, contact := range map[string]func(context.Context, *Service) error{
		"pairing": func(ctx context.Context, s *Service) error { return s.Reach(ctx, servers, nil) },
		"following": func(ctx context.Context, s *Service) error {
			return s.Follow(ctx, func(context.Context, state.UpdatePeer) {})
		},
	} {
		simtime.Test(t, func(t *testing.T) {
			keys, err := trust.Founder("c")
			if err != nil {
				t.Fatal(err)
			}
			ring := &state.Keyring{Certificate: keys.Authority.Certificate, Key: keys.Authority.Key}
			peer := &state.Peer{Name: "us"}
			peer.Servers = servers
			store := st.New(t, st.Passive, st.Row(ring), st.Row(peer)).Store()

			var dialed atomic.Bool
			dial := func(context.Context, string) (net.Conn, error) {
				dialed.Store(true)
				return nil, net.ErrClosed
			}
			table := func() (*state.NetTable, <-chan struct{}) { return new(state.NetTable), nil }
			s := New(Config{NodeID: "c", Store: store, Table: table, Dial: dial, Logger: hclog.NewNullLogger()})

			for _, active := range []bool{false, true} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				err := contact(ctx, s)
				if dialed.Load() != active {
					t.Errorf("%s, active %t: dialed %t: %v", name, active, dialed.Load(), err)
				}
				cancel()
				store.ApplyCommand(store.Snapshot().Index()+1, st.Term, state.ActivateCluster{})
			}
		})
	}
}
