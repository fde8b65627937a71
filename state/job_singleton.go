package state

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/drover-io/drover/state/cause"
)

// An allocation of a singleton group runs only while its node holds a lease for it. The node measures the lease from
// when it sent a renewal, and the leader from when it received it, each on its own clock. The node has therefore killed
// the tasks before the leader fences the allocation, as long as the clocks' rates differ by less than 15%.
const (
	LeaseRenewInterval = time.Second
	LeaseStopAfter     = 8 * time.Second  // the node signals the tasks to stop
	LeaseKillAfter     = 10 * time.Second // the node kills them
	LeaseFenceAfter    = 12 * time.Second // the leader fences the allocation
)

// AttrNoFencing is the node attribute that says why a node cannot run singletons. Nodes that can do not have it.
const AttrNoFencing = "fencing.unavailable"

// maxSingletonCount limits the count of a singleton group, because each placement is checked against all of the job's
// allocations.
const maxSingletonCount = 1000

// Leased reports whether the allocation belongs to a singleton group and its node may hold a lease for it.
func (a *Alloc) Leased() bool { return a.Singleton && !a.Fenced && !a.TerminalClient() }

// Fenced reports whether the leader has committed that the allocation's lease expired. Its tasks have been killed and
// never start again, whether or not its node has reported that.
func (s *Snapshot) Fenced(a *Alloc) bool { return a.Fenced }

// LeasedAllocs yields the allocations for which Alloc.Leased is true, oldest first. It does not scan the others.
func (s *Snapshot) LeasedAllocs() iter.Seq[*Alloc] {
	return func(yield func(*Alloc) bool) {
		s.allocs.leased.Scan(func(serial uint64, _ struct{}) bool { return yield(s.allocs.at(serial)) })
	}
}

// indexLease updates the index of leased allocations for the row that is stored under serial.
func (t *allocTable) indexLease(serial uint64, a *Alloc) {
	if a.Leased() {
		t.leased.Set(serial, struct{}{})
	} else if a.Singleton {
		t.leased.Delete(serial)
	}
}

// FenceToken returns the fencing token of an allocation whose lease was granted in the given restore generation. Tokens
// have 30 digits, so they compare alike as numbers and as strings. A later holder of an index has a greater token.
func FenceToken(generation uint64, a *Alloc) string {
	return fmt.Sprintf("%011d%019d", generation, a.CreateIndex)
}

// Excludes reports whether an allocation keeps a new allocation of group g out of its index: it may still be running,
// and one of the two is a singleton.
func (s *Snapshot) Excludes(a *Alloc, g *TaskGroup) bool {
	if a.Singleton {
		return a.Leased()
	}
	return g != nil && g.Singleton && s.mayRun(a)
}

// HoldsClaim reports whether an allocation claims a volume or the index of a singleton. Neither a purge nor garbage
// collection removes its row.
func (s *Snapshot) HoldsClaim(a *Alloc) bool {
	if a.TerminalClient() {
		return false
	}
	var g *TaskGroup
	if j := s.Job(a.Namespace, a.JobID); j != nil {
		g = j.Group(a.TaskGroup)
	}
	return s.Excludes(a, g) || s.ClaimsVolume(a) || s.mayRunBefore(a)
}

// FenceAllocs records that the leases of allocations have expired, and stops them. From level 4 on.
type FenceAllocs struct {
	Term     uint64
	AllocIDs []string
	Time     int64
}

func (c FenceAllocs) info() commandInfo {
	return commandInfo{kind: "FenceAllocs", level: 4, at: c.Time, leader: true, term: c.Term}
}

func (c FenceAllocs) apply(t *tx) (any, error) {
	for _, id := range c.AllocIDs {
		old := t.next.Alloc(id)
		if old == nil || !old.Leased() {
			continue
		}
		a := *old
		a.Fenced = true
		if !a.TerminalDesired() {
			a.DesiredStatus, a.DesiredDescription = DesiredStop, "fenced because its lease expired"
			if t.next.meta.Level >= cause.Level {
				a.DesiredCause = &StopCause{Code: cause.Fenced}
			}
		}
		t.putAlloc(&a)
		t.markUnplanned(&a)
	}
	return Done{Index: t.index}, nil
}

// involvesSingleton reports whether the current record places singletons, or replaces them.
func (v *planVerifier) involvesSingleton() bool {
	if v.group.Singleton {
		return true
	}
	for a := range v.tx.next.LeasedAllocs() {
		if a.JobID == v.job.ID && a.Namespace == v.job.Namespace {
			return true
		}
	}
	return false
}

// checkSingleton rejects an allocation that could run at the same time as another one of its index, if either is a
// singleton. It makes no exception for canaries, or for an allocation that the same plan stops.
func (v *planVerifier) checkSingleton(k slot, n *Node) string {
	switch {
	case !v.singleton:
		return ""
	case v.group.Singleton && (n.Level < 4 || n.Attributes[AttrNoFencing] != ""):
		return "node cannot run singletons"
	}
	for a := range v.tx.next.AllocsByJob(v.job.Namespace, v.job.ID) {
		if a.Index != k.index || !v.tx.next.Excludes(a, v.group) {
			continue
		}
		if a.TaskGroup == k.group || v.tx.next.Interchanged(v.job, JobGroup{v.spec, v.group}, v.tx.next.JobGroupOf(a)) {
			return fmt.Sprintf("slot %s[%d] is a singleton, and %s may still be running", k.group, k.index, a.ID)
		}
	}
	return ""
}

// markOrderedVolumes records on the per_alloc volumes of a new allocation that an ordered group has reached its index.
func (v *planVerifier) markOrderedVolumes(a *Alloc) {
	if !v.job.Group(a.TaskGroup).Ordered {
		return
	}
	for i := range v.volumes {
		r := &v.volumes[i]
		if old := v.tx.next.Volume(v.tx.next.volumeKeyOf(a, r)); r.PerAlloc && old != nil && !old.Ordered {
			marked := *old
			marked.Ordered = true
			tableOf[Volume](v.tx.next).put(v.tx, &marked)
		}
	}
}

// StartedBefore reports whether an index of an ordered group is known to have started before, even if its allocations
// have been garbage collected: it was part of a stable version, or its volume has been used.
func (s *Snapshot) StartedBefore(j *Job, g *TaskGroup, index int) bool {
	if v := s.StableVersion(j, g.Name); v != nil && v.Group(g.Name) != nil && index < v.Group(g.Name).Count {
		r := v.Rollout
		if v.Version == j.Version {
			r = j.Rollout
		}

		// A first version counts as stable once any of its allocations has served.
		if r.succeeded() || !r.Groups[g.Name].Served {
			return true
		}
	}
	return slices.ContainsFunc(s.VolumeRequests(j, g), func(r VolumeRequest) bool {
		v := s.Volume(s.VolumeKey(j.Namespace, r.SourceOf(index), r.Named()))
		return r.PerAlloc && v != nil && v.Ordered
	})
}

// Ordered reports whether an allocation's group is ordered: in the job's current version or, if that lacks the group,
// in the version that the allocation runs.
func (s *Snapshot) Ordered(a *Alloc) bool {
	if j := s.Job(a.Namespace, a.JobID); j != nil && j.Group(a.TaskGroup) != nil {
		return j.Group(a.TaskGroup).Ordered
	}
	g := s.groupOf(a)
	return g != nil && g.Ordered
}

// singleton rejects the settings that contradict singleton = true.
func (v validation) singleton(j *Job, g *TaskGroup) {
	if !g.Singleton {
		return
	}
	v.noOverlap("a singleton", g)
	switch {
	case OnEveryNode(j.Type):
		v.errorf("singleton", "is not valid for a %s job, which runs on every node; remove it", j.Type)
	case j.StartsRuns():
		v.errorf("singleton", "is not valid for a periodic or parameterized job, whose runs are separate jobs; "+
			"remove it")
	}
	if g.Disconnect != nil {
		v.errorf("disconnect", "cannot be combined with singleton, whose lease decides when an unreachable "+
			"allocation is stopped and replaced; remove one of them")
	}
	if g.Count > maxSingletonCount || g.Scaling != nil && g.Scaling.Max > maxSingletonCount {
		v.errorf("singleton", "allows a count of at most %d; lower count and scaling.max", maxSingletonCount)
	}
}

// ordered rejects the settings that contradict ordered = true.
func (v validation) ordered(j *Job, g *TaskGroup) {
	if !g.Ordered {
		return
	}
	if j.Type != JobTypeService {
		v.errorf("ordered", "is only valid for service jobs, not %s jobs; remove it, or set type = %q", j.Type,
			JobTypeService)
		return
	}
	if !g.Singleton {
		v.noOverlap("an ordered group", g)
	}
	if j.AllAtOnce {
		v.errorf("ordered", "cannot be combined with all_at_once, which starts all allocations together; remove "+
			"one of them")
	}
	if g.Update.MaxParallel != 1 {
		v.errorf("update.max_parallel", "must be 1 in an ordered group, which is updated one allocation at a time, "+
			"got %d", g.Update.MaxParallel)
	}
	if g.Disconnect.Awaits() && !g.Singleton {
		v.errorf("disconnect.lost_after", "cannot be combined with ordered, because a replacement would share its "+
			"name with the disconnected allocation; remove it, or set replace = false")
	}
}

// noOverlap rejects the update options that start an allocation alongside its predecessor.
func (v validation) noOverlap(kind string, g *TaskGroup) {
	const advice = "must be 0 in %s, where an allocation stops before its replacement starts, got %d; remove it"
	if g.Update.Canary > 0 {
		v.errorf("update.canary", advice, kind, g.Update.Canary)
	}
	if n := g.Update.MaxSurge; n != nil && *n > 0 {
		v.errorf("update.max_surge", advice, kind, *n)
	}
}
