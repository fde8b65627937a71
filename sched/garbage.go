package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// How long rows are kept that nobody needs, in cluster time.
const (
	garbageAllocAfter = 4 * time.Hour  // allocations that have ended and were followed by another, or whose job is over
	garbageNodeAfter  = 24 * time.Hour // nodes that are down and have no allocations
	garbagePerJob     = 100            // ended allocations kept of one job, however young
	garbageBatch      = 2000           // rows removed by one command; an ID costs about 40 bytes
)

// Garbage removes rows that nobody needs any more, with at most one CollectGarbage of bounded size. The last allocation
// of every slot that is still wanted is kept, however old: without it a batch job that is complete would run again.
func Garbage(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	c := &collector{snap: snap, now: now}
	used := map[state.JobKey]bool{}
	for k := range snap.JobsOfAllocs() {
		used[k] = true
		if snap.AllocsOver(k) > 0 && snap.Job(k.Namespace, k.ID) == nil {
			c.orphans(k)
		}
	}
	for j := range snap.Jobs() {
		// A job whose allocations all run has nothing to collect.
		if k := (state.JobKey{Namespace: j.Namespace, ID: j.ID}); !used[k] || snap.AllocsOver(k) > 0 {
			c.job(j)
		}
	}
	c.expiredJobs()
	for n := range snap.Nodes() {
		c.node(n)
	}
	if len(c.out.Allocs) == 0 && len(c.out.Jobs) == 0 && len(c.out.Nodes) == 0 {
		return nil, c.wake
	}
	if c.full() {
		c.wake = now
	}
	c.out.Term, c.out.Time = snap.LeadTerm(), now
	return []state.Command{c.out}, c.wake
}

// anyAge is what GarbageNow adds to the time, so that everything is old enough.
const anyAge = 100 * 365 * 24 * time.Hour

// GarbageNow is Garbage without the waiting times: what is over goes, however young it is.
func GarbageNow(snap *state.Snapshot, now int64) []state.Command {
	cmds, _ := Garbage(snap, now+int64(anyAge))
	for i, cmd := range cmds {
		if c, ok := cmd.(state.CollectGarbage); ok {
			c.Time = now
			c.Any = slices.ContainsFunc(c.Jobs, func(k state.JobKey) bool {
				return snap.Job(k.Namespace, k.ID).KeepFor > 0
			})
			cmds[i] = c
		}
	}
	return cmds
}

// collector gathers what one command removes.
type collector struct {
	snap *state.Snapshot
	now  int64
	out  state.CollectGarbage
	wake int64

	expired []state.JobKey // jobs that are over and were kept for long enough
}

func (c *collector) full() bool {
	return len(c.out.Allocs)+len(c.out.Jobs)+len(c.out.Nodes) >= garbageBatch
}

// old reports whether something that ended at a time has been kept for long enough, and notes when it will have been.
func (c *collector) old(ended int64, after time.Duration) bool {
	due := ended + int64(after)
	if due <= c.now {
		return true
	}
	c.wake = earlier(c.wake, due)
	return false
}

// ended reports whether nothing of the allocation runs or will run again, and since when.
func (c *collector) ended(a *state.Alloc) (at int64, over bool) {
	if a.TerminalClient() {
		return max(a.ClientModifyTime, a.CreateTime), true
	}
	n := c.snap.Node(a.NodeID)
	if n == nil {
		return a.CreateTime, a.TerminalDesired()
	}
	return max(n.StatusUpdatedAt, a.CreateTime), a.TerminalDesired() && n.Status == state.NodeStatusDown
}

// job collects a job that is over, or the ended allocations of one that is not. A service that has data on a node is
// kept until it is purged: started again it must find that.
func (c *collector) job(j *state.Job) {
	data := c.withData(j)
	superseded, alive, latest := c.superseded(j, data)
	if !alive && j.Purge { // it goes with the last of them
		c.allocs(j)
		return
	}
	keeps := j.Stays() || len(data) > 0 && !state.RunsToEnd(j.Type)
	if !alive && !keeps && c.snap.JobStatus(j) == state.JobStatusDead && c.old(latest, j.Kept()) {
		c.expired = append(c.expired, keyOf(j))
		return
	}
	slices.SortFunc(superseded, func(a, b *state.Alloc) int { return -cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for i, a := range superseded {
		at, _ := c.ended(a)
		if i >= garbagePerJob || c.old(at, max(garbageAllocAfter, j.KeepFor)) {
			c.alloc(a)
		}
	}
}

// expiredJobs collects the expired jobs that no remaining job depends on.
func (c *collector) expiredJobs() {
	jobs := c.snap.Dispensable(c.expired)
	// If not all fit into one command, dependents go first.
	slices.SortStableFunc(jobs, func(a, b state.JobKey) int {
		return constraint.Sign(c.dependsOnOthers(a) && !c.dependsOnOthers(b), c.dependsOnOthers(b) &&
			!c.dependsOnOthers(a))
	})
	n := 0
	for rows := len(c.out.Allocs); n < len(jobs) && rows < garbageBatch; n++ {
		rows++
		for range c.snap.AllocsByJob(jobs[n].Namespace, jobs[n].ID) {
			rows++
		}
	}
	c.out.Jobs = c.snap.Dispensable(jobs[:n])
	for _, k := range c.out.Jobs {
		c.allocs(c.snap.Job(k.Namespace, k.ID))
	}
}

func (c *collector) dependsOnOthers(k state.JobKey) bool {
	j := c.snap.Job(k.Namespace, k.ID)
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return len(j.Dependencies(&g)) > 0 })
}

// superseded lists the allocations of a job that have ended and that nobody needs, and says whether others are alive
// and when the last one ended.
func (c *collector) superseded(j *state.Job, data map[*state.Alloc]bool) (out []*state.Alloc, alive bool,
	latest int64) {
	last, disks := c.newest(j), c.withDisk(j)
	latest = j.SubmitTime
	if j.Runs != nil {
		latest = max(latest, j.Runs.Stopped)
	}
	for a := range c.snap.AllocsByJob(j.Namespace, j.ID) {
		at, over := c.ended(a)
		latest = max(latest, at)
		switch {
		case !over:
			alive = true
		case last[slotKey{a.TaskGroup, a.Index}] != a && !data[a] && !disks[a]:
			out = append(out, a)
		}
	}
	return out, alive, latest
}

// allocs collects all allocations of a job.
func (c *collector) allocs(j *state.Job) {
	for a := range c.snap.AllocsByJob(j.Namespace, j.ID) {
		c.alloc(a)
	}
}

// slotKey names one slot of a job.
type slotKey struct {
	group string
	index int
}

// newest returns, for every slot that a job wants, the newest allocation.
func (c *collector) newest(j *state.Job) map[slotKey]*state.Alloc {
	last := map[slotKey]*state.Alloc{}
	if j.Stop {
		return last
	}
	for a := range c.snap.AllocsByJob(j.Namespace, j.ID) {
		if !c.snap.WantsSlot(j, a) {
			continue
		}
		k := slotKey{a.TaskGroup, a.Index}
		if b := last[k]; b == nil || newer(a, b) {
			last[k] = a
		}
	}
	return last
}

// withData is the allocations of a job that say where its data is.
func (c *collector) withData(j *state.Job) map[*state.Alloc]bool {
	var out map[*state.Alloc]bool
	for i := range j.TaskGroups {
		for _, h := range homesOf(c.snap, j, &j.TaskGroups[i]) {
			if out == nil {
				out = map[*state.Alloc]bool{}
			}
			out[h.alloc] = true
		}
	}
	return out
}

// orphans collects the ended allocations of a job that is gone. Those that were stopped at level 4 or later do
// not wait: they outlived their job only because they claimed a volume, or did not fit into its command.
func (c *collector) orphans(k state.JobKey) {
	for a := range c.snap.AllocsByJob(k.Namespace, k.ID) {
		if at, over := c.ended(a); over && (a.DesiredTime != 0 || c.old(at, garbageAllocAfter)) {
			c.alloc(a)
		}
	}
}

func (c *collector) alloc(a *state.Alloc) {
	if !c.full() && !c.snap.ClaimsVolume(a) {
		c.out.Allocs = append(c.out.Allocs, a.ID)
	}
}

// node collects a node that has been down for long and is named by nothing.
func (c *collector) node(n *state.Node) {
	if n.Status != state.NodeStatusDown || c.full() || c.snap.HasVolume(n.ID) {
		return
	}
	for range c.snap.AllocsByNode(n.ID) {
		return
	}
	if c.old(n.StatusUpdatedAt, garbageNodeAfter) {
		c.out.Nodes = append(c.out.Nodes, n.ID)
	}
}
