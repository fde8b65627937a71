package jobspecs

import (
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// legacyPorts converts the port syntax that predates group networks: networks in a task's resources, and port_map in a
// container's config.
func (c *collector) legacyPorts(g *node) {
	for _, t := range g.all("task") {
		if r := t.child("resources"); r != nil {
			for _, n := range r.all("network") {
				c.mergeNetwork(g, n)
			}
			r.drop("network")
		}
		config, _ := t.attrs["config"].value.(map[string]any)
		if ports := g.child("network"); ports != nil {
			mapPorts(ports, config["port_map"])
		}
	}
}

// dropDefaultHostNetwork removes host_network = "default", which means the node's own address.
func dropDefaultHostNetwork(g *node) {
	for _, n := range g.all("network") {
		for _, port := range n.all("port") {
			if port.str("host_network") == "default" {
				delete(port.attrs, "host_network")
			}
		}
	}
}

// defaultToHostMode sets host networking for a group without containers, to which the cluster's default mode does not
// apply.
func defaultToHostMode(g *node) {
	n := g.child("network")
	if n == nil || n.str("mode") != "" || n.attrs["mode"].invalid {
		return
	}
	for _, t := range g.all("task") {
		if state.DriverOf(&state.Task{Driver: t.str("driver")}) == "containerd" {
			return
		}
	}
	n.attrs["mode"] = attr{value: state.NetworkHost, at: n.at}
}

// mergeNetwork merges a task's network into its group's.
func (c *collector) mergeNetwork(g, n *node) {
	merged := g.child("network")
	if merged == nil {
		merged = newNode(n.schema, "", n.at)
		g.children = append(g.children, merged)
	}
	merged.incomplete = merged.incomplete || n.incomplete
	for name, a := range n.attrs {
		if !merged.has(name) {
			merged.attrs[name] = a
		}
	}
	for _, port := range n.children {
		c.adopt(merged, port)
	}
}

// mapPorts applies a port_map such as { http = 80 } to the ports of a network. The map is wrapped in a list if it was
// written as a block.
func mapPorts(network *node, portMap any) {
	if list, ok := portMap.([]any); ok {
		for _, m := range list {
			mapPorts(network, m)
		}
		return
	}
	to, _ := portMap.(map[string]any)
	for _, port := range network.all("port") {
		if n, err := values.Int(to[port.label]); err == nil && !port.has("to") && n > 0 && n <= 65535 {
			port.attrs["to"] = attr{value: n, at: port.at}
		}
	}
}
