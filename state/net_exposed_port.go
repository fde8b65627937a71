package state

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// exposedPort returns the port of a service whose routes name none, or 0. Like Traefik, it picks the lowest TCP port
// that the container exposes.
func (o *Offer) exposedPort() int {
	if !o.usesExposedPort {
		return 0
	}

	lowest := 0
	if t := o.TaskStates.withoutTimes(o.Group.targetTask(o.Service, nil)); t != nil {
		lowest = int(t.ExposedPort)
	}
	if !o.Group.UsesDockerDNS() || len(o.Group.Tasks) > 1 {
		return lowest
	}

	for _, p := range o.Ports { // Docker also exposes the ports that a container publishes
		if lower := lowest == 0 || p.To < lowest; lower && p.Protocol != PortUDP {
			lowest = p.To
		}
	}
	return lowest
}

// usesExposedPort reports whether a service takes its port from its image. One of an older job does not, because an
// upgrade would otherwise publish what its routes have never reached. j may be nil.
func (j *Job) usesExposedPort(g *TaskGroup, s *Service) bool {
	if j == nil || s.PortLabel != "" || !s.routesWithoutPort() {
		return false
	}

	t := g.Task(g.targetTask(s, nil))
	return g.UsesDockerDNS() || t != nil && j.UsesImageDefaults(t)
}

// routesWithoutPort reports whether a service may have HTTP or TCP routes, and no tag sets their port.
func (s *Service) routesWithoutPort() bool {
	has := func(part string) bool {
		return slices.ContainsFunc(s.Tags, func(t string) bool { return strings.Contains(stabletext.ToLower(t), part) })
	}

	routed := s.Ingress != nil || has(".http.routers.") || has(".tcp.routers.") || has("traefik.enable=true")
	return routed && !has(".loadbalancer.server.port")
}

// lacksPort reports whether a route has ready backends, and none of them has a port for it.
func (r readiness) lacksPort(route *Route) bool {
	if route.Port != 0 || route.SendsOn() {
		return false
	}

	serves := func(e *Endpoint) bool { return e.Serves(route) }
	return r.count(serves) > 0 && r.count(func(e *Endpoint) bool { return e.Listen != 0 && serves(e) }) == 0
}
