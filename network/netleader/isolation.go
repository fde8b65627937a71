package netleader

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// isolationIndex tracks the changes of the table's Isolation. Those of a job's part are frequent, and are derived and
// sent alone. A change of what all jobs share replaces the whole.
type isolationIndex struct {
	wholeAt uint64                    // index of the last replacement
	level   int                       // the feature level at that index
	named   map[state.JobKey][]string // Job.NamedByRouters at that index
	jobs    map[state.JobKey]uint64   // index of the last possible change of each part since then
}

// updateIsolation adds the changes of the table's Isolation to u. It must be called after updateNodes.
func (t *Table) updateIsolation(snap *state.Snapshot, u *state.NetUpdate) {
	if t.sharedIsolationIsStale(snap, u) {
		u.Isolation, t.isolation = snap.NetIsolation(), newIsolationIndex(snap)
		return
	}

	current := t.table.Isolation
	for _, k := range t.dirtyParts(snap) {
		if before, after := current.Of(k), snap.JobIsolation(current, k); !before.IsEmpty() || !after.IsEmpty() {
			u.JobIsolation = append(u.JobIsolation, after)
			t.isolation.jobs[k] = u.Index // even if unchanged: another server may have sent an intermediate state
		}
	}
}

func newIsolationIndex(snap *state.Snapshot) isolationIndex {
	named := map[state.JobKey][]string{}
	for j := range snap.Jobs() {
		if names := j.NamedByRouters(); len(names) > 0 {
			named[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = names
		}
	}
	return isolationIndex{snap.Index(), snap.Level(), named, map[state.JobKey]uint64{}}
}

func (t *Table) sharedIsolationIsStale(snap *state.Snapshot, u *state.NetUpdate) bool {
	current := t.table.Isolation
	switch {
	case current == nil, snap.RoutePolicyIndex() > t.table.Index, snap.Level() != t.isolation.level:
		return true
	case current.NoOutbound != snap.NoOutbound(), u.Ingress != t.table.Ingress, len(u.GoneNodes) > 0:
		return true
	case len(t.isolation.jobs) > snap.JobCount()+maxTombstones:
		return true
	}
	return current.ClosedPorts != nil && t.closedPortsAreStale(snap, current.ClosedPorts)
}

// closedPortsAreStale reports whether the addresses of the nodes or the services that routers name have changed.
func (t *Table) closedPortsAreStale(snap *state.Snapshot, current *state.NetClosedPorts) bool {
	for id := range snap.NodesDirtySince(t.table.Index) {
		if n := snap.Node(id); n == nil || !slices.Equal(n.OtherAddresses(), current.Addresses[n.Number]) {
			return true
		}
	}

	for k := range snap.JobsDirtySince(t.table.Index) {
		if !slices.Equal(snap.Job(k.Namespace, k.ID).NamedByRouters(), t.isolation.named[k]) {
			return true
		}
	}
	return false
}

// dirtyParts returns the sorted jobs whose parts may have changed. That of a project also has the pods of its runs and
// one-off jobs, and of the jobs that it admits.
func (t *Table) dirtyParts(snap *state.Snapshot) []state.JobKey {
	dirty, families := map[state.JobKey]bool{}, map[state.JobKey]bool{}
	for k := range snap.JobsDirtySince(t.table.Index) {
		dirty[k], families[k] = true, true

		// The job may be gone, so only its ID tells which others it may be derived from.
		for i, c := range k.ID {
			if c == '/' || c == '-' {
				families[state.JobKey{Namespace: k.Namespace, ID: k.ID[:i]}] = true
			}
		}
	}

	hasChanged := func(k state.JobKey) bool { return families[k] }
	for i := range t.table.Isolation.Groups {
		if g := &t.table.Isolation.Groups[i]; hasChanged(g.Job) || slices.ContainsFunc(g.Admits, hasChanged) {
			dirty[g.Project()] = true
		}
	}
	return slices.SortedFunc(maps.Keys(dirty), state.JobKey.Compare)
}

// addIsolation adds the changes after an index to a node's update. byJob is set if the node understands parts.
func (t *Table) addIsolation(u *state.NetUpdate, index uint64, byJob bool) {
	var changed []state.JobKey
	for k, at := range t.isolation.jobs {
		if at > index {
			changed = append(changed, k)
		}
	}
	if t.isolation.wholeAt > index || (len(changed) > 0 && !byJob) {
		u.Isolation = t.table.Isolation
		return
	}

	slices.SortFunc(changed, state.JobKey.Compare)
	for _, k := range changed {
		u.JobIsolation = append(u.JobIsolation, t.table.Isolation.Of(k))
	}
}
