package state

import (
	"maps"
	"slices"
	"sync"
)

// labels returns what other jobs search a job by: its route keys, its CSI plugins and its static ports.
func (j *Job) labels() []string {
	all := append(j.routeKeys(), j.pluginLabels()...)
	for _, port := range j.staticPorts() {
		all = append(all, staticLabel(portName(port)))
	}
	return all
}

// storedLabels is like labels for a row. Any number of stopped jobs may have the same route, and none conflicts.
func (j *Job) storedLabels() []string {
	if j.Stop {
		return j.pluginLabels()
	}
	return j.labels()
}

func staticLabel(portKey string) string { return "static " + portKey }

// conflictLabels returns the labels of the jobs that may conflict with the given route keys and static ports.
func conflictLabels(routed, static []string) []string {
	all := slices.Concat(routed, static)
	for _, key := range routed {
		all = append(all, staticLabel(key))
	}
	return all
}

// warningCache holds what the warnings of every job in a stack derive from a whole snapshot. Apply must not use it,
// because its snapshot still changes.
type warningCache struct {
	lentOnce, ownersOnce, portsOnce sync.Once

	lent   Lent
	owners *HostOwners
	ports  *portUsers
}

// lentFor is like Lent. The caller may add to the namespaces of the given jobs only.
func (s *Snapshot) lentFor(jobs ...*Job) Lent {
	c := s.warnings
	c.lentOnce.Do(func() { c.lent = s.Lent() })

	all, copied := maps.Clone(c.lent), map[string]bool{}
	for _, j := range jobs {
		if !copied[j.Namespace] {
			all[j.Namespace], copied[j.Namespace] = maps.Clone(all[j.Namespace]), true
		}
	}
	return all
}

// cachedOwners is like HostOwners. The result must not be modified.
func (s *Snapshot) cachedOwners() *HostOwners {
	c := s.warnings
	c.ownersOnce.Do(func() { c.owners = s.HostOwners() })
	return c.owners
}

// cachedPortUsers is like portUsers.
func (s *Snapshot) cachedPortUsers() *portUsers {
	c := s.warnings
	c.portsOnce.Do(func() { c.ports = s.portUsers() })
	return c.ports
}
