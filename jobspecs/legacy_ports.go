package jobspecs

import (
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// oldPorts reads ports as job files had them before groups had a network: the tasks' resources hold the networks, and
// port_map in a container's config says where a port leads.
func (c *collector) oldPorts(g *node) {
	for _, t := range g.all("task") {
		if r := t.kid("resources"); r != nil {
			for _, n := range r.all("network") {
				c.mergeNetwork(g, n)
			}
			r.drop("network")
		}
		config, _ := t.attrs["config"].value.(map[string]any)
		if ports := g.kid("network"); ports != nil {
			mapPorts(ports, config["port_map"])
		}
	}
}

// defaultNetworks leaves out the name that stands for the node's own address.
func defaultNetworks(g *node) {
	for _, n := range g.all("network") {
		for _, port := range n.all("port") {
			if port.str("host_network") == "default" {
				delete(port.attrs, "host_network")
			}
		}
	}
}

// hostWithoutContainers fills in the network mode of a group that the cluster's default does not apply to.
func hostWithoutContainers(g *node) {
	n := g.kid("network")
	if n == nil || n.str("mode") != "" || n.attrs["mode"].bad {
		return
	}
	for _, t := range g.all("task") {
		if state.DriverOf(&state.Task{Driver: t.str("driver")}) == "containerd" {
			return
		}
	}
	n.attrs["mode"] = attr{value: state.NetworkHost, at: n.at}
}

// mergeNetwork adds what a network says to that of the group.
func (c *collector) mergeNetwork(g, n *node) {
	all := g.kid("network")
	if all == nil {
		all = newNode(n.schema, "", n.at)
		g.kids = append(g.kids, all)
	}
	all.lost = all.lost || n.lost
	for name, a := range n.attrs {
		if !all.has(name) {
			all.attrs[name] = a
		}
	}
	for _, port := range n.kids {
		c.adopt(all, port)
	}
}

// mapPorts has the ports of a network lead where a port_map says: { http = 80 }, in a list where it was a block.
func mapPorts(network *node, portMap any) {
	if list, ok := portMap.([]any); ok {
		for _, m := range list {
			mapPorts(network, m)
		}
		return
	}
	to, _ := portMap.(map[string]any)
	for _, port := range network.all("port") {
		if n, err := values.Whole(to[port.label]); err == nil && !port.has("to") && n > 0 && n <= 65535 {
			port.attrs["to"] = attr{value: n, at: port.at}
		}
	}
}
