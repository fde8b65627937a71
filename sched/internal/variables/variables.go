package variables

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// Cursor implements sched.VariableCursor.
type Cursor struct {
	variables uint64 // index of the latest change of a variable
	policies  uint64 // index of the latest change of an ACL policy
	nodes     uint64 // index of the latest change of a node
	index     uint64 // index of the snapshot
	level     int
	waiting   []state.JobKey // jobs with allocations that were waiting for a grant
}

// maxGrants limits the number of allocations in one command.
const maxGrants = 10_000

// Renew implements sched.RenewVariables.
func Renew(snap *state.Snapshot, c Cursor) ([]state.Command, Cursor) {
	next := Cursor{
		variables: snap.VariablesIndex(), nodes: snap.NodesIndex(), index: snap.Index(), level: snap.Level(),
		policies: snap.PoliciesIndex(),
	}
	cmd := state.RenewVariables{Term: snap.LeadTerm(), Time: snap.LatestTime()}
	jobs, unchanged := c.jobsToGrant(snap, next)
	next.waiting = unchanged
	variablesChanged := snap.VariableChanges()
	for _, j := range jobs {
		var granted []string
		waiting := true
		if len(cmd.Allocs) < maxGrants {
			granted, waiting = grantsOf(snap, j, variablesChanged)
		}
		cmd.Allocs = append(cmd.Allocs, granted[:min(len(granted), maxGrants)]...)
		if waiting || len(granted) > 0 {
			next.waiting = append(next.waiting, order.KeyOf(j))
		}
	}
	if len(cmd.Allocs) == 0 {
		return nil, next
	}
	next.nodes = 0 // recheck the waiting jobs, whether or not the command is applied
	return []state.Command{cmd}, next
}

// jobsToGrant returns the jobs that may need a grant now, and the waiting jobs for which nothing has changed.
func (c Cursor) jobsToGrant(snap *state.Snapshot, next Cursor) (jobs []*state.Job, unchanged []state.JobKey) {
	seen := map[state.JobKey]bool{}
	add := func(j *state.Job) {
		if j == nil || !j.InService() || seen[order.KeyOf(j)] {
			return
		}
		if snap.RestartsPending(order.KeyOf(j)) > 0 || (next.variables > 0 && mayReadVariables(j)) {
			seen[order.KeyOf(j)] = true
			jobs = append(jobs, j)
		}
	}
	if !c.validFor(snap) {
		for j := range snap.Jobs() {
			add(j)
		}
		return jobs, nil
	}
	for k := range snap.JobsDirtySince(c.index) {
		add(snap.Job(k.Namespace, k.ID))
	}
	for _, k := range c.waiting {
		if next.nodes != c.nodes {
			add(snap.Job(k.Namespace, k.ID))
		} else if !snap.JobChangedSince(k.Namespace, k.ID, c.index) {
			unchanged = append(unchanged, k)
		}
	}
	return jobs, unchanged
}

// validFor reports whether it is enough to examine the jobs that have changed since the cursor's snapshot.
func (c Cursor) validFor(snap *state.Snapshot) bool {
	return c.variables == snap.VariablesIndex() && c.policies == snap.PoliciesIndex() && c.level == snap.Level() &&
		snap.DirtyFloor() <= c.index && c.index <= snap.Index()
}

// mayReadVariables reports whether allocations of a job may have templates. Until a deployment has succeeded, they may
// run an older version.
func mayReadVariables(j *state.Job) bool {
	if r := j.Rollout; r != nil && !r.Fresh && r.Status != state.RolloutSuccessful {
		return true
	}
	for i := range j.TaskGroups { // by index, because this runs for every job after each change of a variable
		for k := range j.TaskGroups[i].Tasks {
			if len(j.TaskGroups[i].Tasks[k].Templates) > 0 {
				return true
			}
		}
	}
	return false
}

// need is the kind of grant that an allocation is waiting for.
type need int

const (
	needsNothing need = iota
	needsRestart      // a restart requested by a user, with no other change
	needsChange       // new template input, which may break the allocation
)

func needOf(snap *state.Snapshot, a *state.Alloc, variablesChanged func(*state.Alloc) bool) need {
	switch {
	case !a.IsToRun() || snap.Updating(a):
		return needsNothing
	case a.ChangePending(), variablesChanged(a):
		return needsChange
	case a.RestartPending() != "":
		return needsRestart
	}
	return needsNothing
}

// grantsOf returns the allocations of a job that get a grant now, and reports whether others have to wait.
func grantsOf(
	snap *state.Snapshot, j *state.Job, variablesChanged func(*state.Alloc) bool,
) (granted []string, waiting bool) {
	j = snap.WithRetainedGroups(j)
	needs := map[*state.Alloc]need{}
	var candidates []*state.Alloc
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if n := needOf(snap, a, variablesChanged); n != needsNothing && j.Group(a.TaskGroup) != nil {
			needs[a] = n
			candidates = append(candidates, a)
		}
	}
	slices.SortStableFunc(candidates, func(a, b *state.Alloc) int { return cmp.Compare(a.Index, b.Index) })
	budgets := map[budgetKey]*restartBudget{}
	for _, a := range candidates {
		key := budgetKey{a.TaskGroup, a.Canary}
		if budgets[key] == nil {
			budgets[key] = newRestartBudget(snap, j, key, needs)
		}
		status := snap.ClientStatus(a)
		reachable := status != state.ClientLost && status != state.ClientUnknown
		if reachable && budgets[key].tryGrant(a, needs[a]) {
			granted = append(granted, a.ID)
		} else {
			waiting = true
		}
	}
	return granted, waiting
}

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

	vacant    int // replicas without an allocation that is desired to run
	unready   int // replicas with such allocations, none of which is ready
	unsettled int // replicas that are ready, but have not become healthy since their last change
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
		if needs[a] == needsChange || !b.isUnsettled(a) {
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

// isUnsettled reports whether a ready allocation has yet to show that its current configuration works. If only a check
// warning keeps it from becoming healthy, it stops counting at its healthy_deadline.
func (b *restartBudget) isUnsettled(a *state.Alloc) bool {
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
		b.unsettled += delta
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
		used += b.unsettled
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
		hasChanged := n == needsChange && b.needs[o] != needsChange
		unsettled := hasChanged && o.Health == state.HealthStarting && b.isUnsettled(o)
		return !b.granted[o] && !unsettled && ProvidesServices(b.snap, o, services)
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
	g := b.snap.JobGroupOf(a).Group
	if a.RestartPending() != "" || g == nil {
		return true
	}
	restarts := func(t state.Template) bool { return t.ChangeMode == state.ChangeRestart && !t.Once }
	return slices.ContainsFunc(g.Tasks, func(t state.Task) bool {
		return slices.ContainsFunc(t.Templates, restarts)
	})
}

// ProvidesServices reports whether an allocation is ready for all the given services and expected to stay so.
func ProvidesServices(snap *state.Snapshot, a *state.Alloc, services []string) bool {
	if snap.Updating(a) {
		return false
	}
	if snap.Ready(a) {
		return true
	}
	has := snap.ReadyServices(a)
	return !slices.ContainsFunc(services, func(name string) bool { return !slices.Contains(has, name) })
}
