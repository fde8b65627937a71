package jobcheck

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

const dnsPort = 53

// checkNetwork returns warnings about port conflicts and DNS settings in a group's network.
func checkNetwork(g *state.TaskGroup) (warnings []*state.FieldError) {
	warn := func(field, format string, args ...any) {
		f := &state.FieldError{Group: g.Name, Field: field, Problem: fmt.Sprintf(format, args...)}
		warnings = append(warnings, f)
	}
	all := ports(g)
	for i, p := range all {
		if p.Value == dnsPort && !g.HasAddress() {
			warn("network.port."+p.Label, "the node's DNS server uses %s:53, so a task in the host network cannot "+
				"listen on all addresses; listen on ${NOMAD_IP_%s}, or set network { mode = \"bridge\" }",
				state.ResolverAddr, p.Label)
		}
		for _, q := range all[:i] {
			if first, second := conflictingTasks(g, q, p); first != nil {
				warn("network.port."+p.Label+".to", "tasks %q and %q share an IP address, so only one of them can "+
					"listen on port %d; change the port of one task, or move it to a separate group",
					first.Name, second.Name, p.To)
			}
		}
	}
	inContainer := func(t state.Task) bool { return state.CanonicalDriver(t.Driver) == "containerd" }
	if len(g.Networks) == 0 || g.Networks[0].DNS == nil || !slices.ContainsFunc(g.Tasks, inContainer) {
		return warnings
	}
	if dns := g.Networks[0].DNS; len(dns.Servers) > 0 && !reachesClusterResolver(dns.Servers[0]) {
		warn("network.dns.servers", "service names do not resolve in containers that use these DNS servers; remove "+
			"servers to resolve both service names and external names")
	} else if len(dns.Searches) > 0 {
		warn("network.dns.searches",
			"service names resolve only when fully qualified, such as web.default.drover.internal")
	}
	return warnings
}

// reachesClusterResolver reports whether a container with this DNS server can resolve service names.
func reachesClusterResolver(server string) bool {
	return server == state.ResolverAddr || state.IsConsulDNSAddress(server) ||
		server == "${attr.unique.network.ip-address}" || server == "${attr."+state.AttrDockerBridge+"}"
}

// conflictingTasks returns two tasks that listen on the same port of their shared address under different labels, or
// nil if there are none.
func conflictingTasks(g *state.TaskGroup, p, q state.Port) (first, second *state.Task) {
	if p.To <= 0 || p.To != q.To {
		return nil, nil
	}
	for i := range g.Tasks {
		for j := range g.Tasks {
			a, b := &g.Tasks[i], &g.Tasks[j]
			if i != j && g.Shares(a) && g.Shares(b) && runConcurrently(a, b) && listens(g, a, p.Label) &&
				listens(g, b, q.Label) &&
				!listens(g, a, q.Label) && !listens(g, b, p.Label) {
				return a, b
			}
		}
	}
	return nil, nil
}

// runConcurrently reports whether two tasks run at the same time.
func runConcurrently(a, b *state.Task) bool {
	phase := func(t *state.Task) string {
		if t.Hook() == state.HookPoststop || t.Hook() == state.HookPrestart && t.OneShot() {
			return t.Hook()
		}
		return ""
	}
	return phase(a) == phase(b)
}

// listens reports whether the job assigns a port to a task, either by publishing it or through one of the task's
// services.
func listens(g *state.TaskGroup, t *state.Task, label string) bool {
	usesPort := func(s state.Service) bool { return s.PortLabel == label }
	return t.Publishes(label) || slices.ContainsFunc(t.Services, usesPort) ||
		slices.ContainsFunc(g.Services, func(s state.Service) bool { return s.TaskName == t.Name && usesPort(s) })
}

func ports(g *state.TaskGroup) []state.Port {
	var list []state.Port
	for _, n := range g.Networks {
		list = append(append(list, n.ReservedPorts...), n.DynamicPorts...)
	}
	return list
}

func portLabels(g *state.TaskGroup) []string {
	var labels []string
	for _, p := range ports(g) {
		labels = append(labels, p.Label)
	}
	return labels
}

// unmappedPortWarning returns a warning if a port has a "to" value that nothing maps into the task, and "" otherwise.
func unmappedPortWarning(g *state.TaskGroup, t *state.Task) string {
	if mode, _ := t.Config["network_mode"].(string); mode == "none" || mode == "host" || g.HasAddress() {
		return ""
	}
	for _, p := range ports(g) {
		if p.To > 0 && p.To != p.Value {
			return fmt.Sprintf("port %q is not mapped to %d: set ports = [%q], or network { mode = \"bridge\" } for "+
				"all tasks of the group", p.Label, p.To, p.Label)
		}
	}
	return ""
}
