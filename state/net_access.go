package state

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// With UpdateStrategy.ImmediateAccess, the current version of a group decides who reaches its outdated allocations.
// Servers apply its routes to their offers, and nodes apply its network policy and ports from NetTable.Access.

// NetAccess overrides the network policy and the ports of a group's outdated allocations.
type NetAccess struct {
	Job     JobKey
	Group   string
	Version uint64   // it applies to this job version and all earlier ones
	Callers *Callers `json:",omitempty"` // nil allows all callers
	Closed  []Port   `json:",omitempty"` // static ports that are no longer published
}

// Published returns those ports of an outdated allocation that are still published.
func (x *NetAccess) Published(ports []AllocPort) []AllocPort {
	return slices.DeleteFunc(slices.Clone(ports), func(port AllocPort) bool {
		return slices.ContainsFunc(x.Closed, func(closed Port) bool {
			return closed.Label == port.Label && closed.Value == port.HostPort
		})
	})
}

func accessDigest(all []NetAccess) uint64 {
	if len(all) == 0 {
		return 0
	}
	sum := newHasher()
	_ = json.NewEncoder(sum).Encode(all) // never fails
	return sum.Sum64()
}

func (j *Job) hasImmediateAccess() bool {
	return j != nil && slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return j.controlsAccess(&g) })
}

// controlsAccess reports whether a group of the job decides who reaches its outdated allocations.
func (j *Job) controlsAccess(g *TaskGroup) bool {
	return g.Update.ImmediateAccess || g.Pod != nil || j.PolicyChanged
}

// accessGroup returns the group of j that controls access to a group of an older version, or nil. Either job may be
// nil.
func (j *Job) accessGroup(old *Job, group string) *TaskGroup {
	if j == nil || old == nil || old.Version == j.Version && j.Hold == nil {
		return nil
	}

	g := j.Group(group)
	if len(j.TaskGroups) == 1 && len(old.TaskGroups) == 1 { // it may have been renamed
		g = &j.TaskGroups[0]
	}
	if g == nil || !j.controlsAccess(g) {
		return nil
	}
	return g
}

// NetAccess returns the overrides that a job's allocations need, at most one for each group.
func (s *Snapshot) NetAccess(k JobKey) (all []NetAccess) {
	j := s.servingJob(k.Namespace, k.ID)
	if !j.hasImmediateAccess() {
		return nil
	}

	if j.PolicyChanged {
		for _, g := range j.TaskGroups {
			all = append(all, NetAccess{Job: k, Group: g.Name, Version: j.Version, Callers: g.Callers(j.Namespace)})
		}
	}
	for _, old := range s.JobVersions(k.Namespace, k.ID) { // newest first
		for i := range old.TaskGroups {
			if g := j.accessGroup(old, old.TaskGroups[i].Name); g != nil {
				all = addAccess(all, old, &old.TaskGroups[i], g)
			}
		}
	}

	// After a failed deployment, replacements run an old version, and must be restricted from their start.
	if j.Rollout.Failed() || (j.PolicyChanged || j.Hold != nil) && !j.Stop {
		return all
	}
	return slices.DeleteFunc(all, func(x NetAccess) bool { return !s.needsAccess(x) })
}

// addAccess adds the differences between a group of an old job version and the current one to the overrides.
func addAccess(all []NetAccess, old *Job, before, current *TaskGroup) []NetAccess {
	closed := slices.DeleteFunc(slices.Clone(before.network().ReservedPorts), func(p Port) bool {
		return slices.ContainsFunc(current.network().ReservedPorts, func(kept Port) bool {
			return kept.Value == p.Value && kept.HostNetwork == p.HostNetwork &&
				protocolsOverlap(kept.Protocol, p.Protocol)
		})
	})
	if len(closed) == 0 && slices.Equal(before.AllowFrom(), current.AllowFrom()) {
		return all
	}

	if i := slices.IndexFunc(all, func(x NetAccess) bool { return x.Group == before.Name }); i >= 0 {
		all[i].Closed = append(all[i].Closed, closed...)
		return all
	}
	return append(all, NetAccess{Job: JobKey{old.Namespace, old.ID}, Group: before.Name, Version: old.Version,
		Callers: current.Callers(old.Namespace), Closed: closed})
}

// needsAccess reports whether an override applies to an allocation that has not exited.
func (s *Snapshot) needsAccess(x NetAccess) bool {
	for a := range s.AllocsByJob(x.Job.Namespace, x.Job.ID) {
		if a.TaskGroup == x.Group && a.JobVersion <= x.Version && !a.TerminalClient() {
			return true
		}
	}
	return false
}

// offeredServices is like servicesOf, with the routes and the network policy that are in effect.
func (s *Snapshot) offeredServices(a *Alloc) groupServices {
	defs := s.servicesOf(a)
	if defs.group == nil {
		return defs
	}
	own := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	current := s.servingJob(a.Namespace, a.JobID).accessGroup(own, a.TaskGroup)
	if current == nil {
		return defs
	}

	if current.replacesServicesOf(defs.group) {
		defs.services = current.servicesFor(defs.group.Pod)
	} else {
		for i, next := range successorBlocks(defs.services, current.AllServices()) {
			block := &defs.services[i]
			next = cmp.Or(next, &Service{Selector: block.Selector})
			block.Tags, block.CanaryTags, block.Ingress = next.Tags, next.CanaryTags, next.Ingress
			block.Selector = next.Selector
		}
	}

	if !slices.Equal(defs.group.AllowFrom(), current.AllowFrom()) {
		network := *defs.group.network()
		network.AllowFrom = current.AllowFrom()
		defs.group = new(*defs.group)
		defs.group.Networks = []Network{network}
	}
	return defs
}

// blockID identifies a port of a service across job versions.
type blockID struct {
	name, port string
	listen     int
}

func (s *Service) blockID() blockID { return blockID{s.Name, s.PortLabel, s.Listen} }

func blocksByID(all []Service) map[blockID]*Service {
	byID := map[blockID]*Service{}
	for i := range all {
		byID[all[i].blockID()] = &all[i]
	}
	return byID
}

// successorBlocks returns, for each old service block, the current one whose routes it serves, or nil. If the ports of
// a service change, a number may get another purpose, so a block is then recognized only by its routes.
func successorBlocks(old, current []Service) []*Service {
	before, after := blocksByID(old), blocksByID(current)
	changed := map[string]bool{}
	for id := range before {
		changed[id.name] = changed[id.name] || after[id] == nil
	}

	successors, taken := make([]*Service, len(old)), make([]bool, len(current))
	for i := range old {
		own := old[i].blockID()
		for k := range current {
			id := current[k].blockID()
			matches := id == own
			if changed[own.name] {
				moved := (id.name == own.name || id.port == own.port) && before[id] == nil
				matches = (matches || moved) && current[k].keepsRoutesOf(&old[i])
			}

			if matches && !taken[k] {
				successors[i], taken[k] = &current[k], true
				break
			}
		}
	}
	return successors
}

// keepsRoutesOf reports whether an old block has routes, and s has its ingress block and all of its tags, in order.
func (s *Service) keepsRoutesOf(old *Service) bool {
	missing := old.Tags
	for _, tag := range s.Tags {
		if len(missing) > 0 && tag == missing[0] {
			missing = missing[1:]
		}
	}
	if len(missing) > 0 {
		return false
	}

	if old.Ingress != nil {
		return s.Ingress != nil && s.Ingress.equal(*old.Ingress)
	}
	return slices.ContainsFunc(old.Tags, func(tag string) bool { return strings.Contains(tag, ".routers.") })
}

// clientsOf returns the allocations that a network policy admits by listing a service. These include the outdated ones
// of a group that gains the service, because the policy may take effect before they are replaced.
func (s *Snapshot) clientsOf(k ServiceKey) (all []*Alloc) {
	for _, o := range s.Offers(k.Namespace, k.Name) {
		all = append(all, o.Alloc)
	}

	for _, id := range cmp.Or(s.ServiceName(k.Namespace, k.Name), &ServiceName{}).Jobs {
		all = append(all, s.oneOffClients(k, id)...)
		j := s.servingJob(k.Namespace, id)
		if !j.hasImmediateAccess() {
			continue
		}

		for a := range s.AllocsByJob(k.Namespace, id) {
			old := s.JobVersion(k.Namespace, id, a.JobVersion)
			g := j.accessGroup(old, a.TaskGroup)
			isListed := func(def Service) bool {
				return def.Name == k.Name && def.includes(a.Index) && def.identifies(old.Group(a.TaskGroup))
			}
			if g != nil && !s.isGone(a) && slices.ContainsFunc(g.AllServices(), isListed) {
				all = append(all, a)
			}
		}
	}
	return all
}

// identifies reports whether a policy that lists the service admits the allocations of an older group, which may be
// nil. A selector limits them only in a service that exists for policies alone, because others select backends.
func (s *Service) identifies(old *TaskGroup) bool {
	return s.PortLabel != "" || s.Headless || s.Selector == nil || old == nil || old.Pod == nil ||
		s.Selector.matches(old.Pod)
}
