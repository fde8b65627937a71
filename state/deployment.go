package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state/feature"
)

// Deployment is a job version together with its rollout. Users refer to it by its ID.
type Deployment struct {
	ID      string
	Job     *Job // the version as it was registered; the current one has the current counts
	Rollout *Rollout
	Current bool // this is the job's current version
}

// DeploymentID returns a UUID that is derived from the job and its version. It is not stored.
func (j *Job) DeploymentID() string {
	key := fmt.Sprintf("%s\x00%s\x00%d\x00%d", j.Namespace, j.ID, j.CreateIndex, j.Version)
	id := idKey{xxhash.Sum64String(key), xxhash.Sum64String(key + "\x00")}
	id.hi = id.hi&^0xf000 | 0x8000 // UUID version 8 (custom)
	id.lo = id.lo&^(3<<62) | 2<<62
	return id.String()
}

// Deployments yields the known deployments of a job, newest first.
func (s *Snapshot) Deployments(j *Job) iter.Seq[*Deployment] {
	return func(yield func(*Deployment) bool) {
		for _, v := range s.JobVersions(j.Namespace, j.ID) {
			if v.CreateIndex != j.CreateIndex {
				return
			}
			d := &Deployment{Job: v, Rollout: v.Rollout}
			if v.Version == j.Version {
				d.Rollout, d.Current = j.Rollout, true
				if j.Scaled != nil {
					d.Job = new(*v)
					d.Job.TaskGroups, d.Job.Scaled = j.TaskGroups, j.Scaled
				}
			}
			if d.Rollout == nil {
				continue
			}
			d.ID = v.DeploymentID()
			if !yield(d) {
				return
			}
		}
	}
}

// DeploymentGroup counts the allocations of one group of a deployment. Allocations of an older, equivalent version
// count toward the current deployment.
func (s *Snapshot) DeploymentGroup(d *Deployment, group string) (c DeploymentCount) {
	equivalent := map[uint64]bool{}
	for a := range s.AllocsByJob(d.Job.Namespace, d.Job.ID) {
		if a.TaskGroup != group || !s.inDeployment(d, a, equivalent) {
			continue
		}
		c.Placed++
		if d.Rollout.awaitsPromotion(a) && !a.TerminalDesired() {
			c.Canaries = append(c.Canaries, a.ID)
		}
		switch {
		case s.Healthy(a) && s.ClientStatus(a) == ClientRunning, s.Completed(a) && !a.TerminalDesired():
			c.Healthy++
		case a.Health == HealthUnhealthy || a.ClientStatus == ClientFailed:
			c.Unhealthy++
		}
	}
	return c
}

// inDeployment reports whether an allocation counts toward a deployment. equivalent caches which job versions are
// equivalent to the deployment's.
func (s *Snapshot) inDeployment(d *Deployment, a *Alloc, equivalent map[uint64]bool) bool {
	if a.JobVersion == d.Job.Version {
		return true
	}
	if !d.Current || a.TerminalDesired() || a.TerminalClient() && !s.Exited(a) {
		return false
	}
	matches, known := equivalent[a.JobVersion]
	if !known {
		version := s.JobVersion(d.Job.Namespace, d.Job.ID, a.JobVersion)
		matches = version != nil && s.Equivalent(version, d.Job, a.TaskGroup)
		equivalent[a.JobVersion] = matches
	}
	return matches
}

// DeploymentCount holds the allocation counts of one group of a deployment.
type DeploymentCount struct {
	Placed    int
	Healthy   int
	Unhealthy int
	Canaries  []string // allocation IDs
}

// Statuses of a rollout. Successful, failed and cancelled are terminal.
const (
	RolloutRunning    = "running"
	RolloutPaused     = "paused" // by a user
	RolloutSuccessful = "successful"
	RolloutFailed     = "failed"
	RolloutCancelled  = "cancelled" // the job was stopped, or a newer version was registered
)

// Rollout is the progress of replacing a job's allocations with those of its newest version. It is the only stored part
// of a deployment; the rest is derived from the job and its allocations. A finished rollout is stored with its version.
type Rollout struct {
	Status      string
	Description string                  `json:",omitempty"`
	Groups      map[string]GroupRollout // groups that are updated incrementally
	// Fresh is set if the job was not running when the version was registered, so that it replaces no other version.
	// Unless Restarted is set too, there is no version to revert to.
	Fresh       bool   `json:",omitempty"`
	ModifyIndex uint64 // Raft index of its last change
	// Worked is set if the version was running without failures when a newer one superseded it, before it could become
	// stable. From level 7 on, stopping the job sets it too.
	Worked bool `json:",omitempty"`
	// Proven is set when all allocations of the version were healthy although the deployment did not succeed: after its
	// deadline, or just before a newer version was registered. The version is then stable. From level 4 on.
	Proven bool `json:",omitempty"`
	// Predecessors are the groups whose work moves to other groups, and Added names the new groups among those. Both
	// are set at registration. From level 5 on.
	Predecessors []Predecessor `json:",omitempty"`
	Added        []string      `json:",omitempty"`
	// Overdue is set if a rollout of pods has failed by missing its progress deadline. It continues nevertheless, and
	// succeeds once all allocations are healthy. From level 6 on.
	Overdue bool `json:",omitempty"`
	// Before is set if the deployment runs a BeforeDeploy command. From level 6 on.
	Before *BeforeRun `json:",omitempty"`
	// Restarted is set with Fresh if the job was stopped and not purged. If the deployment fails, auto_revert and the
	// next start use the versions that served before the stop. From level 7 on.
	Restarted bool `json:",omitempty"`
	// Snapshots preserve the pool volumes as they were before this version, one per volume. From level 7 on.
	Snapshots []UpdateSnapshot `json:",omitempty"`
	// SnapshotGroups are the groups that wait for them: those that the version updates. From level 7 on.
	SnapshotGroups []string `json:",omitempty"`
	// LaterSnapshots are those of the versions that followed this one and have been pruned. From level 7 on.
	LaterSnapshots []UpdateSnapshot `json:",omitempty"`
	// Undone is set once a restore has replaced the data that the version worked on. Deploying it again then repeats
	// its BeforeDeploy command. From level 7 on.
	Undone bool `json:",omitempty"`
	// Unrestored is set if the restore that the version waited for was canceled. It then never runs. From level 7 on.
	Unrestored bool `json:",omitempty"`
	// Latest describes the latest update of the job, as of this version. It is never modified. From level 7 on.
	Latest *LatestUpdate `json:",omitempty"`
	// Covered has the keys of the pool volumes that this version does not change without a snapshot, whether or not
	// update.snapshot lists them. It is never modified. From level 8 on.
	Covered []string `json:",omitempty"`
}

// GroupRollout is the progress of one task group in a Rollout.
type GroupRollout struct {
	Since int64 // cluster time at which the progress deadline starts; 0 while the group waits for dependencies
	Best  int   `json:",omitempty"` // peak number of healthy slots; only a new peak counts as progress
	// Count is the previous version's count. It applies until the canaries are promoted, and after a revert.
	Count    int  `json:",omitempty"`
	Canaries int  `json:",omitempty"` // number to place alongside the older version's allocations
	Promoted bool `json:",omitempty"` // the canaries have become regular allocations
	Ready    bool `json:",omitempty"` // all canaries are healthy and await manual promotion
	// Baseline is the version that runs alongside the canaries if no version is stable. From level 4 on.
	Baseline uint64 `json:",omitempty"`
	// Served is set if the group has served with this version although the deployment has not succeeded: all its slots
	// were healthy or, if it had no stable version, one was. From level 7 on.
	Served bool `json:",omitempty"`
	// WasReady is set in a rollout with Covered volumes once an allocation of this version has become healthy, or has
	// ended and may have acknowledged writes. At level 7, it is set for readiness, with UpdateStrategy.RevertData.
	WasReady bool `json:",omitempty"`
}

// Ended reports whether the rollout has a terminal status.
func (r *Rollout) Ended() bool { return r.Status != RolloutRunning && r.Status != RolloutPaused }

// Canarying reports whether the group has canaries that are not yet promoted. The older version keeps running
// meanwhile.
func (g GroupRollout) Canarying() bool { return g.Canaries > 0 && !g.Promoted }

// clone returns a deep copy.
func (r *Rollout) clone() *Rollout {
	c := *r
	c.Groups = make(map[string]GroupRollout, len(r.Groups))
	for name, g := range r.Groups {
		c.Groups[name] = g
	}
	c.Snapshots = slices.Clone(r.Snapshots)
	return &c
}

// RollsOut reports whether the group's allocations are replaced incrementally, by a rollout.
func (g *TaskGroup) RollsOut() bool { return g.Update.HealthCheck != "" && g.Update.MaxParallel > 0 }

// CountInForce returns the current desired count of a group. A new count applies only once the canaries are promoted,
// and a lower one only once the BeforeDeploy command has succeeded.
func (j *Job) CountInForce(g *TaskGroup) int {
	if j.Rollout != nil {
		if r := j.Rollout.Groups[g.Name]; r.Canarying() {
			return r.Count
		} else if j.Rollout.AwaitsBefore() {
			return max(r.Count, g.Count)
		}
	}
	if j.Hold != nil {
		return max(g.Count, j.Hold.Count)
	}
	return g.Count
}

// unsuccessful reports whether the rollout finished without success, or was undone. Registering the same version
// again then starts a new rollout.
func (r *Rollout) unsuccessful() bool {
	return r != nil && r.Ended() && (!r.succeeded() || r.Undone)
}

// beginRollout sets the rollout of a job that is being registered. A version with only in-place or count changes
// continues the existing rollout.
func (t *tx) beginRollout(old, j *Job, scales bool) {
	deploys := slices.ContainsFunc(j.TaskGroups, rollsOut) || t.deploysForSnapshots(old, j)
	if t.next.meta.Level < 3 || RunsToEnd(j.Type) || !deploys {
		return
	}
	r := &Rollout{Status: RolloutRunning, Groups: map[string]GroupRollout{}, ModifyIndex: t.index}
	if t.startsFresh(old, j, r) {
		j.Rollout = r
		return
	}
	if old.Rollout == nil || t.holdsOnlySnapshots(old.Rollout) {
		old = t.assumeStable(old)
	}
	carried := 0
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !g.RollsOut() {
			continue
		}
		next, continues := GroupRollout{Since: t.now}, false
		if old.Group(g.Name) != nil {
			next, continues = t.nextRollout(old, j, g, scales)
		}
		if continues {
			carried++
		}
		r.Groups[g.Name] = next
	}
	if carried == len(r.Groups) {
		r.Status = old.Rollout.Status
		r.Description = old.Rollout.Description
		r.Fresh, r.Restarted = old.Rollout.Fresh, old.Rollout.Restarted
		r.Overdue = old.Rollout.Overdue && old.Rollout.Failed()
		if old.Rollout.Proven && r.Ended() {
			r.Status, r.Description = RolloutSuccessful, ""
		}
	}
	j.Rollout = r
}

// startsFresh reports whether the new version j replaces no other version, and then completes its rollout r.
func (t *tx) startsFresh(old, j *Job, r *Rollout) bool {
	if old != nil && (!old.Stop || t.repeatsCanaries(old, j)) {
		return false
	}

	remembers := t.next.meta.Level >= feature.ServedVersions
	r.Fresh, r.Restarted = true, remembers && old != nil && !old.Purge && old.Rollout != nil
	for i := range j.TaskGroups {
		g, next := &j.TaskGroups[i], GroupRollout{Since: t.now}
		if remembers {
			next.Count = g.Count // for a revert
		}
		if g.RollsOut() {
			r.Groups[g.Name] = next
		}
	}
	return true
}

// nextRollout returns the rollout of a group that also exists in the previous version, and whether it continues that
// version's rollout.
func (t *tx) nextRollout(old, j *Job, g *TaskGroup, scales bool) (next GroupRollout, continues bool) {
	before := old.Group(g.Name)
	next = old.Rollout.Groups[g.Name]
	next.Served = next.Served && !t.next.ChangesPlacement(old, j, g.Name)
	moves := old.Rollout.succeeded() && t.next.ChangesPlacement(old, j, g.Name)
	continues = t.next.Equivalent(old, j, g.Name) && !t.deploysAfterSleep(old, g.Name) && !moves &&
		(scales && old.Rollout.Status == RolloutFailed || old.Rollout.canContinue(next))
	if !continues {
		next = GroupRollout{Since: t.now, Count: old.CountInForce(before)}
		t.planCanaries(old, j, g, &next)
	}

	// Without a slot for a canary, the promotion that would apply the new count never comes.
	stalled := next.Canarying() && next.Count == 0 && t.next.meta.Level >= 6
	if stalled || scales && before.Count != g.Count || continues && old.Rollout.succeeded() {
		next.Count = g.Count
	}
	return next, continues
}

func rollsOut(g TaskGroup) bool { return g.RollsOut() }

// canContinue reports whether an equivalent version continues a group's rollout. A rollout that failed, or that
// succeeded with no allocations, starts over.
func (r *Rollout) canContinue(g GroupRollout) bool {
	return !r.Ended() || r.succeeded() && g.Best > 0
}

// endRollout gives the job's rollout a terminal status and stores it with the version. The description is stored, so
// its wording must not change.
func (t *tx) endRollout(j *Job, status, description string) {
	if j.Rollout == nil || j.Rollout.Ended() {
		return
	}
	r := j.Rollout.clone()
	r.Status = status
	r.Description = description
	r.Latest = t.next.observeUpdate(j)
	r.ModifyIndex = t.index
	j.Rollout = r
	t.saveRollout(j)
}

// saveRollout copies a job's rollout to the row of its version.
func (t *tx) saveRollout(j *Job) {
	if v := t.next.JobVersion(j.Namespace, j.ID, j.Version); v != nil {
		c := *v
		c.Rollout = j.Rollout
		versionRows(t.next).put(t, &c)
	}
}

// promoteCanaries turns a group's canaries into the regular allocations of their slots.
func (t *tx) promoteCanaries(j *Job, group string) {
	current := t.next.runsVersion(j, group) // canaries survive scaling, which registers a new version
	var canaries []*Alloc
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.Canary && a.TaskGroup == group && !a.TerminalDesired() &&
			(a.JobVersion == j.Version || t.next.meta.Level >= 4 && current(a)) {
			canaries = append(canaries, a)
		}
	}
	t.changeInPlace(canaries, func(g *AllocGroup) { g.Canary = false })
}

// wakeForVersion returns old with one allocation in each sleeping group, so that the new version j is deployed like
// that of any other service. Otherwise its deployment would succeed without running anything.
func (t *tx) wakeForVersion(old, j *Job, scales bool) *Job {
	if old == nil || old.Purge || scales || !old.HasScaling() {
		return old
	}
	woken := *old
	woken.TaskGroups = slices.Clone(old.TaskGroups)
	for i := range woken.TaskGroups {
		before := &woken.TaskGroups[i]
		g, s := j.Group(before.Name), old.Scaled[before.Name]
		if g == nil || before.Count > 0 || !before.Scaling.ScalesToZero() || g.MaxCount() == 0 {
			continue
		}
		if g.Count == 0 && (s.Declared > 0 || !g.Scaling.ScalesToZero()) {
			continue // the new version requests a count of 0
		}
		before.Count = 1
		t.recordScale(&woken, g.Name, s, ScalingEvent{From: 0, To: 1, By: ScaledByJob,
			Message: fmt.Sprintf("version %d was registered", j.Version)})
	}
	return &woken
}

// deploysAfterSleep reports whether wakeForVersion has just woken a group. From level 5 on, the new version must then
// prove itself even if its tasks are unchanged, because its constraints may match no node.
func (t *tx) deploysAfterSleep(old *Job, group string) bool {
	events := old.Scaled[group].Events
	woken := len(events) > 0 && events[0].Index == t.index && events[0].From == 0
	return woken && t.next.meta.Level >= 5 && old.Rollout.succeeded()
}

// ChangesPlacement reports whether a group may use other nodes in one version than in another. A deployment then moves
// its allocations, even if their tasks are unchanged. It applies to service jobs from level 5 on, and to system jobs
// from level 7 on.
func (s *Snapshot) ChangesPlacement(a, b *Job, group string) bool {
	isService := b.Type == JobTypeService && s.meta.Level >= 5
	isSystem := b.Type == JobTypeSystem && s.meta.Level >= feature.SystemPlacement
	if !(isService || isSystem) || a.Group(group) == nil || b.Group(group) == nil {
		return false
	}

	constraints := func(j *Job) []Constraint {
		g := j.Group(group)
		all := slices.Concat(j.Constraints, g.Constraints)
		for i := range g.Tasks {
			all = append(all, g.Tasks[i].Constraints...)
		}
		return all
	}
	return PoolOf(a.NodePool) != PoolOf(b.NodePool) || !slices.Equal(a.Datacenters, b.Datacenters) ||
		!slices.Equal(constraints(a), constraints(b))
}
