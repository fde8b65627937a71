package state

import (
	"slices"
	"strings"
	"time"
)

// volumeCensus collects which namespaces use which volume names.
type volumeCensus struct {
	nodes    []*Node
	offered  []string            // names of the created volumes and the agents' host volumes
	current  map[string][]string // by jobs, also stopped ones, and by allocations that may still run
	past     map[string][]string // by older job versions, and for indexes above the current count
	patterns map[string][]string
}

// adoptVolumes assigns every volume to the namespaces that use it when the cluster reaches ownersLevel. The keys remain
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
	for j := range s.versions.all() {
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

// ReceivesVolume reports whether a volume, whose data is in a directory of one node, is being moved to another.
func (s *Snapshot) ReceivesVolume(receiver, from, dir string) bool {
	for v := range s.Volumes() {
		if v.NodeID == from && v.Dir == dir && v.Copy != nil && v.Copy.NodeID == receiver {
			return true
		}
	}
	return false
}

// ReceivesDisk reports whether a node is starting an allocation that inherits the ephemeral disk of an earlier
// allocation on another node.
func (s *Snapshot) ReceivesDisk(receiver, from, allocID string) bool {
	old := s.Alloc(allocID)
	if old == nil || old.NodeID != from {
		return false
	}
	for a := range s.AllocsByJob(old.Namespace, old.JobID) {
		if a.NodeID == receiver && a.ClientStatus == ClientPending && s.Live(a) && s.migratesFrom(a, old) {
			return true
		}
	}
	return false
}

// migratesFrom reports whether a is a successor of old in the same slot, and its group migrates ephemeral disks.
func (s *Snapshot) migratesFrom(a, old *Alloc) bool {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || a.TaskGroup != old.TaskGroup || a.Index != old.Index || a.CreateIndex <= old.CreateIndex {
		return false
	}
	g := j.Group(a.TaskGroup)
	return g != nil && g.EphemeralDisk.Migrate
}

// restoreImagesWithin is how long after a restore workers can add the images that the restored state lacks.
const restoreImagesWithin = int64(15 * time.Minute)

// MayRestoreImages reports whether a node may add an image that the state does not have, without a user's import. A
// worker may do so only shortly after a restore: the image's name would take precedence over the registry's.
func (s *Snapshot) MayRestoreImages(nodeID string, now int64) bool {
	return s.MayServe(nodeID) || s.meta.RestoredAt != 0 && now-s.meta.RestoredAt < restoreImagesWithin
}
