package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// budgetKey identifies the allocations that share a budget. A group's canaries have a separate budget.
type budgetKey struct {
	group  string
	canary bool
}

// restartBudget applies a group's disruption budget to in-place changes: at most update.max_parallel replicas may be
// unavailable at a time. A grant makes its allocation unavailable until the node has applied it (see
// state.Snapshot.Updating), so deployments and drains, which use budget, see it too.
type restartBudget struct {
	snap     *state.Snapshot
	job      *state.Job
	group    *state.TaskGroup
	replicas map[replicaKey]*replica
	needs    map[*state.Alloc]need
	granted  map[*state.Alloc]bool

	vacant   int // replicas without an allocation that is desired to run
	unready  int // replicas with such allocations, none of which is ready
	unproven int // replicas that are ready, but have not become healthy since their last change
}

// replicaKey identifies a replica: by its node in a system job, otherwise by its index.
type replicaKey struct {
	index int
	node  string
}

// replica holds the allocations of one replica. There are two while one replaces the other.
type replica struct {
	live   []*state.Alloc
	ready  []*state.Alloc
	proven []*state.Alloc // a subset of ready
}

func newRestartBudget(snap *state.Snapshot, j *state.Job, key budgetKey, needs map[*state.Alloc]need) *restartBudget {
	b := &restartBudget{snap: snap, job: j, group: j.Group(key.group), replicas: map[replicaKey]*replica{},
		needs: needs, granted: map[*state.Alloc]bool{}}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != key.group || a.Canary != key.canary || !b.isDesired(a) {
			continue
		}
		r := b.replicas[b.keyOf(a)]
		if r == nil {
			r = &replica{}
			b.replicas[b.keyOf(a)] = r
		}
		if a.IsToRun() && snap.ClientStatus(a) != state.ClientLost {
			r.live = append(r.live, a)
		}
		if !snap.Ready(a) || snap.Updating(a) {
			continue
		}
		r.ready = append(r.ready, a)
		if needs[a] == needsChange || !b.isUnproven(a) {
			r.proven = append(r.proven, a)
		}
	}
	for _, r := range b.replicas {
		b.count(r, 1)
	}
	return b
}

func (b *restartBudget) keyOf(a *state.Alloc) replicaKey {
	if state.OnEveryNode(b.job.Type) {
		return replicaKey{node: a.NodeID}
	}
	return replicaKey{index: a.Index}
}

// isDesired reports whether an allocation's replica should be available. A replica that was never placed has no
// allocation and therefore does not use the budget.
func (b *restartBudget) isDesired(a *state.Alloc) bool {
	switch {
	case a.Canary:
		return !a.TerminalDesired()
	case state.RunsToEnd(b.job.Type):
		return a.IsToRun()
	case state.OnEveryNode(b.job.Type):
		return b.snap.ClientStatus(a) != state.ClientLost && !(a.TerminalDesired() && a.TerminalClient())
	}
	return a.Index < b.job.CountInForce(b.group)
}

// isUnproven reports whether a ready allocation has yet to show that its current configuration works. If only a check
// warning keeps it from becoming healthy, it stops counting at its healthy_deadline.
func (b *restartBudget) isUnproven(a *state.Alloc) bool {
	if b.group.Update.HealthCheck == state.HealthManual {
		return false
	}
	if a.Health != state.HealthUnhealthy {
		return a.Health == state.HealthStarting
	}
	for _, t := range a.TaskStates.Map() {
		if slices.ContainsFunc(t.Checks, func(c state.CheckState) bool { return c.Status == state.CheckWarning }) {
			return false
		}
	}
	return true
}

// count adds a replica to the totals, or removes it if delta is -1.
func (b *restartBudget) count(r *replica, delta int) {
	switch {
	case len(r.live) == 0:
		b.vacant += delta
	case len(r.ready) == 0:
		b.unready += delta
	case len(r.proven) == 0:
		b.unproven += delta
	}
}

// tryGrant reports whether an allocation may have its grant now, and if so counts it as unavailable. A change also
// waits for earlier allocations to become healthy, so that a bad value stops at the first of them.
func (b *restartBudget) tryGrant(a *state.Alloc, n need) bool {
	r := b.replicas[b.keyOf(a)]
	if r == nil {
		return true
	}
	if !slices.Contains(r.ready, a) {
		b.granted[a] = b.othersProvideServices(r, a, n)
		return b.granted[a]
	}
	used := b.unready
	if b.mayRestart(a) {
		used += b.vacant
	}
	if n == needsChange {
		used += b.unproven
	}
	covered := slices.ContainsFunc(r.proven, func(other *state.Alloc) bool { return other != a })
	if limit := b.group.Update.MaxParallel; limit > 0 && used >= limit && !covered {
		return false
	}
	b.granted[a] = true
	same := func(other *state.Alloc) bool { return other == a }
	b.count(r, -1)
	r.ready = slices.DeleteFunc(r.ready, same)
	r.proven = slices.DeleteFunc(r.proven, same)
	b.count(r, 1)
	return true
}

// othersProvideServices reports whether an allocation that is not ready may have its grant. It needs no budget unless
// it is ready for some of its services, in which case the budget applies to those services.
func (b *restartBudget) othersProvideServices(own *replica, a *state.Alloc, n need) bool {
	services := b.snap.ReadyServices(a)
	limit := b.group.Update.MaxParallel
	if len(services) == 0 || limit == 0 {
		return true
	}
	stays := func(o *state.Alloc) bool {
		unproven := n == needsChange && b.needs[o] != needsChange && o.Health == state.HealthStarting && b.isUnproven(o)
		return !b.granted[o] && !unproven && providesServices(b.snap, o, services)
	}
	for _, r := range b.replicas {
		if r == own || slices.ContainsFunc(r.live, stays) {
			continue
		}
		limit--
		if limit == 0 {
			return false
		}
	}
	return true
}

// mayRestart reports whether a grant can restart a task of the allocation.
func (b *restartBudget) mayRestart(a *state.Alloc) bool {
	j := b.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if a.RestartPending() != "" || j == nil || j.Group(a.TaskGroup) == nil {
		return true
	}
	restarts := func(t state.Template) bool { return t.ChangeMode == state.ChangeRestart && !t.Once }
	return slices.ContainsFunc(j.Group(a.TaskGroup).Tasks, func(t state.Task) bool {
		return slices.ContainsFunc(t.Templates, restarts)
	})
}
