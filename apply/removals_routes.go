package apply

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/routers"
	"github.com/drover-io/drover/state"
)

// registrations returns the service blocks that belong to a task.
func (s service) registrations() []state.Service {
	return slices.DeleteFunc(s.group.AllServices(), func(r state.Service) bool {
		return r.TaskName != s.Name && (r.TaskName != "" || s.Lifecycle != nil)
	})
}

// registrations returns the service blocks of a job.
func (p project) registrations() (all []state.Service) {
	for i := range p.TaskGroups {
		all = append(all, p.TaskGroups[i].AllServices()...)
	}
	return all
}

// openedEntryPoints returns the settings of Traefik for which the earlier version closes routes, and which a route of
// the job neither has nor is closed for.
func (p project) openedEntryPoints(old project) (opened []routers.Guard) {
	var closed []routers.Guard
	for _, s := range old.registrations() {
		for _, tag := range s.Tags {
			if g, closes := routers.ClosedBy(tag); closes && !slices.Contains(closed, g) {
				closed = append(closed, g)
			}
		}
	}

	for _, s := range p.registrations() {
		for _, r := range routers.In(s.Tags) {
			for _, g := range closed {
				if r.Bypasses(g) && !slices.Contains(s.Tags, r.Prefix+g.String()) && !slices.Contains(opened, g) {
					opened = append(opened, g)
				}
			}
		}
	}
	return opened
}

// route is a router or an ingress block.
type route struct {
	service string
	name    string   // unique in its service
	match   string   // equal for routes of the same requests
	guards  []string // the middlewares and TLS options that may reject a client
}

// routes returns the HTTP routes of a job.
func (p project) routes() (all []route) {
	var tags []string
	for _, s := range p.registrations() {
		tags = append(tags, s.Tags...)
	}
	rejectsNone := func(middleware string) bool {
		return routers.AdmitsAll(middleware, tags, "stripprefix", "stripprefixregex", "addprefix", "replacepath",
			"replacepathregex")
	}

	for _, s := range p.registrations() {
		if in := s.Ingress; in != nil && in.Port == 0 {
			all = append(all, route{s.Name, "", strings.Join(in.Hosts, ",") + " " + in.Path, in.Middlewares})
		}

		for _, r := range routers.In(s.Tags) {
			guards := slices.DeleteFunc(r.Middlewares(), rejectsNone)
			if options := r.Options["tls.options"]; options != "" {
				guards = append(guards, "tls.options="+options)
			}

			match := strings.Join([]string{r.Options["rule"], r.Options["entrypoints"], r.Options["tls"]}, " ")
			if r.Options["rule"] == "" { // the default is the name of the service
				match += s.Name
			}
			all = append(all, route{s.Name, r.Prefix, match, guards})
		}
	}
	return all
}

// successors returns the routes that take over from an earlier one: those for the same requests, or else the one with
// its name, or else the new ones of its service.
func (r route) successors(earlier, next []route) []route {
	isNew := func(n route) bool {
		return !slices.ContainsFunc(earlier, func(e route) bool { return e.service == n.service && e.name == n.name })
	}

	for _, succeeds := range []func(route) bool{
		func(n route) bool { return n.match == r.match },
		func(n route) bool { return n.name == r.name && (n.service == r.service || isNew(n)) },
		func(n route) bool { return n.service == r.service && isNew(n) },
	} {
		if found := slices.DeleteFunc(slices.Clone(next), func(n route) bool { return !succeeds(n) }); len(found) > 0 {
			return found
		}
	}
	return nil
}

// lostGuards names what no longer protects a route that stays. opened is the result of openedEntryPoints.
func (p project) lostGuards(old project, opened []routers.Guard) (names []string) {
	for _, g := range opened {
		names = append(names, g.String())
	}

	earlier, next := old.routes(), p.routes()
	for _, r := range earlier {
		if len(r.guards) == 0 {
			continue
		}

		successors := r.successors(earlier, next)
		for _, guard := range r.guards {
			// An ingress block and a label spell it differently.
			has := func(n route) bool {
				return slices.ContainsFunc(n.guards, func(own string) bool {
					return strings.EqualFold(strings.TrimSuffix(own, "@file"), strings.TrimSuffix(guard, "@file"))
				})
			}
			if len(successors) > 0 && !slices.ContainsFunc(successors, has) {
				names = append(names, guard+" of "+r.service)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lostAddresses returns the remaining services that can no longer be reached from outside the cluster.
func (p project) lostAddresses(old project) (names []string) {
	for before := range old.services() {
		s, stays := p.service(before.Name)
		if !stays {
			continue
		}

		// The job does not say which task of a shared group listens on a port, except for a service's own.
		isOwn := func(port state.Port) bool { return len(before.group.Tasks) == 1 || before.names(port) }
		mayBeOwn := func(port state.Port) bool {
			namesIt := func(r state.Service) bool { return r.PortLabel == port.Label }
			return s.names(port) || !slices.ContainsFunc(s.group.AllServices(), namesIt)
		}
		if before.hasAddress(isOwn) && !s.hasAddress(mayBeOwn) {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s service) names(port state.Port) bool {
	return slices.ContainsFunc(s.registrations(), func(r state.Service) bool { return r.PortLabel == port.Label })
}

// hasAddress reports whether a service has a route, or a fixed port on its node.
func (s service) hasAddress(isOwn func(state.Port) bool) bool {
	isRouted := func(r state.Service) bool {
		return r.Ingress != nil || len(routers.In(r.Tags)) > 0 || routers.HasStream(r.Tags)
	}
	publishes := func(n state.Network) bool {
		return n.Mode == state.NetworkHost || slices.ContainsFunc(n.ReservedPorts, isOwn)
	}
	return slices.ContainsFunc(s.registrations(), isRouted) || slices.ContainsFunc(s.group.Networks, publishes)
}
