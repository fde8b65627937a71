package compose

import (
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// A project that uses x-drover is released as a whole: its services share their builds, wait for the migration, and
// fall back together. Its scheduled services follow once that has succeeded.

// isRelease reports whether a service of the project has the key x-drover.
func (c *converter) isRelease() bool {
	for _, s := range c.project.Services {
		if _, has := s.Extensions[extensionKey]; has {
			return true
		}
	}
	return false
}

func (s *service) isScheduled() bool { return s.extension.schedule != "" }

func (g *group) isScheduled() bool { return slices.ContainsFunc(g.services, (*service).isScheduled) }

// writesData reports whether a service can write to a volume, or to a path on its node.
func (s *service) writesData() bool {
	writable := func(m mount) bool { return !m.readOnly }
	writesToNode := func(m mount) bool { return writable(m) && path.IsAbs(m.source) }
	return slices.ContainsFunc(s.mounts.volumes, writable) || slices.ContainsFunc(s.mounts.paths, writesToNode)
}

// releasePolicy writes what the update block of a release adds. A service with data, and a one-shot service such as a
// migration, must not return to older code, unless its versions share the data.
func (c *converter) releasePolicy(g *group, u *types.UpdateConfig, b *body) {
	if !c.isRelease() || g.isScheduled() {
		return
	}

	b.Set("fail_fast", true)
	keepsNew := u.FailureAction == "pause" || u.FailureAction == "continue"
	sharesData := u.Order == "start-first" && !c.isSingleton(g) &&
		!slices.ContainsFunc(g.services, (*service).writesAlone)
	ownsData := slices.ContainsFunc(g.services, (*service).writesData) && !sharesData
	if !keepsNew && !c.isOneShot(g) && !ownsData {
		b.Set("fall_back_together", true)
	}
}

// schedule writes the count and the schedule of a group with a scheduled service.
func (c *converter) schedule(g *group, b *body) {
	s := g.services[slices.IndexFunc(g.services, (*service).isScheduled)]
	at := s.Name + "." + extensionKey + ".schedule"
	switch {
	case len(g.services) > 1:
		c.refuse(at, "the service shares its group with others", "remove network_mode: service:NAME, or --one-group")
	case g.global() || s.GetScale() > 1:
		c.refuse(at, "each run has one container", "remove the service's scale, replicas or deploy.mode")
	}
	for _, name := range sorted(c.project.Services) {
		if _, waits := c.project.Services[name].DependsOn[s.Name]; waits {
			c.refuse(name+".depends_on", s.Name+" runs only on its schedule", "remove that dependency")
		}
	}

	b.Set("count", 0, "it runs as the periodic job "+c.project.Name+"-"+g.name)
	if s.GetScale() > 0 {
		schedule := b.Block("schedule")
		schedule.Set("cron", s.extension.schedule)
		schedule.SetNonEmpty("time_zone", s.extension.timeZone)
	}
}

// runOnce makes each run of a scheduled service end, although an anchor may give it the policies of a server.
func (s *service) runOnce() {
	if s.policy.afterSuccess || s.policy.attempts == unlimited {
		s.policy = restartPolicy{}
	}
	s.check = nil
}

// before writes the command that runs before a deployment.
func (c *converter) before(g *group, s *service, task *body) {
	x, at := s.extension, s.Name+"."+extensionKey+".before"
	if x.before == "" {
		return
	}

	for _, other := range c.groups {
		for _, o := range other.services {
			if o.extension.before != "" && o.Name < s.Name {
				c.refuse(at, "is also set for "+o.Name+", and a project has only one",
					"set it for one service, outside the anchors that others share; join commands with &&")
			}
		}
	}
	if c.onEveryNode() {
		c.refuse(at, "is not supported if all services are global", "remove deploy.mode from the service")
	}
	if found := secretMarker.FindString(x.before); found != "" && c.in.Apply {
		c.refuse(at, found+" looks like a secret, and this key is visible in the job",
			"pass it in the service's environment, and write $$NAME")
	}
	c.noteAwaitedByBefore(g, s, at)

	b := task.Block("before_deploy")
	b.Set("command", literal(x.before))
	b.SetNonEmpty("timeout", x.beforeTimeout)
}

// noteAwaitedByBefore names the services that s refers to, but that start only after its command.
func (c *converter) noteAwaitedByBefore(g *group, s *service, at string) {
	needed := []string{s.Name}
	for i := 0; i < len(needed); i++ {
		for name := range c.project.Services[needed[i]].DependsOn {
			if !slices.Contains(needed, name) {
				needed = append(needed, name)
			}
		}
	}

	for _, l := range c.links {
		if l.from == s.Name && !g.has(l.to) && !slices.Contains(needed, l.to) {
			c.note(at, l.to+" first starts after this command: if the command needs it, add it to depends_on, "+
				"with the condition "+types.ServiceConditionHealthy)
		}
	}
}

// defaultImage returns the name of the build of a service without the key image. In a release, services with the same
// build get the image of the first of them, so that it is built and sent once.
func (c *converter) defaultImage(s *service) string {
	name := s.Name
	for _, g := range c.groups {
		i := slices.IndexFunc(g.services, func(o *service) bool {
			return o.Image == "" && o.Platform == s.Platform && reflect.DeepEqual(o.Build, s.Build)
		})
		if i >= 0 && c.isRelease() {
			name = g.services[i].Name
			break
		}
	}
	return strings.ToLower(c.project.Name+"-"+name) + ":1"
}
