package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestPeerMissesDistrust(t *testing.T) {
	withTwoRegions(t, func(t *testing.T, eu *secureCluster, us *Cluster) {
		eu.pairWith(us)
		eu.Nodes[0].Crash()

		req := &api.RotateRequest{Distrust: true}
		if _, err := us.Leader().API.RotateKeys(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		us.Eventually(3*time.Minute, func() error { return us.checkSecured(us.Nodes[0], "") })

		eu.Nodes[0].Restart()
		eu.awaitPeer(state.PeerUntrusted, 0)
		acceptsNoCA := func() error {
			if got := eu.Nodes[0].agent.NetTable().Regions.Peer("us"); got == nil || len(got.Authorities) > 0 {
				return fmt.Errorf("the gateways of eu know us as %+v, want no CA", got)
			}
			return nil
		}
		eu.Eventually(5*time.Second, acceptsNoCA)

		us.Nodes[0].Crash()
		eu.Always(20*time.Second, acceptsNoCA)

		us.Nodes[0].Restart()
		us.regionView()
		eu.pairWith(us)
	})
}
