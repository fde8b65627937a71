package compose

import (
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

func (c *converter) job(b *body) {
	global := 0
	for _, g := range c.groups {
		if g.global() {
			global++
		}
	}
	if global == len(c.groups) {
		b.Set("type", "system", "one allocation on every node")
	}
	for _, g := range c.groups {
		if g.global() && global < len(c.groups) {
			c.note(g.name+".deploy.mode", "only a whole job can run on every node: move the group to a "+
				`separate job file with type = "system"`)
		}
		c.group(g, b.Block("group", g.name))
	}
}

// global reports whether all services of the group use Swarm's global mode.
func (g *group) global() bool {
	for _, s := range g.services {
		if deployOf(s).Mode != "global" {
			return false
		}
	}
	return true
}

func deployOf(s *service) types.DeployConfig {
	if s.Deploy == nil {
		return types.DeployConfig{}
	}
	return *s.Deploy
}

func (c *converter) group(g *group, b *body) {
	if n := c.count(g); n != 1 {
		b.Set("count", n)
	}
	c.dependsOn(g, b)
	for _, s := range g.services {
		c.placement(s, b)
	}
	for _, s := range g.services {
		if u := deployOf(s).UpdateConfig; u != nil {
			update(u, b.Block("update"))
			break
		}
	}
	for _, s := range g.services {
		if s.hook == "" && neverRestarts(s) && !g.global() {
			reschedule := b.Block("reschedule")
			reschedule.Set("attempts", 0)
			reschedule.Set("unlimited", false)
			break
		}
	}
	g.disk(b)
	g.network(b)
	c.sharedVolumes(g, b)
	for _, s := range g.services {
		c.service(g, s, b)
	}
	for _, s := range g.services {
		c.task(g, s, b.Block("task", s.Name))
	}
}

// count returns the group's count, which is the scale of its services.
func (c *converter) count(g *group) int {
	n := -1
	for _, s := range g.services {
		switch scale := s.GetScale(); {
		case s.hook == prestart:
		case n >= 0 && scale != n:
			c.note(g.name+".scale",
				"the tasks of a group cannot be scaled separately: the group has one allocation; set its count")
			return 1
		default:
			n = scale
		}
	}
	return max(n, 0)
}

// dependsOn writes a depends_on block for each group that this group depends on.
func (c *converter) dependsOn(g *group, b *body) {
	conditions := map[string]string{}
	for _, s := range g.services {
		for _, d := range sorted(s.DependsOn) {
			other := c.groupOf(d)
			if other == nil || other == g {
				continue
			}
			condition := "started"
			if s.DependsOn[d].Condition != types.ServiceConditionStarted || other.service(d).hook == prestart {
				condition = "healthy"
			}
			if conditions[other.name] != "healthy" {
				conditions[other.name] = condition
			}
		}
	}
	for _, name := range sorted(conditions) {
		d := b.Block("depends_on")
		d.Set("group", name)
		d.Set("condition", conditions[name])
	}
}

func update(u *types.UpdateConfig, b *body) {
	if u.Parallelism != nil {
		b.Set("max_parallel", int(min(*u.Parallelism, 10_000))) // capped by min
	}
	b.SetNonEmpty("min_healthy_time", time.Duration(max(u.Delay, u.Monitor)))
	if u.FailureAction == "rollback" {
		b.Set("auto_revert", true)
	}
	switch u.Order {
	case "start-first":
		b.Set("max_surge", 1)
	case "stop-first":
		b.Set("max_surge", 0)
	}
}
