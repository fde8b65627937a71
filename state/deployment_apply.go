package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
)

// Actions that a user can perform on a rollout.
const (
	RolloutPromote = "promote" // promote the canaries, once all are healthy
	RolloutPause   = "pause"
	RolloutResume  = "resume"
	RolloutFail    = "fail"
	RolloutHealth  = "health" // set the health of allocations whose health_check is manual
)

// SteerRollout promotes, pauses, resumes or fails the rollout of a job's current version, or sets allocation health.
type SteerRollout struct {
	RequestID  string
	Namespace  string
	JobID      string
	JobVersion uint64
	Do         string   // one of the actions above
	Groups     []string `json:",omitempty"` // groups to promote; empty means all that have canaries
	Healthy    []string `json:",omitempty"` // allocation IDs
	Unhealthy  []string `json:",omitempty"`
	Time       int64
	Reason     string `json:",omitempty"` // why the rollout is failed. From level 5 on.
}

func (c SteerRollout) info() commandInfo {
	level := 3
	if c.Reason != "" {
		level = cause.Level
	}
	return commandInfo{
		kind: "SteerRollout", level: level, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("%s the roll-out of version %d of job %s/%s", c.Do, c.JobVersion, c.Namespace, c.JobID),
	}
}

func (c SteerRollout) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	switch {
	case old == nil:
		return nil, fmt.Errorf("%s the deployment of job %q in namespace %q: %w", c.Do, c.JobID, c.Namespace,
			ErrNotFound)
	case old.Version != c.JobVersion:
		return nil, fmt.Errorf("%s the deployment of version %d of job %q: the job is now at version %d: %w",
			c.Do, c.JobVersion, c.JobID, old.Version, ErrConflict)
	case old.Rollout == nil:
		return nil, fmt.Errorf("%s the deployment of job %q: the job has no deployment: %w", c.Do, c.JobID, ErrConflict)
	case old.Rollout.Ended():
		return nil, fmt.Errorf("%s the deployment of version %d of job %q: its status is already %s: %w",
			c.Do, c.JobVersion, c.JobID, old.Rollout.Status, ErrConflict)
	}
	j := *old
	j.Rollout = old.Rollout.clone()
	j.Rollout.ModifyIndex = t.index
	if err := c.perform(t, &j); err != nil {
		return nil, err
	}
	t.putJob(&j)
	return Done{Index: t.index}, nil
}

// perform applies the action to j, which must be a private copy. The descriptions are stored, so their wording must not
// change.
func (c SteerRollout) perform(t *tx, j *Job) error {
	r := j.Rollout
	switch c.Do {
	case RolloutPromote:
		return c.promote(t, j)
	case RolloutPause:
		r.Status, r.Description = RolloutPaused, "a user paused it"
	case RolloutResume:
		if r.Status != RolloutPaused {
			return fmt.Errorf("resume the deployment of job %q: the deployment is not paused: %w", j.ID, ErrConflict)
		}
		r.Status, r.Description = RolloutRunning, ""
		for name, g := range r.Groups { // time spent paused does not count toward the deadline
			g.Since = t.now
			r.Groups[name] = g
		}
	case RolloutFail:
		t.endRollout(j, RolloutFailed, cmp.Or(truncate(c.Reason, maxTextBytes), "a user failed it"))
	case RolloutHealth:
		return c.setHealth(t, j)
	default:
		return fmt.Errorf("unknown deployment action %q for job %q: %w",
			truncate(c.Do, maxNameBytes), j.ID, ErrInvalid)
	}
	return nil
}

func (c SteerRollout) promote(t *tx, j *Job) error {
	var groups, unhealthy []string
	for i := range j.TaskGroups {
		name := j.TaskGroups[i].Name
		g := j.Rollout.Groups[name]
		if !g.Canarying() || len(c.Groups) > 0 && !slices.Contains(c.Groups, name) {
			continue
		}
		groups = append(groups, name)
		switch healthy := t.healthyCanaries(j, name); {
		case g.Ready:
		case healthy >= g.Canaries && j.Rollout.Status == RolloutRunning:
			unhealthy = append(unhealthy, fmt.Sprintf("those of group %q have not been healthy for long enough", name))
		default:
			unhealthy = append(unhealthy, fmt.Sprintf("%d of %d healthy in group %q", healthy, g.Canaries, name))
		}
	}
	switch {
	case len(groups) == 0:
		return fmt.Errorf("promote version %d of job %q: no canaries to promote: %w",
			j.Version, j.ID, ErrConflict)
	case len(unhealthy) > 0:
		return fmt.Errorf("promote version %d of job %q: not all canaries are healthy (%s): %w",
			j.Version, j.ID, strings.Join(unhealthy, ", "), ErrConflict)
	}
	for _, name := range groups {
		t.promoteGroup(j, name)
	}
	return nil
}

// promoteGroup promotes the canaries of one group. j must be a private copy.
func (t *tx) promoteGroup(j *Job, name string) {
	g := j.Rollout.Groups[name]
	g.Promoted = true
	g.Ready = false
	g.Since = t.now
	j.Rollout.Groups[name] = g
	t.promoteCanaries(j, name)
}

func (t *tx) healthyCanaries(j *Job, group string) (n int) {
	current := t.next.runsVersion(j, group)
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if j.Rollout.awaitsPromotion(a) && a.TaskGroup == group && current(a) && a.Serves() && t.next.Live(a) {
			n++
		}
	}
	return n
}

// setHealth sets the health of allocations as the user reports it. Their groups must use manual health checks.
func (c SteerRollout) setHealth(t *tx, j *Job) error {
	ids := slices.Concat(c.Healthy, c.Unhealthy)
	for _, id := range ids {
		a := t.next.Alloc(id)
		if a == nil || a.Namespace != j.Namespace || a.JobID != j.ID {
			return fmt.Errorf("set the health of allocation %q of job %q: %w", truncate(id, maxNameBytes), j.ID,
				ErrNotFound)
		}
		if g := j.Group(a.TaskGroup); g == nil || g.Update.HealthCheck != HealthManual {
			return fmt.Errorf("set the health of allocation %s: the health of group %q is determined automatically; "+
				"setting it requires update.health_check = %q: %w", a.ID, a.TaskGroup, HealthManual, ErrConflict)
		}
	}
	for _, id := range ids {
		a := *t.next.Alloc(id)
		a.Health = HealthUnhealthy
		if slices.Contains(c.Healthy, id) {
			a.Health = HealthHealthy
		}
		t.putAlloc(&a)
	}
	return nil
}

// RolloutChange is an update of a rollout by the leader.
type RolloutChange struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	ModifyIndex    uint64 // the rollout's ModifyIndex when the plan was computed
	Rollout        *Rollout
	// Revert rolls the job back by registering its last stable version again.
	Revert bool `json:",omitempty"`
	// StartBefore starts the BeforeDeploy command. From level 6 on.
	StartBefore bool `json:",omitempty"`
	// Served names versions that are serving. If it is set, nothing else changes. From level 7 on.
	Served *ServedVersions `json:",omitempty"`
	// Restore accompanies Revert if the data is restored too. From level 7 on.
	Restore *SnapshotRestore `json:",omitempty"`
}

// ServedVersions names, by group, a version that is serving; see GroupRollout.Served.
type ServedVersions struct{ Groups map[string]uint64 }

// needsLevel4 reports whether the change uses a field that requires feature level 4.
func (c RolloutChange) needsLevel4() bool {
	if c.Rollout == nil {
		return false
	}
	for _, g := range c.Rollout.Groups {
		if g.Baseline > 0 {
			return true
		}
	}
	return c.Rollout.Proven
}

func (c RolloutChange) needsLevel6() bool {
	return c.StartBefore || c.Rollout != nil && (c.Rollout.Overdue || c.Rollout.Before != nil)
}

func (c RolloutChange) needsLevel7() bool {
	r := c.Rollout
	return c.Served != nil || c.Restore != nil || (r != nil && (r.Restarted || r.anyServed() || r.mentionsRestore()))
}

// appliesTo reports whether a job, which may be nil, is as it was when the plan was computed.
func (c *RolloutChange) appliesTo(j *Job) bool {
	if j == nil || j.Stop || j.Rollout == nil || c.Rollout == nil {
		return false
	}
	if c.Rollout.succeeded() && j.Rollout.RetakesSnapshots() { // success would make those snapshots final
		return false
	}
	return j.JobModifyIndex == c.JobModifyIndex && j.Rollout.ModifyIndex == c.ModifyIndex
}

// setRollout applies a change and reports whether it did. It rejects the change if the job or its rollout was modified
// after the plan was computed.
func (t *tx) setRollout(c *RolloutChange) bool {
	old := t.next.Job(c.Namespace, c.JobID)
	switch {
	case !c.appliesTo(old):
		return false
	case c.Revert:
		return t.revert(old, c.Restore)
	case c.Served != nil:
		t.setServed(old, c.Served.Groups)
		return true
	}
	if recovers := old.Rollout.Failed() && c.Rollout.Proven; old.Rollout.Ended() && !recovers {
		return false
	}
	j := *old
	j.Rollout = c.Rollout.clone()
	j.Rollout.Description = truncate(c.Rollout.Description, maxTextBytes)
	j.Rollout.Fresh, j.Rollout.Restarted = old.Rollout.Fresh, old.Rollout.Restarted
	j.Rollout.Predecessors, j.Rollout.Added = old.Rollout.Predecessors, old.Rollout.Added
	j.Rollout.Snapshots, j.Rollout.LaterSnapshots = old.Rollout.Snapshots, old.Rollout.LaterSnapshots
	j.Rollout.SnapshotGroups, j.Rollout.Latest = old.Rollout.SnapshotGroups, old.Rollout.Latest
	j.Rollout.Covered, j.Rollout.ModifyIndex = old.Rollout.Covered, t.index
	for i := range j.TaskGroups {
		if name := j.TaskGroups[i].Name; j.Rollout.Groups[name].Promoted && !old.Rollout.Groups[name].Promoted {
			t.promoteCanaries(&j, name)
		}
	}
	if c.StartBefore {
		t.startBefore(&j)
	}
	if j.Rollout.succeeded() {
		j.Rollout.useAllSnapshots()
	}
	if j.Rollout.Ended() {
		j.Rollout.Latest = t.next.observeUpdate(&j)
		t.saveRollout(&j)
	}
	if j.Rollout.succeeded() && len(j.Rollout.Predecessors) > 0 {
		t.updateInPlace(&j) // removes the services that have moved
	}
	t.putJob(&j)
	if j.Rollout.succeeded() {
		t.syncSchedules(j.Namespace, j.ID)
	}
	return true
}

// AutoReverted reports whether the cluster registered this version because the deployment of the previous one failed.
func (j *Job) AutoReverted() bool { return j.cause() == cause.AutoReverted && j.SubmittedBy == "" }

// revert rolls a failed job back to its last stable version, with the counts that currently apply. restore may be
// nil.
func (t *tx) revert(old *Job, restore *SnapshotRestore) bool {
	stable := t.next.StableVersion(old, "")
	if old.Rollout.Status != RolloutFailed || stable == nil || !t.next.mayRevertWith(old, restore) {
		return false
	}
	j := *stable
	j.TaskGroups = slices.Clone(stable.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if r, rolled := old.Rollout.Groups[g.Name]; rolled && g.Scaling == nil { // see keepCounts
			g.Count = r.Count
		}
	}
	j.DenyHostVolumes(old.DeniedHostVolumes())
	j.Reason = fmt.Sprintf("version %d failed, version %d was restored", old.Version, stable.Version)

	source := t.next.Submission(j.Namespace, j.ID, stable.Version) // registering may prune that version
	if restore.keepGroups(&j, old) {
		source = nil
	}
	t.registerVersion(old, &j, false, cause.AutoReverted)
	if t.next.meta.Level >= 5 {
		t.putSubmission(RegisterJobResult{Namespace: j.Namespace, JobID: j.ID, Version: old.Version + 1}, source)
	}
	return t.startSnapshotRestore(restore, j.Reason) == nil // mayRevertWith has ruled out its errors
}
