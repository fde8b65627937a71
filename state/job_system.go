package state

import (
	"iter"
	"slices"

	"github.com/drover-io/drover/state/cause"
)

// Job types that run one allocation of each group on every eligible node. From level 3 on.
const (
	JobTypeSystem   = "system"   // like a service
	JobTypeSysBatch = "sysbatch" // like a batch job
)

// OnEveryNode reports whether a job type runs one allocation of each group on every eligible node. The index of such an
// allocation identifies its node.
func OnEveryNode(jobType string) bool { return jobType == JobTypeSystem || jobType == JobTypeSysBatch }

// RunsToEnd reports whether allocations of a job type are complete once their tasks have exited successfully.
func RunsToEnd(jobType string) bool { return jobType == JobTypeBatch || jobType == JobTypeSysBatch }

func knownType(jobType string) bool {
	return jobType == JobTypeService || jobType == JobTypeBatch || OnEveryNode(jobType)
}

// checkOnePerNode rejects a second allocation of a system job's group on a node. A plan that was presumed lost may have
// placed one there under another index.
func (v *planVerifier) checkOnePerNode(k slot, n *Node, victim *Alloc) string {
	if !OnEveryNode(v.job.Type) {
		return ""
	}
	for a := range v.tx.next.AllocsByNode(n.ID) {
		if a != victim && a.JobID == v.job.ID && a.Namespace == v.job.Namespace && a.TaskGroup == k.group &&
			v.tx.next.Live(a) {
			return "node already has an allocation of the group: " + a.ID
		}
	}
	return ""
}

// canaryNodes returns how many nodes run a new version of a system job's group before promotion. For system jobs,
// canary is a percentage of the nodes that run the group.
func (t *tx) canaryNodes(j *Job, g *TaskGroup) int {
	live := 0
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && t.next.Live(a) {
			live++
		}
	}
	return (live*g.Update.Canary + 99) / 100
}

// awaitsPromotion reports whether an allocation of the version being rolled out is waiting for promotion. That applies
// to canaries and, in a system job, to all such allocations while the group is canarying.
func (r *Rollout) awaitsPromotion(a *Alloc) bool {
	return a.Canary || OnEveryNode(a.JobType) && r.Groups[a.TaskGroup].Canarying()
}

// WantsSlot reports whether the job's current version needs an allocation in the slot of a.
func (s *Snapshot) WantsSlot(j *Job, a *Alloc) bool {
	g := j.Group(a.TaskGroup)
	switch {
	case g == nil || j.Stop:
		return false
	case g.Count == 0 && j.IsBatchPod(g.Name): // a suspended Job keeps its results
		return a.TerminalClient() && !a.TerminalDesired()
	case !OnEveryNode(j.Type):
		return a.Index < s.slotCount(j, g)
	}
	n := s.Node(a.NodeID)
	return g.Count > 0 && n != nil && !(n.Status == NodeStatusDown && a.TerminalDesired())
}

// slotCount returns the number of slots of a group that does not run on every node: its CountInForce from level 5 on.
func (s *Snapshot) slotCount(j *Job, g *TaskGroup) int {
	if s.Level() < 5 {
		return g.Count
	}
	return j.CountInForce(g)
}

// statusIndexes yields the allocation indexes that determine a group's status. For a system job these belong to the
// nodes that have run it, except for stopped allocations on nodes that accept no new allocations or that the job
// now excludes.
func (s *Snapshot) statusIndexes(j *Job, g *TaskGroup, last map[slot]*Alloc) iter.Seq[int] {
	return func(yield func(int) bool) {
		if !OnEveryNode(j.Type) {
			for index := range s.slotCount(j, g) {
				if !yield(index) {
					return
				}
			}
			return
		}
		found := g.Count == 0
		for k, a := range last {
			if k.group == g.Name && a.StopCause().Code == cause.NodeDown { // never repeated; only from level 6 on
				found = true
				continue
			}
			if k.group != g.Name || !s.WantsSlot(j, a) || a.TerminalDesired() && !s.Node(a.NodeID).TakesWork() {
				continue
			}
			if a.StopCause().Code == cause.NodeExcluded { // only from level 5 on
				continue
			}

			found = true
			if !yield(k.index) {
				return
			}
		}
		if !found {
			yield(-1) // the group has not run on any node yet
		}
	}
}

// Wanted returns the desired number of allocations of a group. For a system job, it is estimated from the existing and
// blocked allocations.
func (s *Snapshot) Wanted(j *Job, g *TaskGroup) int {
	if !OnEveryNode(j.Type) {
		return g.Count
	}
	n := 0
	if j.Blocked != nil {
		n = j.Blocked.Groups[g.Name]
	}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && !a.TerminalDesired() && s.WantsSlot(j, a) && s.Node(a.NodeID).TakesWork() {
			n++
		}
	}
	return n
}

// systemJob rejects options that have no meaning for system and sysbatch jobs.
func (v validation) systemJob(j *Job) {
	if !OnEveryNode(j.Type) {
		return
	}
	if j.AllAtOnce {
		v.errorf("all_at_once", "is not valid for a %s job, which runs on every node with enough capacity; remove it",
			j.Type)
	}
	v.noNodeSelection(j.Type, j.Constraints, j.Affinities, j.Spreads)
	for i := range j.TaskGroups[:min(len(j.TaskGroups), maxGroups)] {
		g := &j.TaskGroups[i]
		v := validation{errs: v.errs, group: g.Name}
		if g.Count > 1 {
			v.errorf("count", "must be 0 or 1 in a %s job, which runs one allocation on every node, got %d; remove it",
				j.Type, g.Count)
		}
		v.noNodeSelection(j.Type, g.Constraints, g.Affinities, g.Spreads)
		for k := range min(len(g.Tasks), maxTasks) {
			t := &g.Tasks[k]
			validation{errs: v.errs, group: g.Name, task: t.Name}.noNodeSelection(j.Type, nil, t.Affinities, nil)
		}
		for _, name := range sortedKeys(g.Volumes) {
			if g.Volumes[name].CapacityMB != 0 {
				v.errorf("volume."+truncate(name, maxNameBytes)+".capacity",
					"is not valid for a %s job, because a pool volume is on one node; use a host_volume", j.Type)
			}
			if g.Volumes[name].Create {
				v.errorf("volume."+truncate(name, maxNameBytes)+".create",
					"is not valid for a %s job, because the volume is on one node; use a host_volume", j.Type)
			}
			if g.Volumes[name].PerAlloc {
				v.errorf("volume."+truncate(name, maxNameBytes)+".per_alloc",
					"is not valid for a %s job, whose allocations each use their node's volume; remove it", j.Type)
			}
		}
		if u := &g.Update; u.MaxSurge != nil && *u.MaxSurge > 0 {
			v.errorf("update.max_surge", "must be 0 in a %s job, which never runs two allocations on one node", j.Type)
		}
		v.between("update.canary", g.Update.Canary, 0, 100, "% of the nodes")
	}
}

// noNodeSelection rejects affinities, spreads and distinct_property constraints, which choose among eligible nodes.
func (v validation) noNodeSelection(jobType string, cs []Constraint, affinities []Affinity, spreads []Spread) {
	const advice = "a %s job runs on every node that meets its constraints; remove it, or use a constraint"
	if len(affinities) > 0 {
		v.errorf("affinity", advice, jobType)
	}
	if len(spreads) > 0 {
		v.errorf("spread", advice, jobType)
	}
	if slices.ContainsFunc(cs, func(c Constraint) bool { return c.Operand == OperandDistinctProperty }) {
		v.errorf("constraint", OperandDistinctProperty+": "+advice, jobType)
	}
}
