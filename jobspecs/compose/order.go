package compose

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

// Lifecycles of tasks that other tasks of their group depend on.
const (
	prestart = "prestart"
	sidecar  = "sidecar"
)

// awaits reports whether a service of the group depends on the named one with a condition.
func (g *group) awaits(name, condition string) bool {
	return slices.ContainsFunc(g.services, func(s *service) bool { return s.DependsOn[name].Condition == condition })
}

// isAwaited is like group.awaits for the whole project.
func (c *converter) isAwaited(name, condition string) bool {
	return slices.ContainsFunc(c.groups, func(g *group) bool { return g.awaits(name, condition) })
}

// isOneShot reports whether other groups wait for the group to complete.
func (c *converter) isOneShot(g *group) bool {
	return len(g.services) == 1 && c.isAwaited(g.services[0].Name, types.ServiceConditionCompletedSuccessfully)
}

// orderTasks makes each task start before the tasks of its group that depend on it.
func (c *converter) orderTasks(g *group) {
	last := ""
	var visit func(s *service)
	visit = func(s *service) {
		for _, name := range sorted(s.DependsOn) {
			first := g.service(name)
			if first == nil || first.hook != "" {
				continue
			}

			first.hook = sidecar
			if g.awaits(name, types.ServiceConditionCompletedSuccessfully) {
				first.hook = prestart
				c.note(name, "runs again whenever its group starts, because it shares that group with other services")
			}
			visit(first)
			first.after, last = last, name
		}
	}

	for _, s := range g.services {
		visit(s)
	}
}

// dependsOn writes a depends_on block for each group that this group depends on.
func (c *converter) dependsOn(g *group, b *body) {
	byStrength := []string{state.DependsStarted, state.DependsHealthy, state.DependsCompleted}
	strength := map[string]int{}
	for _, s := range g.services {
		for _, name := range sorted(s.DependsOn) {
			if other := c.groupOf(name); other != nil && other != g {
				strength[other.name] = max(strength[other.name], slices.Index(byStrength, c.condition(s, name)))
			}
		}
	}

	for _, name := range sorted(strength) {
		d := b.Block("depends_on")
		d.Set("group", name)
		d.Set("condition", byStrength[strength[name]])
		d.Set("ordered", true)
	}
}

// condition returns the condition that the group of the named service must meet before s starts.
func (c *converter) condition(s *service, name string) string {
	at, d, other := s.Name+".depends_on", s.DependsOn[name], c.groupOf(name)
	if d.Condition == types.ServiceConditionStarted {
		return state.DependsStarted
	}
	if !d.Required {
		c.note(at, "the service does not start if "+name+" fails, although that is not required")
	}

	switch {
	case d.Condition == types.ServiceConditionHealthy, other.service(name).hook == prestart:
	case c.isOneShot(other):
		return state.DependsCompleted
	default:
		c.note(at, "waits until "+name+" runs, not until it completes, because it shares another service's network")
	}
	return state.DependsHealthy
}
