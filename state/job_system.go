package state

import (
	"iter"
	"slices"
)

// Job types whose groups run once on every node that may have them. From level 3 on.
const (
	JobTypeSystem   = "system"   // like a service
	JobTypeSysBatch = "sysbatch" // like a batch job
)

// OnEveryNode reports whether a type of job runs one allocation of each group on every node that may have it. The index
// of such an allocation then stands for its node.
func OnEveryNode(jobType string) bool { return jobType == JobTypeSystem || jobType == JobTypeSysBatch }

// RunsToEnd reports whether the allocations of a type of job are complete once their tasks have ended well.
func RunsToEnd(jobType string) bool { return jobType == JobTypeBatch || jobType == JobTypeSysBatch }

func knownType(jobType string) bool {
	return jobType == JobTypeService || jobType == JobTypeBatch || OnEveryNode(jobType)
}

// checkAlone refuses a second allocation of a system job's group on a node: a plan that was thought lost may have given
// the node another index.
func (v *planVerifier) checkAlone(k slot, n *Node, victim *Alloc) string {
	if !OnEveryNode(v.job.Type) {
		return ""
	}
	for a := range v.tx.next.AllocsByNode(n.ID) {
		if a != victim && a.JobID == v.job.ID && a.Namespace == v.job.Namespace && a.TaskGroup == k.group &&
			v.tx.next.Live(a) {
			return "node has an allocation of the group, " + a.ID
		}
	}
	return ""
}

// trialNodes is how many nodes try a new version of a system job's group before it is promoted: canary is a percentage
// of those that run it.
func (t *tx) trialNodes(j *Job, g *TaskGroup) int {
	live := 0
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == g.Name && t.next.Live(a) {
			live++
		}
	}
	return (live*g.Update.Canary + 99) / 100
}

// onTrial reports whether an allocation of the version that is rolled out waits for a user to promote that: it is a
// canary or, of a system job, on one of the nodes that try it.
func (r *Rollout) onTrial(a *Alloc) bool {
	return a.Canary || OnEveryNode(a.JobType) && r.Groups[a.TaskGroup].Canarying()
}

// WantsSlot reports whether the job as it is wants an allocation where one is, or was.
func (s *Snapshot) WantsSlot(j *Job, a *Alloc) bool {
	g := j.Group(a.TaskGroup)
	switch {
	case g == nil || j.Stop:
		return false
	case !OnEveryNode(j.Type):
		return a.Index < g.Count
	}
	n := s.Node(a.NodeID)
	return g.Count > 0 && n != nil && !(n.Status == NodeStatusDown && a.TerminalDesired())
}

// everyIndex yields the indexes that say how a group stands: of a system job those of the nodes that have run it. One
// that was stopped on a node that takes no new work says nothing.
func (s *Snapshot) everyIndex(j *Job, g *TaskGroup, last map[slot]*Alloc) iter.Seq[int] {
	return func(yield func(int) bool) {
		if !OnEveryNode(j.Type) {
			for index := range g.Count {
				if !yield(index) {
					return
				}
			}
			return
		}
		some := g.Count == 0
		for k, a := range last {
			if k.group != g.Name || !s.WantsSlot(j, a) || a.TerminalDesired() && !s.Node(a.NodeID).TakesWork() {
				continue
			}
			some = true
			if !yield(k.index) {
				return
			}
		}
		if !some {
			yield(-1) // it has run nowhere yet
		}
	}
}

// Wanted is how many allocations a group is to have: of a job that runs on every node, as far as its allocations tell.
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

// onEveryNode refuses what has no meaning where a node is not chosen.
func (v validation) onEveryNode(j *Job) {
	if !OnEveryNode(j.Type) {
		return
	}
	if j.AllAtOnce {
		v.refuse("all_at_once", "a %s job runs on every node that has room for it; remove it", j.Type)
	}
	v.chooses(j.Type, j.Constraints, j.Affinities, j.Spreads)
	for i := range j.TaskGroups[:min(len(j.TaskGroups), maxGroups)] {
		g := &j.TaskGroups[i]
		v := validation{errs: v.errs, group: g.Name}
		if g.Count > 1 {
			v.refuse("count", "must be 1 or 0 in a %s job, which runs one allocation on every node, is %d; "+
				"remove it", j.Type, g.Count)
		}
		v.chooses(j.Type, g.Constraints, g.Affinities, g.Spreads)
		for k := range min(len(g.Tasks), maxTasks) {
			t := &g.Tasks[k]
			validation{errs: v.errs, group: g.Name, task: t.Name}.chooses(j.Type, nil, t.Affinities, nil)
		}
		for _, name := range sortedKeys(g.Volumes) {
			if g.Volumes[name].PerAlloc {
				v.refuse("volume."+truncate(name, maxNameBytes)+".per_alloc", "each allocation of a %s job has its "+
					"node's volume already; remove it", j.Type)
			}
		}
		if u := &g.Update; u.MaxSurge != nil && *u.MaxSurge > 0 {
			v.refuse("update.max_surge", "must be 0 in a %s job: a node never runs two allocations of it", j.Type)
		}
		v.between("update.canary", g.Update.Canary, 0, 100, "% of the nodes")
	}
}

// chooses refuses what chooses among nodes.
func (v validation) chooses(jobType string, cs []Constraint, likes []Affinity, spreads []Spread) {
	const instead = "a %s job runs on every node that its constraints allow; remove it, or write a constraint"
	if len(likes) > 0 {
		v.refuse("affinity", instead, jobType)
	}
	if len(spreads) > 0 {
		v.refuse("spread", instead, jobType)
	}
	if slices.ContainsFunc(cs, func(c Constraint) bool { return c.Operand == OperandDistinctProperty }) {
		v.refuse("constraint", OperandDistinctProperty+": "+instead, jobType)
	}
}
