package state

// updateInPlace has running allocations take over a new version of their job where it asks for the same work: their
// nodes learn of changed checks and times without a restart. What only the leader reads they need not know.
func (t *tx) updateInPlace(j *Job) {
	if t.next.meta.Level < 3 {
		return
	}
	takesOver := map[groupVersion]bool{}
	var moves []*Alloc
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if !a.IsToRun() || a.JobVersion == j.Version {
			continue
		}
		k := groupVersion{a.TaskGroup, a.JobVersion}
		takes, known := takesOver[k]
		if !known {
			then := t.next.JobVersion(j.Namespace, j.ID, a.JobVersion)
			takes = then != nil && SameWork(then, j, a.TaskGroup) && !SameWatch(then, j, a.TaskGroup)
			takesOver[k] = takes
		}
		if takes {
			moves = append(moves, a)
		}
	}
	t.changeInPlace(moves, func(g *AllocGroup) { g.JobVersion = j.Version })
}

// groupVersion is a group of one version of a job.
type groupVersion struct {
	group   string
	version uint64
}

// changeInPlace changes what allocations share, and has their nodes told. Those that shared it before share it
// afterwards.
func (t *tx) changeInPlace(copies []*Alloc, change func(*AllocGroup)) {
	shared := map[*AllocGroup]*AllocGroup{}
	for _, old := range copies {
		g := shared[old.AllocGroup]
		if g == nil {
			c := *old.AllocGroup
			change(&c)
			c.InPlace = t.index
			g = &c
			shared[old.AllocGroup] = g
		}
		a := *old
		a.AllocGroup = g
		t.putAlloc(&a)
	}
}
