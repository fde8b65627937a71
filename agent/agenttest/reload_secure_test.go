package agenttest

import "testing"

// TestReloadInSecureCluster: a member's configuration names no servers and does not accept an open cluster.
func TestReloadInSecureCluster(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *invited) {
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
