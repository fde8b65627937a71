package state

import (
	"regexp"
	"slices"
	"sync"
)

// NetAliases holds the DNS aliases that one job defines for a service, and the allocations that they resolve to.
type NetAliases struct {
	Job     string
	Names   []string
	Ready   []NetPod `json:",omitempty"`
	Unready []NetPod `json:",omitempty"` // placed and not stopping, but not ready
	// Replicas is set with Network.DockerDNS. Level 5 agents ignore it, so it is part of NetCatalog.Digest.
	Replicas []NetReplica `json:",omitempty"`
	// Scope is set for a service of a Compose project. Level 6 agents ignore it, so it is part of NetCatalog.Digest.
	Scope *NetScope `json:",omitempty"`
}

// aliasSyntax matches the container names that Docker accepts.
var aliasSyntax = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\w[\w-]{0,62}(\.[\w-]{1,63})*$`)
})

const maxAliasBytes = 253

// IsAlias reports whether a name is valid in Service.Aliases.
func IsAlias(name string) bool { return len(name) <= maxAliasBytes && aliasSyntax().MatchString(name) }

func (v validation) aliases(field string, names []string) {
	v.atMost(field, len(names), maxTags)
	for _, name := range names[:min(len(names), maxTags)] {
		if !IsAlias(name) {
			v.errorf(field, "%q is not a DNS name: use letters, digits, hyphens and underscores, separated by dots",
				truncate(name, maxNameBytes))
		}
	}
}

// hasAliases reports whether a service of the job has aliases, which need level 4.
func (j *Job) hasAliases() bool {
	has := func(s Service) bool { return len(s.Aliases) > 0 }
	return j != nil && slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return slices.ContainsFunc(g.Services, has) ||
			slices.ContainsFunc(g.Tasks, func(t Task) bool { return slices.ContainsFunc(t.Services, has) })
	})
}

// netAliases returns the aliases of a service, given its offers. Aliases without allocations are listed too, so that
// they do not resolve to another job's service of the same name.
func (s *Snapshot) netAliases(row *ServiceName, offers []Offer) (out []NetAliases) {
	entry := func(job string, g *TaskGroup, def *Service) *NetAliases {
		names := def.Aliases
		i := slices.IndexFunc(out, func(a NetAliases) bool { return a.Job == job && slices.Equal(a.Names, names) })
		if i < 0 {
			i = len(out)
			out = append(out, NetAliases{Job: job, Names: names, Scope: s.netScope(row.Namespace, job, def)})
		}
		if g.UsesDockerDNS() && out[i].Replicas == nil {
			out[i].Replicas = s.netReplicas(row, job, offers)
		}
		return &out[i]
	}
	for _, id := range row.Jobs {
		j := s.servingJob(row.Namespace, id)
		j.eachAliases(row.Name, func(g *TaskGroup, def *Service) { entry(id, g, def) })
	}
	for i := range offers {
		o := &offers[i]
		if !s.hasAliasedPod(o) {
			continue
		}
		if o.TerminalDesired() {
			if o.Group.UsesDockerDNS() {
				entry(o.JobID, o.Group, o.Service)
			}
			continue
		}

		a := entry(o.JobID, o.Group, o.Service)
		pod := NetPod{s.Node(o.NodeID).Number, int(o.Slot)}
		if o.Why == "" {
			a.Ready = append(a.Ready, pod)
		} else {
			a.Unready = append(a.Unready, pod)
		}
	}
	return out
}

// hasAliasedPod reports whether an instance has aliases and an address that they can resolve to.
func (s *Snapshot) hasAliasedPod(o *Offer) bool {
	return len(o.Service.Aliases) > 0 && o.Slot > 0 && s.nodeMayBeUp(o.NodeID) &&
		o.Group.ListensInside(o.Service.TaskName)
}

// eachAliases visits each service block that has the name and aliases. With Network.DockerDNS, that includes a
// stopped job, whose last tasks must not reach another job's service.
func (j *Job) eachAliases(service string, visit func(g *TaskGroup, def *Service)) {
	if !j.hasAliases() {
		return
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !j.InService() && !g.UsesDockerDNS() {
			continue
		}
		for _, s := range g.sharedServices() {
			if s.Name == service && len(s.Aliases) > 0 {
				visit(g, &s)
			}
		}
	}
}

func aliasDigest(k ServiceKey, all []NetAliases) uint64 {
	if len(all) == 0 {
		return 0
	}
	s := newHasher()
	s.texts(k.Namespace, k.Name)
	for _, a := range all {
		s.texts(a.Job)
		s.texts(a.Names...)
		s.numbers(len(a.Ready), len(a.Unready))
		for _, p := range slices.Concat(a.Ready, a.Unready) {
			s.numbers(p.Node, p.Slot)
		}
	}
	return s.Sum64()
}
