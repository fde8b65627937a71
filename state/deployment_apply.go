package state

import (
	"fmt"
	"slices"
	"strings"
)

// What a user may do to a roll-out.
const (
	RolloutPromote = "promote" // the canaries, once all are healthy
	RolloutPause   = "pause"
	RolloutResume  = "resume"
	RolloutFail    = "fail"
	RolloutHealth  = "health" // say which allocations are healthy, where health_check is manual
)

// SteerRollout is a user's word on the roll-out of a job's current version.
type SteerRollout struct {
	RequestID  string
	Namespace  string
	JobID      string
	JobVersion uint64
	Do         string   // a constant above
	Groups     []string `json:",omitempty"` // to promote; none means all that have canaries
	Healthy    []string `json:",omitempty"` // allocations
	Unhealthy  []string `json:",omitempty"`
	Time       int64
}

func (c SteerRollout) info() commandInfo {
	return commandInfo{
		kind: "SteerRollout", level: 3, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("%s the roll-out of version %d of job %s/%s", c.Do, c.JobVersion, c.Namespace, c.JobID),
	}
}

func (c SteerRollout) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	switch {
	case old == nil:
		return nil, fmt.Errorf("%s the roll-out of job %q in namespace %q: %w", c.Do, c.JobID, c.Namespace, ErrNotFound)
	case old.Version != c.JobVersion:
		return nil, fmt.Errorf("%s the roll-out of version %d of job %q: the job is at version %d: %w",
			c.Do, c.JobVersion, c.JobID, old.Version, ErrConflict)
	case old.Rollout == nil:
		return nil, fmt.Errorf("%s the roll-out of job %q: it has none: %w", c.Do, c.JobID, ErrConflict)
	case old.Rollout.Ended():
		return nil, fmt.Errorf("%s the roll-out of version %d of job %q: it is %s already: %w",
			c.Do, c.JobVersion, c.JobID, old.Rollout.Status, ErrConflict)
	}
	j := *old
	j.Rollout = old.Rollout.clone()
	j.Rollout.ModifyIndex = t.index
	if err := c.steer(t, &j); err != nil {
		return nil, err
	}
	t.putJob(&j)
	return Done{Index: t.index}, nil
}

// steer changes a private copy of the job.
func (c SteerRollout) steer(t *tx, j *Job) error {
	r := j.Rollout
	switch c.Do {
	case RolloutPromote:
		return c.promote(t, j)
	case RolloutPause:
		r.Status, r.Description = RolloutPaused, "a user paused it"
	case RolloutResume:
		if r.Status != RolloutPaused {
			return fmt.Errorf("resume the roll-out of job %q: it is not paused: %w", j.ID, ErrConflict)
		}
		r.Status, r.Description = RolloutRunning, ""
		for name, g := range r.Groups { // no deadline ran meanwhile
			g.Since = t.now
			r.Groups[name] = g
		}
	case RolloutFail:
		t.endRollout(j, RolloutFailed, "a user failed it")
	case RolloutHealth:
		return c.judge(t, j)
	default:
		return fmt.Errorf("%q the roll-out of job %q: this is not known: %w",
			truncate(c.Do, maxNameBytes), j.ID, ErrInvalid)
	}
	return nil
}

func (c SteerRollout) promote(t *tx, j *Job) error {
	var awaited, missing []string
	for i := range j.TaskGroups {
		name := j.TaskGroups[i].Name
		g := j.Rollout.Groups[name]
		if !g.Canarying() || len(c.Groups) > 0 && !slices.Contains(c.Groups, name) {
			continue
		}
		awaited = append(awaited, name)
		if !g.Ready {
			missing = append(missing, fmt.Sprintf("%d of %d of group %q are healthy", t.healthyCanaries(j, name),
				g.Canaries, name))
		}
	}
	switch {
	case len(awaited) == 0:
		return fmt.Errorf("promote version %d of job %q: it has no canaries to promote: %w",
			j.Version, j.ID, ErrConflict)
	case len(missing) > 0:
		return fmt.Errorf("promote version %d of job %q: its canaries are not healthy, %s: %w",
			j.Version, j.ID, strings.Join(missing, ", "), ErrConflict)
	}
	for _, name := range awaited {
		t.promoteGroup(j, name)
	}
	return nil
}

// promoteGroup ends the canaries' time in a private copy of a job.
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
		if j.Rollout.onTrial(a) && a.TaskGroup == group && current(a) && a.Serves() && t.next.Live(a) {
			n++
		}
	}
	return n
}

// judge takes a user's word for the health of allocations, of groups whose update asks for it.
func (c SteerRollout) judge(t *tx, j *Job) error {
	ids := slices.Concat(c.Healthy, c.Unhealthy)
	for _, id := range ids {
		a := t.next.Alloc(id)
		if a == nil || a.Namespace != j.Namespace || a.JobID != j.ID {
			return fmt.Errorf("judge allocation %q: job %q has none: %w", truncate(id, maxNameBytes), j.ID, ErrNotFound)
		}
		if g := j.Group(a.TaskGroup); g == nil || g.Update.HealthCheck != HealthManual {
			return fmt.Errorf("judge allocation %s: the health of group %q is measured; only with "+
				"update.health_check = %q a user says it: %w", a.ID, a.TaskGroup, HealthManual, ErrConflict)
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

// RolloutChange is the leader's word on a roll-out.
type RolloutChange struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	ModifyIndex    uint64 // of the roll-out as the plan saw it
	Rollout        *Rollout
	// Revert registers the last stable version again.
	Revert bool `json:",omitempty"`
}

// needsLevel4 reports whether the change has a field that came with level 4.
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

// setRollout writes how a roll-out stands, and reports whether it was still as the plan saw it.
func (t *tx) setRollout(c *RolloutChange) bool {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil || old.JobModifyIndex != c.JobModifyIndex || old.Rollout == nil || c.Rollout == nil ||
		old.Rollout.ModifyIndex != c.ModifyIndex || old.Stop {
		return false
	}
	if c.Revert {
		return t.revert(old)
	}
	if recovers := old.Rollout.Failed() && c.Rollout.Proven; old.Rollout.Ended() && !recovers {
		return false
	}
	j := *old
	j.Rollout = c.Rollout.clone()
	j.Rollout.Description = truncate(c.Rollout.Description, maxTextBytes)
	j.Rollout.Fresh = old.Rollout.Fresh
	j.Rollout.ModifyIndex = t.index
	for i := range j.TaskGroups {
		if name := j.TaskGroups[i].Name; j.Rollout.Groups[name].Promoted && !old.Rollout.Groups[name].Promoted {
			t.promoteCanaries(&j, name)
		}
	}
	if j.Rollout.Ended() {
		t.keepRollout(&j)
	}
	t.putJob(&j)
	return true
}

// revert registers the last stable version of a job whose newest one has failed, with the counts that are in force.
func (t *tx) revert(old *Job) bool {
	stable := t.next.StableVersion(old, "")
	if old.Rollout.Status != RolloutFailed || stable == nil {
		return false
	}
	j := *stable
	j.TaskGroups = slices.Clone(stable.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if r, rolled := old.Rollout.Groups[g.Name]; rolled {
			g.Count = r.Count
		}
	}
	j.Reason = fmt.Sprintf("version %d failed, version %d was restored", old.Version, stable.Version)
	t.registerVersion(old, &j, false)
	return true
}
