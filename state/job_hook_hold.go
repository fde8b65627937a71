package state

import (
	"slices"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// HookHold keeps a job as the previous release left it, until the hooks of a Helm upgrade complete. That covers its
// services, routes, network policy and count, and whether it is pruned. From level 6 on.
type HookHold struct {
	Hooks   []string // job IDs
	Version *uint64  `json:",omitempty"` // nil if the job was not in service
	Count   int      `json:",omitempty"` // the minimum
}

// servingJob is like Job, but with the groups whose services, routes and network policy are in effect.
func (s *Snapshot) servingJob(namespace, id string) *Job {
	row := s.Job(namespace, id)
	if row == nil || row.Hold == nil {
		return row
	}

	j := *row
	if j.Hold.Version == nil {
		j.Stop = true
	} else if held := s.JobVersion(namespace, id, *j.Hold.Version); held != nil {
		j.TaskGroups = slices.Clone(held.TaskGroups)
		s.admitHooks(&j.TaskGroups[0], row)
	}
	return &j
}

// admitHooks adds the hooks that the job's current network policy admits to that of a held group. Their names may be
// new with each release.
func (s *Snapshot) admitHooks(held *TaskGroup, j *Job) {
	network := *held.network()
	if len(network.AllowFrom) == 0 {
		return
	}

	for _, caller := range j.TaskGroups[0].AllowFrom() {
		provides := func(id string) bool {
			hook := s.Job(j.Namespace, id)
			return hook != nil && len(hook.servicesNamed(caller)) > 0
		}
		if slices.ContainsFunc(j.Hold.Hooks, provides) && !slices.Contains(network.AllowFrom, caller) {
			isNone := func(name string) bool { return name == allowNone }
			network.AllowFrom = append(slices.DeleteFunc(slices.Clone(network.AllowFrom), isNone), caller)
		}
	}
	held.Networks = []Network{network}
}

func (j *Job) isUpgradeHook() bool {
	return j != nil && slices.Contains(j.HookEvents(), HookPreUpgrade)
}

// holdFor returns the Hold of the version that follows old, which may be nil. If the hooks turn out to be complete,
// releaseHolds removes it in the same entry.
func (t *tx) holdFor(old, j *Job, scales bool) *HookHold {
	var hold, previous HookHold
	if old != nil && old.InService() {
		previous = HookHold{Version: new(old.Version), Count: old.TaskGroups[0].Count}
		if old.Hold != nil {
			previous = *old.Hold
		}
	}

	// An edit of the services or the network, which may close a route, takes effect.
	inherits := scales || j.Cause == cause.VariablesChanged || previous.Hooks != nil && sameExposure(old, j)
	for _, d := range j.DependsOn {
		applied := t.incoming[JobKey{j.Namespace, d.Job}]
		if d.IsHook(j) && (applied.isUpgradeHook() || inherits && slices.Contains(previous.Hooks, d.Job)) {
			hold.Hooks = append(hold.Hooks, d.Job)
		}
	}
	if len(hold.Hooks) == 0 || RunsToEnd(j.Type) || len(j.TaskGroups) != 1 {
		return nil
	}

	hold.Version = previous.Version
	switch g := &j.TaskGroups[0]; {
	case g.Scaling != nil:
	case scales:
		hold.Count = g.Count
	default:
		hold.Count = previous.Count
	}
	t.reviewHolds(j.Namespace)
	return &hold
}

// sameExposure reports whether two jobs have the same services and networks.
func sameExposure(a, b *Job) bool {
	same := func(x, y TaskGroup) bool {
		return sameJSON(TaskGroup{Networks: x.Networks, Services: x.AllServices()},
			TaskGroup{Networks: y.Networks, Services: y.AllServices()})
	}
	return slices.EqualFunc(a.TaskGroups, b.TaskGroups, same)
}

// holdAfterStart returns the Hold of a job that is started again. It returns nil if the Hold only postponed the
// job's pruning.
func (j *Job) holdAfterStart() *HookHold {
	awaited := func(d Dependency) bool { return slices.Contains(j.Hold.Hooks, d.Job) }
	if j.Hold == nil || !slices.ContainsFunc(j.DependsOn, awaited) {
		return nil
	}
	return j.Hold
}

// awaitsIncomingHook reports whether a pruned job waits for a hook of the release that this entry applies.
func (t *tx) awaitsIncomingHook(j *Job) bool {
	isIncoming := func(id string) bool { return t.incoming[JobKey{j.Namespace, id}] != nil }
	return j.PruneWaits() && slices.ContainsFunc(j.Hold.Hooks, isIncoming)
}

// holdPruned keeps the jobs that a release has pruned running until its hooks have completed. It also takes over the
// pruned jobs that wait for a hook which the release replaces. running lists the pruned jobs that were in service.
func (t *tx) holdPruned(stack string, jobs []AppliedJob, stops []JobAt, running map[JobKey]bool) {
	hooks, replaced := map[string][]string{}, map[JobKey]bool{}
	for _, at := range stops {
		replaced[JobKey{at.Namespace, at.ID}] = true
	}
	for _, a := range jobs {
		if stack != "" && t.next.meta.Level >= feature.PodBlock {
			t.reviewHolds(a.Job.Namespace)
		}
		if j := t.next.Job(a.Job.Namespace, a.Job.ID); j.isUpgradeHook() && len(hooks[j.Namespace]) < maxReplacedBy {
			hooks[j.Namespace] = append(hooks[j.Namespace], j.ID)
			t.reviewHolds(j.Namespace)
			for _, id := range j.Replaces { // the hook waits for their data
				delete(running, JobKey{j.Namespace, id})
			}
		}
	}

	for _, namespace := range sortedKeys(t.hookNamespaces) {
		for _, j := range slices.Collect(t.next.JobsByPrefix(namespace, "")) {
			waits := t.next.awaitsReplacedHook(j, stack, replaced)
			isPruned := running[JobKey{namespace, j.ID}] && !RunsToEnd(j.Type) && t.next.anyToRun(j)
			if waits || isPruned && (len(hooks[namespace]) > 0 || j.Hold != nil) {
				t.setHold(j, hooks[namespace])
			}
		}
	}
}

// awaitsReplacedHook reports whether a pruned job waits for a hook that a release of a stack prunes or supersedes.
func (s *Snapshot) awaitsReplacedHook(j *Job, stack string, pruned map[JobKey]bool) bool {
	inRelease := stack != "" && j.Stack == stack
	return j.PruneWaits() && slices.ContainsFunc(j.Hold.Hooks, func(id string) bool {
		hook := s.Job(j.Namespace, id)
		return pruned[JobKey{j.Namespace, id}] || inRelease && (hook == nil || hook.Stop)
	})
}

// PruneWaits reports whether a pruned job keeps running because of its Hold.
func (j *Job) PruneWaits() bool { return j.Hold != nil && len(j.ReplacedBy) > 0 }

// setHold makes a pruned job wait for hooks. Without hooks, it releases any job.
func (t *tx) setHold(old *Job, hooks []string) {
	j, version := *old, new(old.Version)
	j.Hold, j.ReplacedBy = nil, slices.Clone(hooks)
	for _, id := range old.ReplacedBy {
		if old.Hold == nil || !slices.Contains(old.Hold.Hooks, id) {
			j.ReplacedBy = append(j.ReplacedBy, id)
		}
	}

	if old.Hold != nil {
		version = old.Hold.Version
	}
	if len(hooks) > 0 {
		j.Hold = &HookHold{Hooks: hooks, Version: version}
	}
	t.putJob(&j)
}

// reviewHolds makes releaseHolds check a namespace.
func (t *tx) reviewHolds(namespace string) {
	if t.hookNamespaces == nil {
		t.hookNamespaces = map[string]bool{}
	}
	t.hookNamespaces[namespace] = true
}

// releaseHolds ends holds in the entry that completes their last hook, so that no new pod runs under the old rules.
func (t *tx) releaseHolds() {
	for _, a := range t.changes.allocs {
		if a.JobType == JobTypeBatch && a.TerminalClient() && t.next.Job(a.Namespace, a.JobID).isUpgradeHook() {
			t.reviewHolds(a.Namespace)
		}
	}

	for _, namespace := range sortedKeys(t.hookNamespaces) {
		isPending := func(id string) bool {
			hook := t.next.Job(namespace, id)
			if hook == nil || hook.Stop {
				return true
			}
			failed, unfinished := t.next.hookProgress(hook)
			return hook.isUpgradeHook() && (failed || unfinished)
		}

		for _, j := range slices.Collect(t.next.JobsByPrefix(namespace, "")) {
			if j.Hold != nil && !slices.ContainsFunc(j.Hold.Hooks, isPending) {
				t.setHold(j, nil)
			}
		}
	}
}
