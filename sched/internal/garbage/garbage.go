package garbage

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
	"github.com/drover-io/drover/volumes/locality"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// Retention periods, in cluster time, and limits of garbage collection.
const (
	allocAfter = 4 * time.Hour  // terminal allocations that were replaced or whose job is dead
	NodeAfter  = 24 * time.Hour // removed nodes, and system allocations on down nodes
	PerJob     = 100            // maximum number of terminal allocations per job
	Batch      = 2000           // rows per command; an ID takes about 40 bytes
)

// Collect implements sched.Garbage. If forced is set, it also removes failed batch jobs.
func Collect(snap *state.Snapshot, now int64, forced bool) (cmds []state.Command, wake int64) {
	c := &collector{snap: snap, now: now, forced: forced, inherited: snap.InheritedAllocs()}
	used := map[state.JobKey]bool{}
	for k := range snap.JobsOfAllocs() {
		used[k] = true
		if snap.AllocsOver(k) > 0 && snap.Job(k.Namespace, k.ID) == nil {
			c.collectOrphans(k)
		}
	}
	for j := range snap.Jobs() {
		// Without a finished allocation, only a job that has none at all can be garbage.
		k := order.KeyOf(j)
		mayExpire := !used[k] && !j.Stays()
		if mayExpire || snap.AllocsOver(k) > 0 {
			c.collectJob(j)
		}
	}
	return c.finish()
}

// Exhaustive examines every job and allocation. Tests compare it with Collect, which skips most of them.
func Exhaustive(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	c := &collector{snap: snap, now: now}
	for j := range snap.Jobs() {
		c.collectJob(j)
	}
	for a := range snap.Allocs() {
		if _, finished := c.finishedAt(a); finished && snap.Job(a.Namespace, a.JobID) == nil {
			c.collectAlloc(a)
		}
	}
	return c.finish()
}

// finish adds the expired jobs and the nodes, and returns the command.
func (c *collector) finish() (cmds []state.Command, wake int64) {
	c.collectExpiredJobs()
	for n := range c.snap.Nodes() {
		c.collectNode(n)
	}
	if len(c.out.Allocs) == 0 && len(c.out.Jobs) == 0 && len(c.out.Nodes) == 0 {
		return nil, c.wake
	}
	if c.full() {
		c.wake = c.now
	}
	c.out.Term, c.out.Time = c.snap.LeadTerm(), c.now
	return []state.Command{c.out}, c.wake
}

// anyAge is added to the time by CollectNow so that every retention period has expired.
const anyAge = 100 * 365 * 24 * time.Hour

// CollectNow implements sched.GarbageNow.
func CollectNow(snap *state.Snapshot, now int64) []state.Command {
	cmds, _ := Collect(snap, now+int64(anyAge), true)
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

// collector gathers the rows for one CollectGarbage command.
type collector struct {
	snap *state.Snapshot
	now  int64
	out  state.CollectGarbage
	wake int64

	inherited map[string]bool // see Snapshot.InheritedAllocs
	expired   []state.JobKey  // dead jobs whose retention period has expired

	forced      bool                      // a user has requested the collection
	outcomeRuns map[*state.Job]*state.Job // cache of outcomeRun, by parent
	failures    map[*state.Job]bool       // cache of keptFailures
}

func (c *collector) full() bool {
	return len(c.out.Allocs)+len(c.out.Jobs)+len(c.out.Nodes) >= Batch
}

// pastRetention reports whether a retention period has expired. If not, it schedules a wake-up for the expiry.
func (c *collector) pastRetention(ended int64, after time.Duration) bool {
	due := ended + int64(after)
	if due <= c.now {
		return true
	}
	c.wake = order.Earlier(c.wake, due)
	return false
}

// finishedAt returns when an allocation finished, and reports whether it has finished permanently.
func (c *collector) finishedAt(a *state.Alloc) (at int64, finished bool) {
	if a.TerminalClient() {
		return max(a.ClientModifyTime, a.CreateTime), true
	}
	n := c.snap.Node(a.NodeID)
	if n == nil {
		return a.CreateTime, a.TerminalDesired()
	}
	return max(n.StatusUpdatedAt, a.CreateTime), a.TerminalDesired() && n.Status == state.NodeStatusDown
}

// collectJob collects a dead job, or the terminal allocations of a live one. A service with data on a node is kept
// until it is purged, so that it finds the data when it is restarted.
func (c *collector) collectJob(j *state.Job) {
	data := c.withData(j)
	superseded, alive, latest := c.superseded(j, data)
	if !alive && j.Purge { // the job is removed with its last allocation
		c.collectAllocs(j)
		return
	}
	hasData := len(data) > 0 && c.locatesServiceData(j)
	keeps := j.Stays() || j.KeptByStack() || hasData || awaitsStart(j)
	finished := !alive && !keeps && c.snap.JobStatus(j) == state.JobStatusDead
	if finished && c.pastRetention(latest, j.Kept()) && !c.isOutcome(j) && !c.snap.IsOnlyRecordOfSlot(j) {
		c.expired = append(c.expired, order.KeyOf(j))
		return
	}
	slices.SortFunc(superseded, func(a, b *state.Alloc) int { return -cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for i, a := range superseded {
		at, _ := c.finishedAt(a)
		if i >= PerJob || c.abandonedOnFullNode(j, a) || c.pastRetention(at, max(allocAfter, j.KeepFor)) {
			c.collectAlloc(a)
		}
	}
}

// collectExpiredJobs collects the expired jobs that no remaining job depends on.
func (c *collector) collectExpiredJobs() {
	jobs := c.snap.Dispensable(c.withoutAwaited(c.expired))
	// If not all fit into one command, dependents go first.
	slices.SortStableFunc(jobs, func(a, b state.JobKey) int {
		return order.Prefer(c.dependsOnOthers(a), c.dependsOnOthers(b))
	})
	n := 0
	for rows := len(c.out.Allocs); n < len(jobs) && rows < Batch; n++ {
		rows++
		for range c.snap.AllocsByJob(jobs[n].Namespace, jobs[n].ID) {
			rows++
		}
	}
	c.out.Jobs = c.snap.Dispensable(jobs[:n])
	for _, k := range c.out.Jobs {
		c.collectAllocs(c.snap.Job(k.Namespace, k.ID))
	}
}

func (c *collector) dependsOnOthers(k state.JobKey) bool {
	j := c.snap.Job(k.Namespace, k.ID)
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return len(j.Dependencies(&g)) > 0 })
}

// superseded returns the terminal allocations of a job that are no longer needed, whether any allocation is still
// alive, and when the last one finished.
func (c *collector) superseded(j *state.Job, data map[*state.Alloc]bool) (out []*state.Alloc, alive bool,
	latest int64) {
	last, disks, evidence := c.newest(j), c.withDisk(j), snaprestore.Evidence(c.snap, j)
	latest = j.SubmitTime
	if j.Runs != nil {
		latest = max(latest, j.Runs.Stopped)
	}
	for a := range c.snap.AllocsByJob(j.Namespace, j.ID) {
		at, finished := c.finishedAt(a)
		latest = max(latest, at)
		switch {
		case !finished:
			alive = true
		case c.precedesUnstarted(a, last[order.SlotOf(a)]):
		case last[order.SlotOf(a)] != a && !data[a] && !disks[a] && !evidence[a]:
			out = append(out, a)
		}
	}
	return out, alive, latest
}

// collectAllocs collects all allocations of a job.
func (c *collector) collectAllocs(j *state.Job) {
	for a := range c.snap.AllocsByJob(j.Namespace, j.ID) {
		c.collectAlloc(a)
	}
}

// newest returns the newest allocation of every desired slot of a job, or of every slot of a stopped run that is kept.
func (c *collector) newest(j *state.Job) map[order.Slot]*state.Alloc {
	last := map[order.Slot]*state.Alloc{}
	isStoppedOutcome := j.Stop && c.isOutcome(j)
	if j.Stop && !isStoppedOutcome {
		return last
	}
	for a := range c.snap.AllocsByJob(j.Namespace, j.ID) {
		if !isStoppedOutcome && !c.snap.WantsSlot(j, a) && !status.StoppedEarly(c.snap, j, a) {
			continue
		}
		k := order.SlotOf(a)
		if b := last[k]; b == nil || order.Newer(a, b) {
			last[k] = a
		}
	}
	return last
}

// withData returns the allocations that record the location of a job's data.
func (c *collector) withData(j *state.Job) map[*state.Alloc]bool {
	var out map[*state.Alloc]bool
	for i := range j.TaskGroups {
		for _, h := range locality.Volumes(c.snap, j, &j.TaskGroups[i]) {
			if out == nil {
				out = map[*state.Alloc]bool{}
			}
			out[h.Alloc] = true
		}
	}
	return out
}

// locatesServiceData reports whether a job with data is a service, or a command by which its parent finds that data.
func (c *collector) locatesServiceData(j *state.Job) bool {
	if j.OneOff == nil {
		return !state.RunsToEnd(j.Type)
	}

	parent := c.snap.Job(j.Namespace, j.ParentID)
	return parent != nil && c.withData(parent)[status.OneOffAlloc(c.snap, j)]
}

// collectOrphans collects the terminal allocations of a deleted job. Those that were stopped at feature level 4 or
// later are collected immediately: they outlived the job only because they claimed a volume or did not fit into its
// command.
func (c *collector) collectOrphans(k state.JobKey) {
	for a := range c.snap.AllocsByJob(k.Namespace, k.ID) {
		if at, finished := c.finishedAt(a); finished && (a.DesiredTime != 0 || c.pastRetention(at, allocAfter)) {
			c.collectAlloc(a)
		}
	}
}

func (c *collector) collectAlloc(a *state.Alloc) {
	if !c.full() && !c.snap.HoldsClaim(a) && !c.inherited[a.ID] {
		c.out.Allocs = append(c.out.Allocs, a.ID)
	}
}

// collectNode collects a removed node that has no allocations or volumes. Any other node may return, and its row holds
// its eligibility and keeps it in an upgrade.
func (c *collector) collectNode(n *state.Node) {
	removed := n.Removed() || (n.Status == state.NodeStatusDown && c.snap.WasRemoved(n.ID))
	if !removed || c.full() || c.snap.HasVolume(n.ID) {
		return
	}
	for range c.snap.AllocsByNode(n.ID) {
		return
	}
	if c.pastRetention(n.StatusUpdatedAt, NodeAfter) {
		c.out.Nodes = append(c.out.Nodes, n.ID)
	}
}

// precedesUnstarted reports whether next, which may be nil, updates a and may still be waiting for a secret item. The
// servers need a to tell that from a first start, in which a missing item is empty.
func (c *collector) precedesUnstarted(a, next *state.Alloc) bool {
	if next == nil || next.JobVersion <= a.JobVersion || next.TerminalClient() {
		return false
	}

	g := c.snap.JobGroupOf(next).Group
	renders := g != nil && slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return len(t.Templates) > 0 })
	return renders && !status.MainStarted(c.snap, next) && (a.HasStarted() || a.MustMigrate())
}
