package state

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/entrypoint"
)

// A catch-all router is a TCP or UDP router that is not limited to particular hosts. The proxy cannot tell for whom a
// silent connection or one without a known server name is meant, so such a router needs its ports to itself.

// portUse is a way in which routes use a port of the nodes.
type portUse struct {
	port int
	kind useKind
}

type useKind int

const (
	useHTTP       useKind = iota
	useServerName         // a TCP router for particular hosts
	useAllTLS
	useAllTCP
	useAllUDP
)

func (k useKind) isCatchAll() bool { return k >= useAllTLS }

// intercepts reports whether a router of this kind can receive traffic that is meant for one of another kind.
func (k useKind) intercepts(other useKind) bool {
	if k == useAllUDP || other == useAllUDP {
		return k == other
	}
	return k == useAllTCP || k == useAllTLS && other != useServerName
}

// streamUses returns how a TCP or UDP route uses the ports of its entry point.
func streamUses(config *IngressConfig, r *Route) (uses []portUse) {
	name, protocol := r.EntryPoint()
	e := config.Resolve(name)
	parsed, err := r.ParseRule()
	if e == nil || err != nil {
		return nil
	}

	kind := useAllTLS
	switch {
	case protocol == EntryUDP:
		kind = useAllUDP
	case protocol == EntryTCP:
		kind = useAllTCP
	case parsed.RequiresDomain(func(domain string) bool { return !isPublicSuffix("*." + domain) }):
		kind = useServerName
	}
	for _, port := range e.Ports {
		uses = append(uses, portUse{port, kind})
	}
	return uses
}

// portUses returns the sorted uses that the job file determines.
func (j *Job) portUses(config *IngressConfig) []portUse {
	uses := map[portUse]bool{}
	addHTTP := func(all ...*EntryPoint) {
		for _, e := range all {
			for _, port := range e.Ports {
				uses[portUse{port, useHTTP}] = true
			}
			if entrypoint.Class(e.Name) == entrypoint.HTTPS { // clients are redirected from there
				uses[portUse{httpPort, useHTTP}] = true
			}
		}
	}

	c := tagContext{config: config, budget: new(budget(maxJobBudget)), rulesOnly: true}
	j.eachService(func(g *TaskGroup, def *Service) {
		if in := def.Ingress; in != nil && in.Port == 0 {
			addHTTP(config.Resolve(entrypoint.HTTP))
			if in.TLS != TLSOff {
				addHTTP(config.Resolve(entrypoint.HTTPS))
			}
		}
		for _, tags := range [][]string{def.Tags, def.CanaryTags} {
			for _, t := range c.parsers(def.Name, withPlaceholders(j.interpolateTags(g, def, tags))) {
				for _, router := range t.allRouters() {
					addHTTP(t.placement(router).served...)
				}
				for _, r := range t.streamRoutes() {
					for _, use := range streamUses(config, &r.Route) {
						uses[use] = true
					}
				}
			}
		}
	})
	return slices.SortedFunc(maps.Keys(uses), func(a, b portUse) int {
		return cmp.Or(a.port-b.port, int(a.kind-b.kind))
	})
}

// portUsers records which namespaces have routes on each port.
type portUsers struct {
	snap   *Snapshot
	owners *HostOwners
	since  map[int]map[portUser]uint64 // by port: the CreateIndex of each user's oldest job
}

// portUseCache holds the results of Job.portUses for one configuration. It is immutable.
type portUseCache struct {
	config *IngressConfig
	byJob  map[*Job][]portUse
}

type portUser struct {
	namespace string
	kind      useKind
}

// portUsers reads the routes of all jobs, except those that the previous call has read. A stopped job counts because it
// keeps its host names, but its catch-all routers do not.
func (s *Snapshot) portUsers() *portUsers {
	p := &portUsers{snap: s, since: map[int]map[portUser]uint64{}}
	names := []string{portName(httpPort), portName(httpsPort)}
	for _, port := range s.meta.Ingress.Ports() {
		names = append(names, portName(port))
	}
	p.owners, _ = s.ownersOf("", names)

	var cached map[*Job][]portUse
	if previous := s.portUses.Load(); previous != nil && previous.config == s.meta.Ingress {
		cached = previous.byJob
	}

	byJob := make(map[*Job][]portUse, len(cached))
	for j := range s.Jobs() {
		for _, version := range s.versionsInUse(j) {
			uses, known := cached[version]
			if !known {
				uses = version.portUses(s.meta.Ingress)
			}
			byJob[version] = uses
			p.add(j, uses)
		}
	}
	s.portUses.Store(&portUseCache{s.meta.Ingress, byJob})
	return p
}

// versionsInUse returns a job and the earlier versions that its deployment has not replaced.
func (s *Snapshot) versionsInUse(j *Job) []*Job {
	all := []*Job{j}
	if j.Rollout == nil || j.Rollout.Ended() && !j.Rollout.Failed() {
		return all
	}

	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.JobVersion == j.Version || a.TerminalClient() {
			continue
		}
		if v := s.JobVersion(j.Namespace, j.ID, a.JobVersion); v != nil && !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}

func (p *portUsers) add(j *Job, uses []portUse) {
	for _, use := range uses {
		if use.kind.isCatchAll() && (!j.InService() || !p.mayTake(j.Namespace, use.port)) {
			continue
		}
		if p.since[use.port] == nil {
			p.since[use.port] = map[portUser]uint64{}
		}
		users, user := p.since[use.port], portUser{j.Namespace, use.kind}
		users[user] = min(j.CreateIndex, cmp.Or(users[user], j.CreateIndex))
	}
}

// allowsPort reports whether a namespace's settings let it take a port of every node.
func (s *Snapshot) allowsPort(namespace string, port int) bool {
	n := s.Namespace(namespace)
	return n == nil || n.Capabilities == nil || n.allowsIngressPort(port)
}

// mayTake is like allowsPort, but a namespace keeps a port that it claimed before it was restricted.
func (p *portUsers) mayTake(namespace string, port int) bool {
	return p.snap.allowsPort(namespace, port) || slices.Contains(p.owners.OfPort(port).Namespaces, namespace)
}

func (p *portUsers) isAssigned(port int) bool { return p.owners.Listed[portName(port)] != nil }

// obstacle is the reason why a catch-all router is inactive.
type obstacle int

const (
	noObstacle obstacle = iota
	portOwned
	portNotAllowed
	portShared
)

// newRouter stands for the CreateIndex of a router that is not yet stored.
const newRouter = math.MaxUint64

// obstacle returns what keeps a catch-all router from a port. since is the CreateIndex of its job.
func (p *portUsers) obstacle(namespace string, since uint64, use portUse) obstacle {
	owner := p.owners.OfPort(use.port)
	switch {
	case !owner.Allows(namespace):
		return portOwned
	case p.isAssigned(use.port):
		return noObstacle
	case !p.mayTake(namespace, use.port):
		return portNotAllowed
	}

	// CheckRouters keeps later routes away. If both exist anyway, only turning off the router protects their requests.
	for other, otherSince := range p.since[use.port] {
		yields := other.kind.isCatchAll() && (len(owner.Namespaces) > 0 || otherSince > since)
		if other.namespace != namespace && use.kind.intercepts(other.kind) && !yields {
			return portShared
		}
	}
	return noObstacle
}

// reservedAgainst reports whether a new route may not use a port, because that is assigned to another namespace. The
// ports on which routes are served by default stay open to routes for hosts.
func (p *portUsers) reservedAgainst(namespace string, use portUse) bool {
	isDefault := func(e *EntryPoint) bool { return e.Default || entrypoint.Class(e.Name) != "" }
	common := entrypoint.IsWebPort(use.port) || slices.ContainsFunc(p.snap.meta.Ingress.WithPort(use.port), isDefault)
	if common && !use.kind.isCatchAll() {
		return false
	}
	return p.isAssigned(use.port) && !p.owners.OfPort(use.port).Allows(namespace)
}

// isIntercepted reports whether an active catch-all router of another namespace can receive a route's traffic.
func (p *portUsers) isIntercepted(namespace string, use portUse) bool {
	for other, since := range p.since[use.port] {
		competes := other.namespace != namespace && other.kind.intercepts(use.kind)
		if competes && p.obstacle(other.namespace, since, portUse{use.port, other.kind}) == noObstacle {
			return true
		}
	}
	return false
}

// CheckRouters returns an error if a job adds a router on a port that its namespace may not use. It may read the tags
// of all jobs, so it is not part of applying a registration. Routing resolves the conflicts that arise nevertheless.
func (s *Snapshot) CheckRouters(j *Job) error {
	uses := j.portUses(s.meta.Ingress)
	if old := s.Job(j.Namespace, j.ID); old != nil && len(uses) > 0 {
		released := func(use portUse) bool { return old.Stop && use.kind.isCatchAll() }
		existing := slices.DeleteFunc(old.portUses(s.meta.Ingress), released)
		uses = slices.DeleteFunc(uses, func(use portUse) bool { return slices.Contains(existing, use) })
	}
	if len(uses) == 0 {
		return nil
	}

	users := s.cachedPortUsers()
	for _, use := range uses {
		var reason string
		defaultCatchAll := use.kind.isCatchAll() && j.Namespace == NamespaceDefault
		switch {
		case use.kind.isCatchAll() && !users.mayTake(j.Namespace, use.port):
			reason = s.explainObstacle(portNotAllowed, j.Namespace, use.port)
		case users.reservedAgainst(j.Namespace, use):
			reason = portName(use.port) + " belongs to another namespace; choose another entry point"
		case !users.isAssigned(use.port) && users.isIntercepted(j.Namespace, use):
			reason = fmt.Sprintf("port %d belongs to another namespace, whose router without a host could receive "+
				"this job's connections; choose another entry point, or ask an operator to move that router, or to "+
				"accept this by assigning the port to both namespaces with %s", use.port,
				wording.InlineCommand("namespace apply --ingress-ports "+strconv.Itoa(use.port), "", "NAMESPACE"))
		case defaultCatchAll && users.obstacle(j.Namespace, newRouter, use) == portShared:
			reason = s.explainObstacle(portShared, j.Namespace, use.port)
		default:
			continue
		}
		return fmt.Errorf("register job %q: ingress: %s: %w", j.ID, reason, ErrConflict)
	}
	return nil
}

// interceptionWarnings returns a warning for each port that a job shares with another namespace's catch-all router.
func (s *Snapshot) interceptionWarnings(j *Job) (out []string) {
	users := s.cachedPortUsers()
	for _, use := range j.portUses(s.meta.Ingress) {
		if !use.kind.isCatchAll() && users.isIntercepted(j.Namespace, use) {
			out = append(out, fmt.Sprintf("ingress: another namespace has a router without a host on port %d, which "+
				"can receive connections that start idle or name no known host", use.port))
		}
	}
	return out
}

// explainObstacle describes portNotAllowed or portShared.
func (s *Snapshot) explainObstacle(o obstacle, namespace string, port int) string {
	cause := "another namespace has routes there, whose connections it could receive"
	if o == portNotAllowed {
		cause = fmt.Sprintf("static_ports of namespace %q does not include it", namespace)
	}

	ports := strconv.Itoa(port)
	for _, assigned := range cmp.Or(s.listedFor(namespace), &NamespaceIngress{}).Ports { // the flag replaces them
		ports += "," + strconv.Itoa(assigned)
	}
	return fmt.Sprintf("a router without a host takes all of port %d, but %s; name a host, choose another "+
		"entry point, or ask an operator to assign the port with %s", port, cause,
		wording.InlineCommand("namespace apply --ingress-ports "+ports, "", namespace))
}

// deactivateCatchAlls marks the catch-all routers of a service that may not have their ports.
func (r *Routing) deactivateCatchAlls(service ServiceKey, routes []serviceRoute) {
	for i := range routes {
		route := &routes[i]
		if route.IsHTTP() || route.unserved != "" {
			continue
		}

		for _, use := range streamUses(r.rules.config, &route.Route) {
			if !use.kind.isCatchAll() || route.inactive {
				break
			}
			o := r.cache.obstacle(r.snap, portQuery{service, route.Since, use})
			if o == portOwned {
				route.inactive, route.unserved = true, r.Belongs(portName(use.port))
			} else if o != noObstacle {
				route.inactive, route.unserved = true, r.snap.explainObstacle(o, service.Namespace, use.port)
			}
		}
	}
}
