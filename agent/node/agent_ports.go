package node

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// agentPorts returns the ports that this agent listens on or advertises, in ascending order.
func (c *Client) agentPorts() (ports []int) {
	bind := c.cfg.BindAddrs()
	for _, addr := range []string{bind.HTTP, bind.RPC, bind.Serf, c.cfg.BindNomad(), c.cfg.HTTPAddr, c.cfg.PeerAddr} {
		_, text, _ := net.SplitHostPort(addr) // the Nomad-compatible listener may be disabled
		if port, _ := strconv.Atoi(text); port > 0 {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// describePorts records the agent's ports in the node's attributes, so that the scheduler does not give them to jobs.
func (c *Client) describePorts(n *state.Node) {
	var texts []string
	for _, port := range c.agentPorts() {
		texts = append(texts, strconv.Itoa(port))
	}
	n.Attributes[state.AttrAgentPorts] = strings.Join(texts, ",")
	if c.cfg.Catalog != nil { // its ports are not reserved, because jobs could use them before it existed
		c.cfg.Catalog.Describe(n.Attributes)
	}
}
