package jobcheck

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// checkNetwork warns of what a group's network does to its tasks.
func checkNetwork(g *state.TaskGroup) (warnings []*state.FieldError) {
	warn := func(field, format string, args ...any) {
		f := &state.FieldError{Group: g.Name, Field: field, Problem: fmt.Sprintf(format, args...)}
		warnings = append(warnings, f)
	}
	all := ports(g)
	for i, p := range all {
		for _, q := range all[:i] {
			if one, other := rivals(g, q, p); one != nil {
				warn("network.port."+p.Label+".to", "tasks %q and %q share one address, and only one of them can "+
					"listen at its port %d; have one listen elsewhere, or give it a group of its own",
					one.Name, other.Name, p.To)
			}
		}
	}
	inContainer := func(t state.Task) bool { return runtime.CanonicalDriver(t.Driver) == "containerd" }
	if len(g.Networks) == 0 || g.Networks[0].DNS == nil || !slices.ContainsFunc(g.Tasks, inContainer) {
		return warnings
	}
	if dns := g.Networks[0].DNS; len(dns.Servers) > 0 {
		warn("network.dns.servers", "names of services do not resolve in containers that ask these servers; without "+
			"servers, they and all other names do")
	} else if len(dns.Searches) > 0 {
		warn("network.dns.searches", "names of services resolve in full only, such as web.default.drover.internal")
	}
	return warnings
}

// rivals are two tasks that want the same port of the address that they share, each under a label of its own.
func rivals(g *state.TaskGroup, p, q state.Port) (one, other *state.Task) {
	if p.To <= 0 || p.To != q.To {
		return nil, nil
	}
	for i := range g.Tasks {
		for j := range g.Tasks {
			a, b := &g.Tasks[i], &g.Tasks[j]
			if i != j && g.Shares(a) && g.Shares(b) && meet(a, b) && listens(g, a, p.Label) && listens(g, b, q.Label) &&
				!listens(g, a, q.Label) && !listens(g, b, p.Label) {
				return a, b
			}
		}
	}
	return nil, nil
}

// meet reports whether two tasks run at the same time.
func meet(a, b *state.Task) bool {
	when := func(t *state.Task) string {
		if t.Hook() == state.HookPoststop || t.Hook() == state.HookPrestart && t.OneShot() {
			return t.Hook()
		}
		return ""
	}
	return when(a) == when(b)
}

// listens reports whether a job says that a task is behind a port: its container publishes it, or a service of it is
// there.
func listens(g *state.TaskGroup, t *state.Task, label string) bool {
	is := func(s state.Service) bool { return s.PortLabel == label }
	return t.Publishes(label) || slices.ContainsFunc(t.Services, is) ||
		slices.ContainsFunc(g.Services, func(s state.Service) bool { return s.TaskName == t.Name && is(s) })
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

// unmapped says that nothing leads from a port of the node to where the author of a job expects it.
func unmapped(g *state.TaskGroup, t *state.Task) string {
	if mode, _ := t.Config["network_mode"].(string); mode == "none" || mode == "host" || g.HasAddress() {
		return ""
	}
	for _, p := range ports(g) {
		if p.To > 0 && p.To != p.Value {
			return fmt.Sprintf("nothing leads from port %q to %d: write ports = [%q], or network { mode = "+
				"\"bridge\" } for all tasks of the group", p.Label, p.To, p.Label)
		}
	}
	return ""
}
