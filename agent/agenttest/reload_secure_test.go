package agenttest

import "testing"

// TestReloadInSecureCluster checks that a member can reload a configuration that lists no servers and does not allow an
// open cluster.
func TestReloadInSecureCluster(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		for _, n := range []*Node{c.Nodes[0], c.Nodes[3]} { // a server and a worker
			cfg := n.config()
			cfg.Insecure = false
			cfg.Client.Meta = map[string]string{"rack": "r7"}
			if err := n.agent.Reload(cfg); err != nil || n.agent.Config().Client.Meta["rack"] != "r7" {
				t.Errorf("%s: meta is %v (%v), want rack=r7", n.Name, n.agent.Config().Client.Meta, err)
			}
		}
	})
}
