package state

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// Several service blocks may have the same name, in one group or in different groups and jobs. They form one service,
// but a route reaches only the instances of the block that declares it.

// noRoutes is the Endpoint.Routes of an endpoint that no ingress block reaches.
const noRoutes = "none"

// routeID returns the short form of a rule or a port name in Endpoint.Routes.
func routeID(name string) string { return "(" + strconv.FormatUint(xxhash.Sum64String(name), 36) + ")" }

// routeIDs returns the IDs of the routes of an ingress block, which may be nil.
func (in *Ingress) routeIDs() (ids []string) {
	if in == nil {
		return nil
	}
	if in.Port != 0 {
		return []string{routeID(portName(in.Port))}
	}

	for _, r := range in.routes(0) {
		ids = append(ids, routeID(r.Rule))
	}
	return ids
}

// Serves reports whether a route to the endpoint's service may use the endpoint.
func (e *Endpoint) Serves(r *Route) bool {
	if fromIngressBlock := r.Rule != "" && r.Name == "" && r.Tags == ""; fromIngressBlock {
		return e.hasRoute(r.Rule)
	}
	return hasTags(e.Tags, r.Tags) && !r.Excludes(e.Tags)
}

// ServesPort reports whether an ingress TCP port of the endpoint's service may use the endpoint.
func (e *Endpoint) ServesPort(p NetPort) bool {
	return e.Listen == p.Listen && e.hasRoute(portName(p.Port))
}

func (e *Endpoint) hasRoute(name string) bool {
	return e.Routes == "" || strings.Contains(e.Routes, routeID(name))
}

// hasTags reports whether an endpoint has all tags that a route requires. Both lists have one tag per line.
func hasTags(has, wanted string) bool {
	if wanted == "" || has == wanted {
		return true
	}

	has = "\n" + has + "\n"
	for tag := range strings.SplitSeq(wanted, "\n") {
		if !strings.Contains(has, "\n"+tag+"\n") {
			return false
		}
	}
	return true
}

// RouteBackends returns the instances that a route uses when they are ready.
func (s *Snapshot) RouteBackends(r *IngressRoute) (out []Offer) {
	offers := s.Offers(r.Namespace, r.ServiceName)
	for i, e := range s.selectors(s.ServiceName(r.Namespace, r.ServiceName), offers) {
		if e.Serves(&r.Route) {
			out = append(out, offers[i])
		}
	}
	return out
}

// selectors returns an Endpoint for each offer, with only the fields by which routes and upstreams select it.
func (s *Snapshot) selectors(row *ServiceName, offers []Offer) []Endpoint {
	if len(offers) == 0 {
		return nil
	}

	var all []string
	for _, id := range row.Jobs {
		if j := s.servingJob(row.Namespace, id); j != nil && j.InService() {
			all = append(all, j.routeIDs(j.writtenName(row.Name, offers))...)
		}
	}

	// Offers share their Service if they were placed together.
	routes, connectJobs := map[*Service][]string{}, map[string]*Service{}
	for i := range offers {
		o := &offers[i]
		if _, known := routes[o.Service]; !known {
			routes[o.Service] = sortedSet(append(o.Service.Ingress.routeIDs(), s.addedRoutes(o)...))
			all = append(all, routes[o.Service]...)
		}
		if o.Why == "" && o.Service.acceptsUpstreams() {
			connectJobs[o.JobID] = o.Service
		}
	}
	all = sortedSet(all)

	out, byBlock := make([]Endpoint, len(offers)), map[*Service]Endpoint{}
	for i := range offers {
		o := &offers[i]
		e, known := byBlock[o.Service]
		if !known {
			e = Endpoint{Routes: joinRoutes(routes[o.Service], all), NoUpstreams: s.outsideConnect(o, connectJobs)}
			byBlock[o.Service] = e
		}
		e.Tags = strings.Join(s.tagsOf(o), "\n")
		out[i] = e
	}
	return out
}

// joinRoutes returns the Endpoint.Routes for a subset of a service's route IDs.
func joinRoutes(own, all []string) string {
	switch len(own) {
	case len(all):
		return ""
	case 0:
		return noRoutes
	}
	return strings.Join(own, "")
}

// routeIDs returns the IDs of the routes that the job's ingress blocks declare for a service.
func (j *Job) routeIDs(service string) (ids []string) {
	for _, def := range j.servicesNamed(service) {
		ids = append(ids, def.Ingress.routeIDs()...)
	}
	return ids
}

// addedRoutes returns the routes that the current job version adds to the block of an older instance. They take effect
// when the job is registered, so the instance serves them until it is replaced.
func (s *Snapshot) addedRoutes(o *Offer) (ids []string) {
	current := s.servingJob(o.Namespace, o.JobID)
	if current == nil || current.Version == o.JobVersion {
		return nil
	}
	own := s.JobVersion(o.Namespace, o.JobID, o.JobVersion)
	if own == nil || current.accessGroup(own, o.TaskGroup).replacesServicesOf(o.Group) {
		return nil
	}

	// A service's only block is recognized at another port too, unless that would publish a private port.
	onlyBlock := o.Service.Ingress != nil &&
		len(own.servicesNamed(o.written)) == 1 && len(current.servicesNamed(o.written)) == 1
	current.eachService(func(g *TaskGroup, def *Service) {
		samePort := g.Name == o.TaskGroup && def.PortLabel == o.Service.PortLabel
		sameName := def.Name == o.written || def.Name == o.Service.Name
		if sameName && (samePort || onlyBlock) {
			ids = append(ids, def.Ingress.routeIDs()...)
		}
	})

	existing := own.routeIDs(o.written)
	return slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(existing, id) })
}

// acceptsUpstreams reports whether a block has a sidecar and a port. One without a port only declares upstreams.
func (s *Service) acceptsUpstreams() bool { return s.hasSidecar() && s.PortLabel != "" }

// outsideConnect reports whether an instance has no Connect sidecar, although another block of its job version accepts
// upstreams, or a ready instance of another job does. connectJobs holds the block of such an instance by job ID.
func (s *Snapshot) outsideConnect(o *Offer, connectJobs map[string]*Service) bool {
	if o.Service.hasSidecar() {
		return false
	}

	var others []*Service
	if connectJobs[o.JobID] == nil {
		others = slices.Collect(maps.Values(connectJobs))
	}
	if j := s.JobVersion(o.Namespace, o.JobID, o.JobVersion); j != nil {
		for _, def := range j.servicesNamed(o.written) {
			if def.acceptsUpstreams() {
				others = append(others, &def)
			}
		}
	}

	// Level 4 agents store a sidecar only if it has upstreams, so a block for the same port may have had one too.
	mayBeEqual := func(def *Service) bool { return def.PortLabel == o.Service.PortLabel && len(def.upstreams()) > 0 }
	return len(others) > 0 && !slices.ContainsFunc(others, mayBeEqual)
}

// How closely the tags of an instance match the Traefik service that a router names.
const (
	matchDisabled = iota
	matchUntagged
	matchEnabled
	matchNamed
)

func (r *Routing) tagMatch(tags []string, name string) int {
	tags = enabledTags(r.rules.config, tags)
	switch t := parseTags("", tags); {
	case slices.ContainsFunc(tags, isDisableTag):
		return matchDisabled
	case t.services[name] != nil:
		return matchNamed
	case t.enabled:
		return matchEnabled
	}
	return matchUntagged
}

// otherBlocks returns the Route.Except of a router that names the Traefik service b. It uses the instances whose
// tags match best. Those of an older job version are compared only with each other, so they serve during an update.
func (r *Routing) otherBlocks(namespace, name string, b *backend) (except []uint64) {
	type version struct { // the zero value stands for the current versions of all jobs
		job    string
		number uint64
	}
	type block struct {
		version
		tags uint64
	}

	matches, best := map[block]int{}, map[version]int{}
	if b.options != nil && stabletext.EqualFold(b.options.name, name) {
		best[version{}] = matchNamed // even while that block has no instances
	}
	for _, o := range r.offersOf(namespace, b.service) {
		tags := r.snap.tagsOf(&o)
		k := block{tags: xxhash.Sum64String(strings.Join(tags, "\n"))}
		if j := r.snap.servingJob(namespace, o.JobID); j == nil || j.Version != o.JobVersion {
			k.version = version{o.JobID, o.JobVersion}
		}
		if _, known := matches[k]; !known {
			matches[k] = r.tagMatch(tags, name)
			best[k.version] = max(best[k.version], matches[k])
		}
	}

	for k, match := range matches {
		if match < best[k.version] {
			except = append(except, k.tags)
		}
	}
	slices.Sort(except)
	return slices.Compact(except)
}

// isOneOfSeveralPorts reports whether some instances of a service listen on a fixed port, and others do not.
func (s *Snapshot) isOneOfSeveralPorts(offers []Offer, port int) bool {
	usesPort := func(o Offer) bool {
		n := s.Node(o.NodeID)
		return n != nil && o.Listen() == port && o.endpoint(n).Port == port
	}
	return slices.ContainsFunc(offers, usesPort) &&
		slices.ContainsFunc(offers, func(o Offer) bool { return o.Listen() != port })
}
