package jobspecs

import (
	"cmp"
	"maps"
	"regexp"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// legacyPorts converts the port syntax that predates group networks: networks in a task's resources, and port_map in a
// container's config.
func (c *collector) legacyPorts(g *node) {
	renamed, taken := map[string]string{}, map[string]bool{}
	for _, t := range g.all("task") {
		if r := t.child("resources"); r != nil {
			labels := groupLabels(t, r, taken)
			addTaskPortVariables(renamed, t.label, labels)
			relabelPorts(t, r, labels)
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
	if len(renamed) > 0 {
		renameVariables(g, renamed)
	}
}

// addTaskPortVariables maps the variables with which other tasks find the ports of a task's network, such as
// NOMAD_ADDR_db_sql, to those of the group's port.
func addTaskPortVariables(renamed map[string]string, task string, labels map[string]string) {
	for written, label := range labels {
		for _, kind := range []string{"IP_", "PORT_", "ADDR_"} {
			renamed[state.EnvName("NOMAD_"+kind+task+"_"+written)] = state.EnvName("NOMAD_HOST_" + kind + label)
		}
	}
}

// groupLabels maps the labels of the ports in a task's resources to their labels in the group, and adds those to taken.
// Each task has its own labels, so one that an earlier task has taken gets the task's name as a suffix.
func groupLabels(t, resources *node, taken map[string]bool) map[string]string {
	labels := map[string]string{}
	for _, n := range resources.all("network") {
		for _, port := range n.all("port") {
			labels[port.label] = port.label
			if taken[port.label] {
				labels[port.label] += "_" + state.EnvName(t.label)
			}
		}
	}
	for _, label := range labels {
		taken[label] = true
	}
	return labels
}

// relabelPorts changes the labels of a task's ports, and the task's references to them. The task keeps the environment
// variables of the labels as written.
func relabelPorts(t, resources *node, labels map[string]string) {
	variables := map[string]string{}
	for written, label := range labels {
		for _, kind := range strings.Fields("IP PORT ADDR HOST_IP HOST_PORT HOST_ADDR ALLOC_IP ALLOC_PORT ALLOC_ADDR") {
			if label != written {
				variables[state.EnvName("NOMAD_"+kind+"_"+written)] = state.EnvName("NOMAD_" + kind + "_" + label)
			}
		}
	}
	if len(variables) == 0 {
		return
	}
	relabel := func(written string) string { return cmp.Or(labels[written], written) }
	for _, n := range resources.all("network") {
		for _, port := range n.all("port") {
			port.label = relabel(port.label)
		}
	}
	for _, s := range t.all("service") {
		for _, n := range append(s.all("check"), s) {
			n.mapAttribute("port", relabel)
		}
	}
	if config, _ := t.attrs["config"].value.(map[string]any); config != nil {
		mapStrings(config["ports"], relabel)
		relabelPortMap(config["port_map"], labels)
	}
	t.mapAttributes(variableRenamer(variables))
	env, _ := t.attrs["env"].value.(map[string]string)
	all := map[string]string{}
	for name, variable := range variables {
		all[name] = "${" + variable + "}"
	}
	maps.Copy(all, env)
	if a := t.attrs["env"]; !a.invalid {
		t.attrs["env"] = attr{value: all, at: cmp.Or(a.at, t.at), keys: a.keys}
	}
}

// relabelPortMap changes the keys of a port_map in place.
func relabelPortMap(portMap any, labels map[string]string) {
	switch m := portMap.(type) {
	case []any:
		for _, element := range m {
			relabelPortMap(element, labels)
		}
	case map[string]any:
		written := maps.Clone(m)
		clear(m)
		for key, port := range written {
			m[cmp.Or(labels[key], key)] = port
		}
	}
}

// mapAttribute applies f to the strings in an attribute, if it is set.
func (n *node) mapAttribute(name string, f func(string) string) {
	if a, ok := n.attrs[name]; ok {
		a.value = mapStrings(a.value, f)
		n.attrs[name] = a
	}
}

// mapAttributes applies f to the strings in all attributes of a block and of its nested blocks.
func (n *node) mapAttributes(f func(string) string) {
	for name := range n.attrs {
		n.mapAttribute(name, f)
	}
	for _, child := range n.children {
		child.mapAttributes(f)
	}
}

// portVariable matches a port's variable in an interpolation or in a template's call of env.
var portVariable = regexp.MustCompile(`(\$\{|\benv\s+")(NOMAD_(?:HOST_|ALLOC_)?(?:IP|PORT|ADDR)_[\w-]+)`)

// renameVariables replaces references to variables in the env, config and templates of a group's tasks. The variables
// of the group's ports take precedence.
func renameVariables(g *node, renamed map[string]string) {
	for _, port := range g.child("network").all("port") {
		for _, kind := range []string{"IP_", "PORT_", "ADDR_"} {
			delete(renamed, state.EnvName("NOMAD_"+kind+port.label))
		}
	}
	for _, t := range g.all("task") {
		for _, n := range append(t.all("template"), t) {
			for _, name := range []string{"env", "config", "data"} {
				n.mapAttribute(name, variableRenamer(renamed))
			}
		}
	}
}

// variableRenamer returns a function that replaces references to the variables of ports in a text.
func variableRenamer(renamed map[string]string) func(string) string {
	return func(text string) string {
		return portVariable.ReplaceAllStringFunc(text, func(reference string) string {
			m := portVariable.FindStringSubmatch(reference)
			return m[1] + cmp.Or(renamed[state.EnvName(m[2])], m[2])
		})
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
	case []string:
		for i := range v {
			v[i] = f(v[i])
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
