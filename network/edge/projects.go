package edge

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// A task of a Compose project resolves its project's names, then those on its networks, and then the services of jobs
// that are no projects. It does not resolve the other services of other projects.

// projectIndex holds the services of Compose projects.
type projectIndex struct {
	byJob     map[state.JobKey][]*state.NetAliases
	byNetwork map[networkKey][]*state.NetAliases
}

// networkKey identifies a Compose network by Docker's name for it.
type networkKey struct{ namespace, name string }

func indexProjects(table *state.NetTable) projectIndex {
	index := projectIndex{map[state.JobKey][]*state.NetAliases{}, map[networkKey][]*state.NetAliases{}}
	for i := range table.Services {
		s := &table.Services[i]
		for k := range s.Aliases {
			a := &s.Aliases[k]
			if a.Scope == nil {
				continue
			}

			job := state.JobKey{Namespace: s.Namespace, ID: a.Job}
			index.byJob[job] = append(index.byJob[job], a)
			for name := range a.Scope.Networks {
				network := networkKey{s.Namespace, name}
				index.byNetwork[network] = append(index.byNetwork[network], a)
			}
		}
	}
	return index
}

// asker is the source of a query.
type asker struct {
	addr     netip.Addr
	job      state.JobKey        // the ID is "" on the host network
	services []*state.NetAliases // those of its job, if that is a project
}

// isLegacy reports whether the asker's project already ran when all services of a namespace could resolve each other.
func (c *asker) isLegacy() bool {
	return slices.ContainsFunc(c.services, func(a *state.NetAliases) bool { return a.Scope.Legacy })
}

// answerScoped is like Answer, but applies the networks of Compose projects. namespace and job are "" for a client on
// the host network.
func (z *Zone) answerScoped(q dns.Question, from netip.Addr, namespace, job string) (a Answer, authoritative bool) {
	if len(z.projects.byJob) == 0 {
		return z.Answer(q, namespace)
	}

	key := state.JobKey{Namespace: cmp.Or(namespace, defaultNamespace), ID: job}
	c := &asker{addr: from, job: key, services: z.projects.byJob[key]}
	name := strings.TrimSuffix(strings.ToLower(q.Name), ".")
	name, searched := strings.CutSuffix(name, "."+strings.ToLower(key.Namespace)+"."+Domain)
	s := z.service(name, key.Namespace)

	neighbor, replicas := z.findNeighbor(c, name)
	if neighbor != nil && q.Qtype != dns.TypeSRV && !c.reliesOn(s, neighbor) {
		return z.answerReplicas(q, from, replicas), true
	}

	hidden := c.hiddenJobs(s)
	switch {
	case len(hidden) == 0:
	case len(hidden) == len(providers(s)):
		return Answer{Rcode: dns.RcodeNameError}, searched
	default: // the service IP would also lead to the hidden ones
		if pods, usable := endpointsExcept(s, hidden); usable {
			return z.records(q, target{service: s, pods: pods}), true
		}
	}
	return z.Answer(q, namespace)
}

// closedProjects returns one group of each closed project, with only the fields that isClosed reads.
func closedProjects(i *state.NetIsolation) (groups []state.NetGroup) {
	for _, g := range i.Groups {
		if g.Closed && (len(groups) == 0 || groups[len(groups)-1].Job != g.Job) {
			groups = append(groups, state.NetGroup{Job: g.Job, Closed: true})
		}
	}
	return groups
}

func (z *Zone) isClosed(job state.JobKey) bool {
	matches := func(g state.NetGroup) bool { return g.Closed && g.Job == job }
	return z.table.Isolation != nil && slices.ContainsFunc(z.table.Isolation.Groups, matches)
}

// accepting returns those services of the asker's own job that accept its connections. In a closed project, the others
// must not take a name from a service that it can reach.
func (z *Zone) accepting(from netip.Addr, key aliasKey) []*state.NetAliases {
	job, entries := state.JobKey{Namespace: key.namespace, ID: key.job}, z.aliases[key]
	if len(entries) == 0 || !z.isClosed(job) {
		return entries
	}

	own := z.servicesAt(&asker{addr: from, job: job, services: z.projects.byJob[job]})
	return slices.DeleteFunc(slices.Clone(entries), func(a *state.NetAliases) bool {
		return a.Scope != nil && isApart(a.Scope, own)
	})
}

// isApart reports whether a service has networks of its own, and none of the others has joined one of them.
func isApart(scope *state.NetScope, others []*state.NetAliases) bool {
	if _, usesAnother := scope.Networks[state.NetworkBridge]; usesAnother {
		return false
	}

	for _, other := range others {
		for network := range other.Scope.Networks {
			if _, shared := scope.Networks[network]; shared {
				return false
			}
		}
	}
	return true
}

// findNeighbor returns the service that has a name on one of the asker's networks, or nil. If there are
// several, it prefers one that runs, and then the oldest project. The replicas include those of that project's other
// services with the name.
func (z *Zone) findNeighbor(c *asker, name string) (best *state.NetAliases, replicas []state.NetReplica) {
	byJob := map[string][]state.NetReplica{}
	var found []*state.NetAliases
	for _, own := range z.servicesAt(c) {
		for network := range own.Scope.Networks {
			short := strings.TrimSuffix(name, "."+strings.ToLower(network))
			for _, other := range z.projects.byNetwork[networkKey{c.job.Namespace, network}] {
				if named := replicasNamed(other, network, short); len(named) > 0 && !slices.Contains(found, other) {
					found, byJob[other.Job] = append(found, other), append(byJob[other.Job], named...)
				}
			}
		}
	}

	if len(found) == 0 {
		return nil, nil
	}
	best = slices.MinFunc(found, byClaim)
	return best, byJob[best.Job]
}

// servicesAt returns the services at the asker's address. A one-off task provides none, and gets all of its project's.
func (z *Zone) servicesAt(c *asker) (own []*state.NetAliases) {
	isAsker := func(r state.NetReplica) bool { return slices.Contains(z.appendPods(nil, r.Pods), c.addr) }
	for _, a := range c.services {
		if slices.ContainsFunc(a.Replicas, isAsker) {
			own = append(own, a)
		}
	}

	if own == nil {
		return c.services
	}
	return own
}

// replicasNamed returns the replicas of a service that have a name on a network: all of them for an alias, and one for
// JOB-SERVICE-NUMBER. The first alias is the service's own name.
func replicasNamed(a *state.NetAliases, network, name string) []state.NetReplica {
	aliases := a.Scope.Networks[network]
	if slices.Contains(aliases, name) {
		return a.Replicas
	}

	alias, number := cutContainerName(name, a.Job)
	at := slices.IndexFunc(a.Replicas, func(r state.NetReplica) bool { return r.Index == number-1 })
	if at < 0 || slices.Index(aliases, alias) != 0 {
		return nil
	}
	return a.Replicas[at : at+1]
}

// byClaim orders services by their claim to a name that they share.
func byClaim(a, b *state.NetAliases) int {
	idle := func(s *state.NetAliases) int {
		if slices.ContainsFunc(s.Replicas, func(r state.NetReplica) bool { return len(r.Pods) > 0 }) {
			return 0
		}
		return 1
	}
	return cmp.Or(idle(a)-idle(b), cmp.Compare(a.Scope.Since, b.Scope.Since), strings.Compare(a.Job, b.Job),
		slices.Compare(a.Names, b.Names))
}

// reliesOn reports whether a name meant only the service s, which may be nil, before a new neighbor took it as well.
func (c *asker) reliesOn(s *state.NetService, neighbor *state.NetAliases) bool {
	return c.isLegacy() && !neighbor.Scope.Legacy && len(providers(s)) == 1 && len(c.hiddenJobs(s)) == 0
}

// hiddenJobs returns the projects that the asker does not reach through the name of a service. s may be nil.
func (c *asker) hiddenJobs(s *state.NetService) (jobs []string) {
	if s == nil {
		return nil
	}

	add := func(job string, legacy, shared bool) {
		if job != c.job.ID && !slices.Contains(jobs, job) && !c.reaches(s, legacy, shared) {
			jobs = append(jobs, job)
		}
	}
	for i := range s.Aliases {
		if a := &s.Aliases[i]; a.Scope != nil {
			add(a.Job, a.Scope.Legacy, isOnSharedNetwork(a))
		}
	}

	// A service on the host network has no aliases.
	for _, d := range cmp.Or(s.Catalog, &state.NetCatalog{}).Details {
		if _, onHost := d.Meta[state.MetaNetworkPrefix+state.NetworkHost]; onHost {
			add(d.JobID, d.Meta[state.MetaScoped] == "", true)
		}
	}
	return jobs
}

// reaches reports whether the name of s leads the asker to a project's service with which it shares no network. legacy
// is NetScope.Legacy, and shared is set if that service is not only on its project's own networks.
func (c *asker) reaches(s *state.NetService, legacy, shared bool) bool {
	alone := len(providers(s)) == 1
	if len(c.services) > 0 {
		return alone && legacy && c.isLegacy()
	}

	// Other jobs have no networks. Where a name is ambiguous, they get the services that are meant to be shared.
	return alone || shared
}

// isOnSharedNetwork reports whether a service is on a network that is not named after its project.
func isOnSharedNetwork(a *state.NetAliases) bool {
	for network, aliases := range a.Scope.Networks {
		if len(aliases) > 0 && !strings.HasPrefix(network, a.Job+"_") {
			return true
		}
	}
	return false
}

// providers returns the jobs that have aliases or instances of a service. s may be nil.
func providers(s *state.NetService) (jobs []string) {
	if s == nil {
		return nil
	}

	for _, a := range s.Aliases {
		jobs = append(jobs, a.Job)
	}
	if s.Catalog != nil {
		for _, d := range s.Catalog.Details {
			jobs = append(jobs, d.JobID)
		}
	}
	slices.Sort(jobs)
	return slices.Compact(jobs)
}

// endpointsExcept returns the endpoints of a service that belong to none of the jobs. usable is false if one of them
// listens on another port than the service IP, so that clients cannot connect to it directly.
func endpointsExcept(s *state.NetService, jobs []string) (pods []state.Endpoint, usable bool) {
	pods = []state.Endpoint{}
	for _, e := range s.Endpoints {
		if !slices.Contains(jobs, detailsOf(s, e).JobID) {
			pods = append(pods, e)
		}
	}
	return pods, !slices.ContainsFunc(pods, func(e state.Endpoint) bool { return e.Listen != e.Port })
}
