package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// service is one of the project, which becomes a task.
type service struct {
	types.ServiceConfig
	hook  string // when it starts: "", prestart, or sidecar for one that runs beside the tasks after it
	mode  string // of its network: bridge, host or none
	ports []port
	keeps kept
}

// group is what becomes a group: services that run on one node.
type group struct {
	name     string
	services []*service
}

func (g *group) has(name string) bool { return g.service(name) != nil }

func (g *group) service(name string) *service {
	for _, s := range g.services {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// groupOf is the group that a service became a part of; nil for what is no active service.
func (c *converter) groupOf(name string) *group {
	for _, g := range c.groups {
		if g.has(name) {
			return g
		}
	}
	return nil
}

// gather puts each service into a group of its own, unless it shares the network of another, or has to end before
// another starts: that is a prestart task, of the service with the fewest containers.
func (c *converter) gather(names []string) {
	host := map[string]string{}
	once := map[string]bool{}
	for _, name := range names {
		s := c.project.Services[name]
		if other, ok := strings.CutPrefix(s.NetworkMode, types.ServicePrefix); ok {
			host[name] = other
		}
		for _, d := range sorted(s.DependsOn) {
			if s.DependsOn[d].Condition != types.ServiceConditionCompletedSuccessfully {
				continue
			}
			once[d] = true
			if host[d] == "" || s.GetScale() < c.scale(host[d]) {
				host[d] = name
			}
		}
	}
	for _, name := range names {
		lead := name
		for range names { // ends also where services lead to each other
			if host[lead] != "" {
				lead = host[lead]
			}
		}
		if c.in.OneGroup {
			lead = c.project.Name
		}
		s := c.project.Services[name]
		c.join(lead, &service{ServiceConfig: s, mode: c.networkMode(s)}, once[name])
	}
	for _, g := range c.groups {
		g.hooks()
		g.labelPorts(c)
		for _, s := range g.services {
			s.keeps = c.volumes(s)
		}
	}
}

func (c *converter) scale(name string) int {
	s := c.project.Services[name]
	return s.GetScale()
}

func (c *converter) join(name string, s *service, once bool) {
	if once {
		s.hook = prestart
	}
	i := slices.IndexFunc(c.groups, func(g *group) bool { return g.name == name })
	if i < 0 {
		i = len(c.groups)
		c.groups = append(c.groups, &group{name: name})
	}
	c.groups[i].services = append(c.groups[i].services, s)
}

// When tasks start that the others of their group need.
const (
	prestart = "prestart"
	sidecar  = "sidecar"
)

// hooks lets tasks start before those of their group that depend on them.
func (g *group) hooks() {
	for _, s := range g.services {
		for d := range s.DependsOn {
			if first := g.service(d); first != nil && first.hook == "" {
				first.hook = sidecar
			}
		}
	}
}
