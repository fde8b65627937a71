package compose

import (
	"cmp"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

// maxParallel limits update.max_parallel.
const maxParallel = 10_000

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
	if g.isScheduled() {
		c.schedule(g, b)
	} else if n := c.count(g); n != 1 {
		b.Set("count", n)
	}
	b.SetNonEmpty("singleton", c.isSingleton(g), "so that its volume can fail over")
	c.dependsOn(g, b)
	for _, s := range g.services {
		c.placement(s, b)
	}
	c.update(g, b.Block("update"))
	c.reschedule(g, b)
	c.disk(g, b)
	g.network(b)
	c.volumeBlocks(g, b)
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

// update writes the group's update block.
func (c *converter) update(g *group, b *body) {
	var config *types.UpdateConfig
	var patience time.Duration
	for _, s := range g.services {
		config = cmp.Or(config, deployOf(s).UpdateConfig)
		patience += s.check.patience()
	}
	u := cmp.Or(config, &types.UpdateConfig{})

	minHealthy := time.Duration(max(u.Delay, u.Monitor))
	b.SetNonEmpty("min_healthy_time", minHealthy)
	const defaultDeadline = 5 * time.Minute
	if deadline := patience + minHealthy + time.Minute; deadline > defaultDeadline {
		b.Set("healthy_deadline", deadline)
		b.Set("progress_deadline", deadline+defaultDeadline)
	}

	if u.Parallelism != nil { // 0 means all, but max_parallel = 0 would skip the deployment
		b.Set("max_parallel", cmp.Or(int(min(*u.Parallelism, maxParallel)), maxParallel))
	}
	c.failureAction(g, u.FailureAction, b)
	c.releasePolicy(g, u, b)
	c.updateSettings(g, b)

	// As in Compose, the new container takes the place of the old one, with its node, ports and anonymous volumes.
	switch {
	case g.global():
	case u.Order == "" && g.isRouted() && g.mayRunTwice() && !c.isOneShot(g):
		// The default starts the new one first, unless the node reports a VOLUME in the image.
	case u.Order != "start-first", c.isOneShot(g):
		b.Set("max_surge", 0)
	case c.isSingleton(g):
		c.note(g.name+".deploy.update_config.order", "is ignored, because a volume with replicas has only one writer")
	case slices.ContainsFunc(g.services, (*service).writesAlone):
		c.note(g.name+".deploy.update_config.order", "is ignored, because another service of the group writes to a "+
			"volume and does not set it")
	default:
		b.Set("max_surge", 1)
	}
}

// isRouted reports whether the ingress sends requests to a service of the group.
func (g *group) isRouted() bool {
	return slices.ContainsFunc(g.services, func(s *service) bool {
		return len(s.extension.hosts) > 0 || s.hasTraefikRoutes()
	})
}

// mayRunTwice reports whether the files give the group no port, data or device that two versions would compete for.
func (g *group) mayRunTwice() bool {
	return !slices.ContainsFunc(g.services, func(s *service) bool {
		usesNode := len(s.Ports) > 0 || s.mode == state.NetworkHost || len(s.Devices) > 0
		return usesNode || s.writesData()
	})
}

// writesAlone reports whether a service writes to a volume without having replicas or start-first, as a database does.
func (s *service) writesAlone() bool {
	startsFirst := cmp.Or(deployOf(s).UpdateConfig, &types.UpdateConfig{}).Order == "start-first"
	writes := slices.ContainsFunc(s.mounts.volumes, func(m mount) bool { return !m.readOnly })
	return writes && s.GetScale() == 1 && !startsFirst
}

// failureAction writes what follows a failed deployment. As in Compose, the old version returns only if the file asks
// for that. auto_revert applies to all groups, so it would run the old version of a migration on migrated data.
func (c *converter) failureAction(g *group, action string, b *body) {
	at := g.name + ".deploy.update_config.failure_action"
	isGuarded := len(writtenVolumes(g)) > 0 && !g.isScheduled() && !c.isOneShot(g) && !c.in.Unguarded
	switch {
	case action == "" && isGuarded: // it returns with its data, if that loses no write
	case action != "rollback":
		b.Set("no_fallback", true)
	case slices.ContainsFunc(c.groups, c.isOneShot) && isGuarded: // only an order returns it on changed data
		b.Set("auto_revert", true)
	case slices.ContainsFunc(c.groups, c.isOneShot):
		c.note(at, "the project is not rolled back, because its one-shot services would run again; only unhealthy "+
			"replicas with restart: always or unless-stopped return to the old version")
	default:
		b.Set("auto_revert", true)
		if len(c.groups) > 1 {
			c.note(at, "a failure of any service rolls back the project, unless another service has changed its data")
		}
	}
}
