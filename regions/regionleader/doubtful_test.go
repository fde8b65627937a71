package regionleader

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestDoubtfulPortsAreStored(t *testing.T) {
	port := state.ServicePort{Namespace: "default", Name: "shop", Port: 80}
	ring := &state.Keyring{Certificate: []byte("CA")}
	peer := &state.Peer{Name: "us"}
	peer.Servers, peer.Authorities = []string{"192.0.2.1:4647"}, [][]byte{ring.Certificate}

	for name, c := range map[string]struct {
		node          state.Impairment
		preview, want bool
	}{
		"ready":        {},
		"disconnected": {node: state.ImpairedDisconnected, want: true},
		"isolated":     {node: state.ImpairedIsolated, want: true},
		"preview":      {preview: true, want: true},
	} {
		cluster := st.New(t, st.Row(ring))

		// One table stands for both regions.
		table := &state.NetTable{
			Impaired: map[int]state.Impairment{1: c.node},
			Services: []state.NetService{{
				Namespace: port.Namespace, Name: port.Name, Routes: []state.Route{{Tags: "a"}},
				Endpoints: []state.Endpoint{
					{Node: 1, Slot: 2, Listen: 80, Exports: "eu", Tags: "a", Canary: c.preview},
				},
			}},
			Regions: &state.NetRegions{
				Peers: []state.NetPeer{{Name: "us"}}, Failovers: []state.NetFailover{{ServicePort: port}},
				Exports: []state.NetExport{{ServicePort: port, Regions: []string{"eu"}}},
			},
		}

		f := follower{Service: New(Config{Store: cluster.Store()})}
		f.latest = exportsTo("eu", cluster.Snapshot(), table, nil)
		if got, _ := f.pending(peer, table); len(got.Ready) != 1 || got.Ready[0].Doubtful != c.want {
			t.Errorf("%s: stored %+v", name, got.Ready)
		}
	}
}
