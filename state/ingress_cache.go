package state

import "slices"

// RoutingCache records how the routes of services depend on other namespaces and on the versions of the nodes. The zero
// value is ready to use.
type RoutingCache struct {
	ports     *portUsers // nil until a route needs it
	obstacles map[portQuery]obstacle

	oldAgents *bool               // the result of hasOldAgents; nil until a route needs it
	versioned map[ServiceKey]bool // the services whose routes depend on it
}

type portQuery struct {
	service ServiceKey
	since   uint64
	use     portUse
}

// Routing is like Snapshot.Routing for a sequence of snapshots. outdated lists the services whose routes were derived
// from an earlier one, and have changed although their own jobs may be the same.
func (c *RoutingCache) Routing(s *Snapshot, lent Lent) (r *Routing, outdated []ServiceKey) {
	if len(c.obstacles) == 0 {
		c.ports = nil
	} else if s.portsChangedSince(c.ports.snap.Index()) {
		c.ports = s.portUsers()
		for q, before := range c.obstacles {
			gone := s.ServiceName(q.service.Namespace, q.service.Name) == nil
			if gone || c.ports.obstacle(q.service.Namespace, q.since, q.use) != before {
				delete(c.obstacles, q)
				outdated = append(outdated, q.service)
			}
		}
	}

	if c.oldAgents != nil && *c.oldAgents != s.hasOldAgents() {
		for service := range c.versioned {
			outdated = append(outdated, service)
		}
		c.oldAgents, c.versioned = nil, nil
	}

	r = s.Routing(lent, nil)
	r.cache = c
	return r, outdated
}

func (s *Snapshot) portsChangedSince(index uint64) bool {
	for range s.JobsDirtySince(index) {
		return true
	}
	return s.HostOwnersIndex() > index || s.DirtyFloor() > index
}

func (c *RoutingCache) obstacle(s *Snapshot, q portQuery) obstacle {
	if c.ports == nil {
		c.ports, c.obstacles = s.portUsers(), map[portQuery]obstacle{}
	}
	c.obstacles[q] = c.ports.obstacle(q.service.Namespace, q.since, q.use)
	return c.obstacles[q]
}

// hasOldAgents reports whether routes may reach an agent below level 5.
func (s *Snapshot) hasOldAgents() bool {
	for n := range s.Nodes() {
		if n.Level < 5 && n.Status != NodeStatusDown {
			return true
		}
	}
	return s.meta.Level < 5
}

// forOldAgents reports whether the routes of a service must do without the fields of level 5.
func (r *Routing) forOldAgents(service ServiceKey) bool {
	c := r.cache
	if c.oldAgents == nil {
		c.oldAgents, c.versioned = new(r.snap.hasOldAgents()), map[ServiceKey]bool{}
	}
	c.versioned[service] = true
	return *c.oldAgents
}

// dropNewOptions removes the options of level 5 from routes, if an agent would compute another digest without them.
func (r *Routing) dropNewOptions(service ServiceKey, routes []serviceRoute) {
	isNew := func(m Middleware) bool { return m.Compression != nil || m.STSNeedsTLS }
	for i := range routes {
		if all := routes[i].Middlewares; slices.ContainsFunc(all, isNew) && r.forOldAgents(service) {
			for k := range all {
				all[k].Compression, all[k].STSNeedsTLS = nil, false
			}
		}
	}
}
