package jobspecs

import (
	"cmp"
	"regexp"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// legacyPorts converts the port syntax that predates group networks: networks in a task's resources, and port_map in a
// container's config.
func (c *collector) legacyPorts(g *node) {
	renamed := map[string]string{}
	for _, t := range g.all("task") {
		if r := t.child("resources"); r != nil {
			for _, n := range r.all("network") {
				addTaskPortVariables(renamed, t.label, n)
				c.mergeNetwork(g, n)
			}
			r.drop("network")
		}
		config, _ := t.attrs["config"].value.(map[string]any)
		if ports := g.child("network"); ports != nil {
			mapPorts(ports, config["port_map"])
		}
	}
	if len(renamed) > 0 {
		renameVariables(g, renamed)
	}
}

// addTaskPortVariables maps the variables with which other tasks find the ports of a task's network, such as
// NOMAD_ADDR_db_sql, to those of the group's port.
func addTaskPortVariables(renamed map[string]string, task string, network *node) {
	for _, port := range network.all("port") {
		for _, kind := range []string{"IP_", "PORT_", "ADDR_"} {
			renamed[state.EnvName("NOMAD_"+kind+task+"_"+port.label)] = state.EnvName("NOMAD_HOST_" + kind + port.label)
		}
	}
}

// portVariable matches a port's variable in an interpolation or in a template's call of env.
var portVariable = regexp.MustCompile(`(\$\{|\benv\s+")(NOMAD_(?:IP|PORT|ADDR)_[\w-]+)`)

// renameVariables replaces references to variables in the env, config and templates of a group's tasks. The variables
// of the group's ports take precedence.
func renameVariables(g *node, renamed map[string]string) {
	for _, port := range g.child("network").all("port") {
		for _, kind := range []string{"IP_", "PORT_", "ADDR_"} {
			delete(renamed, state.EnvName("NOMAD_"+kind+port.label))
		}
	}
	rename := func(text string) string {
		return portVariable.ReplaceAllStringFunc(text, func(reference string) string {
			m := portVariable.FindStringSubmatch(reference)
			return m[1] + cmp.Or(renamed[state.EnvName(m[2])], m[2])
		})
	}
	for _, t := range g.all("task") {
		for _, n := range append(t.all("template"), t) {
			for _, name := range []string{"env", "config", "data"} {
				if a, ok := n.attrs[name]; ok {
					a.value = mapStrings(a.value, rename)
					n.attrs[name] = a
				}
			}
		}
	}
}

// mapStrings applies f to the strings in a value. It changes lists and maps in place.
func mapStrings(v any, f func(string) string) any {
	switch v := v.(type) {
	case string:
		return f(v)
	case []any:
		for i := range v {
			v[i] = mapStrings(v[i], f)
		}
	case map[string]any:
		for key := range v {
			v[key] = mapStrings(v[key], f)
		}
	case map[string]string:
		for key := range v {
			v[key] = f(v[key])
		}
	}
	return v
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

// mergeNetwork merges a network block into that of g, whose attributes take precedence.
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
