package agenttest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/state"
)

// waitRelay waits until two nodes agree on a relay that is not among the former ones, and returns it.
func (c *secureCluster) waitRelay(a, b *Node, former ...*Node) (relay *Node) {
	c.t.Helper()
	hop := func(from, to *Node) string {
		if n := from.agent.NetTable().NextHop(to.agent.NetTable().Self); n != nil {
			return n.Name
		}
		return ""
	}

	c.Eventually(15*time.Second, func() error {
		for _, relay = range c.Nodes {
			if hop(a, b) == relay.Name && hop(b, a) == relay.Name && !slices.Contains(former, relay) {
				return nil
			}
		}
		return fmt.Errorf("the relays are %q and %q", hop(a, b), hop(b, a))
	})
	return relay
}

func TestSitesReplaceAFailingRelay(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.opts.Ingress = true // only then do simulated nodes probe their paths
		c.joinServersInSites()
		house, office := c.joinInSite("house", ""), c.joinInSite("office", "")
		time.Sleep(5 * time.Second)
		first := c.waitRelay(house, office)

		c.Net.BlockPort(house.Host, first.Host, state.OverlayPort)
		second := c.waitRelay(house, office, first)

		c.Net.Heal()
		second.Crash()
		time.Sleep(30 * time.Second)
		if got := c.waitRelay(house, office); got != second {
			t.Fatalf("%s has replaced a relay that still forwards", got.Name)
		}

		c.Net.Kill(second.Host, simnet.Silent)
		c.waitRelay(house, office, second)
	})
}
