package state

import (
	"slices"
	"strings"
)

// volumeCensus collects which namespaces use which volume names.
type volumeCensus struct {
	nodes    []*Node
	offered  []string            // names of the created volumes and the agents' host volumes
	current  map[string][]string // by jobs, also stopped ones, and by allocations that may still run
	past     map[string][]string // by older job versions, and for indexes above the current count
	patterns map[string][]string
}

// adoptVolumes assigns every volume to the namespaces that use it when the cluster reaches level 4. The keys remain
// the bare names, so no data moves.
func (t *tx) adoptVolumes() {
	c := t.next.takeVolumeCensus()
	for name, namespaces := range c.past {
		if c.current[name] == nil {
			c.current[name] = namespaces
		}
	}
	for _, name := range sortedKeys(c.current) {
		o := &VolumeOwner{Name: name, Key: name}
		o.Namespace, o.SharedWith = firstOwner(c.current[name])
		t.putOwner(o)
	}
	for _, pattern := range sortedKeys(c.patterns) {
		o := &VolumeOwner{Name: pattern}
		o.Namespace, o.SharedWith = firstOwner(c.patterns[pattern])
		t.putOwner(o)
	}
	for _, old := range slices.Collect(t.next.Volumes()) {
		v := *old
		v.Namespace = t.next.VolumeOwner(v.Name).Namespaces()[0]
		t.putVolume(&v)
	}
}

func (s *Snapshot) takeVolumeCensus() *volumeCensus {
	c := &volumeCensus{nodes: slices.Collect(s.Nodes()),
		current: map[string][]string{}, past: map[string][]string{}, patterns: map[string][]string{}}
	for _, n := range c.nodes {
		c.offered = append(c.offered, sortedKeys(n.HostVolumes)...)
	}
	c.offered = sortedSet(c.offered)
	for j := range versionRows(s).all() {
		now := s.Job(j.Namespace, j.ID)
		inUse := now != nil && now.Version == j.Version
		for a := range s.AllocsByJob(j.Namespace, j.ID) {
			if inUse = inUse || a.JobVersion == j.Version && s.mayRun(a); inUse {
				break
			}
		}
		into := c.past
		if inUse {
			into = c.current
		}
		for i := range j.TaskGroups {
			c.addGroup(into, j, &j.TaskGroups[i])
		}
	}
	return c
}

func (c *volumeCensus) addGroup(into map[string][]string, j *Job, g *TaskGroup) {
	requests := j.VolumeRequests(g)
	if slices.ContainsFunc(requests, func(r VolumeRequest) bool { return r.Dynamic() }) && len(c.nodes) > 0 {
		requests = nil
		for _, n := range c.nodes {
			requests = append(requests, j.volumeRequestsOn(g, n)...)
		}
	}
	for _, r := range requests {
		if r.Named() && (r.PerAlloc || r.Dynamic()) {
			addVolumeUser(c.patterns, r.pattern(), j.Namespace)
		}
		if r.Dynamic() {
			continue
		}
		for _, name := range r.Names(g.Count) {
			addVolumeUser(into, name, j.Namespace)
		}
		for _, name := range c.offered {
			if r.PerAlloc && (strings.HasPrefix(name, r.Source+"[") || r.Named() && matchesPattern(r.pattern(), name)) {
				addVolumeUser(c.past, name, j.Namespace)
			}
		}
	}
}

func addVolumeUser(users map[string][]string, name, namespace string) {
	if checkWideName(name, forbiddenInDirName) == nil && !slices.Contains(users[name], namespace) {
		users[name] = append(users[name], namespace)
	}
}
