package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// VariableCursor holds the state that RenewVariables keeps between calls. It is a cache: with the zero value,
// RenewVariables scans all jobs and returns the same result.
type VariableCursor struct {
	variables uint64 // index of the latest change of a variable
	nodes     uint64 // index of the latest change of a node
	index     uint64 // index of the snapshot
	level     int
	waiting   []state.JobKey // jobs with allocations that were waiting for a grant
}

// maxGrants limits the number of allocations in one command.
const maxGrants = 10_000

// RenewVariables grants running allocations permission to apply pending changes: variables that were written or purged
// since their templates read them, and restarts that a template or a user has requested. An allocation that is not
// ready gets its grant immediately. The others get it within their group's disruption budget.
func RenewVariables(snap *state.Snapshot, c VariableCursor) ([]state.Command, VariableCursor) {
	next := VariableCursor{
		variables: snap.VariablesIndex(), nodes: snap.NodesIndex(), index: snap.Index(), level: snap.Level(),
	}
	cmd := state.RenewVariables{Term: snap.LeadTerm(), Time: snap.LatestTime()}
	jobs, unchanged := c.jobsToGrant(snap, next)
	next.waiting = unchanged
	for _, j := range jobs {
		var granted []string
		waiting := true
		if len(cmd.Allocs) < maxGrants {
			granted, waiting = grantsOf(snap, j)
		}
		cmd.Allocs = append(cmd.Allocs, granted[:min(len(granted), maxGrants)]...)
		if waiting || len(granted) > 0 {
			next.waiting = append(next.waiting, keyOf(j))
		}
	}
	if len(cmd.Allocs) == 0 {
		return nil, next
	}
	next.nodes = 0 // recheck the waiting jobs, whether or not the command is applied
	return []state.Command{cmd}, next
}

// jobsToGrant returns the jobs that may need a grant now, and the waiting jobs for which nothing has changed.
func (c VariableCursor) jobsToGrant(snap *state.Snapshot, next VariableCursor) (jobs []*state.Job,
	unchanged []state.JobKey) {
	seen := map[state.JobKey]bool{}
	add := func(j *state.Job) {
		if j == nil || j.Stop || seen[keyOf(j)] {
			return
		}
		if snap.RestartsPending(keyOf(j)) > 0 || next.variables > 0 && mayReadVariables(j) {
			seen[keyOf(j)] = true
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
func (c VariableCursor) validFor(snap *state.Snapshot) bool {
	return c.variables == snap.VariablesIndex() && c.level == snap.Level() &&
		snap.DirtyFloor() <= c.index && c.index <= snap.Index()
}

// mayReadVariables reports whether allocations of a job may have templates. Until a deployment has succeeded, they may
// run an older version.
func mayReadVariables(j *state.Job) bool {
	if r := j.Rollout; r != nil && !r.Fresh && r.Status != state.RolloutSuccessful {
		return true
	}
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return len(t.Templates) > 0 })
	})
}

// need is the kind of grant that an allocation is waiting for.
type need int

const (
	needsNothing need = iota
	needsRestart      // a restart requested by a user, with no other change
	needsChange       // new template input, which may break the allocation
)

func needOf(snap *state.Snapshot, a *state.Alloc) need {
	switch reason := a.RestartPending(); {
	case !a.IsToRun() || snap.Updating(a):
		return needsNothing
	case reason != "" && reason != state.RestartByUser, snap.VariablesChanged(a):
		return needsChange
	case reason != "":
		return needsRestart
	}
	return needsNothing
}

// grantsOf returns the allocations of a job that get a grant now, and reports whether others have to wait.
func grantsOf(snap *state.Snapshot, j *state.Job) (granted []string, waiting bool) {
	needs := map[*state.Alloc]need{}
	var candidates []*state.Alloc
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if n := needOf(snap, a); n != needsNothing && j.Group(a.TaskGroup) != nil {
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
