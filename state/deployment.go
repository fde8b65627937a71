package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Deployment is a job's version with its roll-out, as users know it by an ID of its own.
type Deployment struct {
	ID      string
	Job     *Job // as it was registered
	Rollout *Rollout
	Current bool // the job is at this version
}

// DeploymentID derives from the job and its version: a UUID that nothing stores.
func (j *Job) DeploymentID() string {
	key := fmt.Sprintf("%s\x00%s\x00%d\x00%d", j.Namespace, j.ID, j.CreateIndex, j.Version)
	id := idKey{xxhash.Sum64String(key), xxhash.Sum64String(key + "\x00")}
	id.hi = id.hi&^0xf000 | 0x8000 // version 8, of its own making
	id.lo = id.lo&^(3<<62) | 2<<62
	return id.String()
}

// Deployments yields the roll-outs that are known of a job, the newest first.
func (s *Snapshot) Deployments(j *Job) iter.Seq[*Deployment] {
	return func(yield func(*Deployment) bool) {
		for _, v := range s.JobVersions(j.Namespace, j.ID) {
			if v.CreateIndex != j.CreateIndex {
				return
			}
			d := &Deployment{Job: v, Rollout: v.Rollout}
			if v.Version == j.Version {
				d.Rollout, d.Current = j.Rollout, true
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

// DeploymentGroup counts the allocations of one group of a deployment. Those that the job's version took over from an
// older one, because it asks for the same, are its own.
func (s *Snapshot) DeploymentGroup(d *Deployment, group string) (c DeploymentCount) {
	same := map[uint64]bool{}
	for a := range s.AllocsByJob(d.Job.Namespace, d.Job.ID) {
		if a.TaskGroup != group || !s.belongs(d, a, same) {
			continue
		}
		c.Placed++
		if d.Rollout.onTrial(a) && !a.TerminalDesired() {
			c.Canaries = append(c.Canaries, a.ID)
		}
		switch {
		case s.Healthy(a) && s.ClientStatus(a) == ClientRunning:
			c.Healthy++
		case a.Health == HealthUnhealthy || a.ClientStatus == ClientFailed:
			c.Unhealthy++
		}
	}
	return c
}

// belongs reports whether an allocation counts for a deployment. same remembers which versions ask for its work.
func (s *Snapshot) belongs(d *Deployment, a *Alloc, same map[uint64]bool) bool {
	if a.JobVersion == d.Job.Version {
		return true
	}
	if !d.Current || a.TerminalDesired() || a.TerminalClient() {
		return false
	}
	mine, known := same[a.JobVersion]
	if !known {
		then := s.JobVersion(d.Job.Namespace, d.Job.ID, a.JobVersion)
		mine = then != nil && s.Equivalent(then, d.Job, a.TaskGroup)
		same[a.JobVersion] = mine
	}
	return mine
}

// DeploymentCount is how many allocations a deployment has of a group.
type DeploymentCount struct {
	Placed    int
	Healthy   int
	Unhealthy int
	Canaries  []string // their IDs
}

// Statuses of a roll-out. Those that end it absorb.
const (
	RolloutRunning    = "running"
	RolloutPaused     = "paused" // by a user
	RolloutSuccessful = "successful"
	RolloutFailed     = "failed"
	RolloutCancelled  = "cancelled" // the job was stopped, or a newer version was registered
)

// Rollout is how the replacement of a job's allocations by those of its newest version stands. It is all that is stored
// of a deployment: the rest follows from the job and its allocations. It stays with the version when it has ended.
type Rollout struct {
	Status      string
	Description string                  `json:",omitempty"`
	Groups      map[string]GroupRollout // those that are not replaced all at once
	// Fresh says that nothing of the job ran when the version was registered: there is none to return to.
	Fresh       bool   `json:",omitempty"`
	ModifyIndex uint64 // Raft index of its last change
	// Worked says that the version ran without a fault when a newer one came, too early for it to have proven itself.
	Worked bool `json:",omitempty"`
	// Proven is set when all allocations of the version were healthy although the deployment did not succeed: after its
	// deadline, or just before a newer version was registered. The version is then stable. From level 4 on.
	Proven bool `json:",omitempty"`
}

// GroupRollout is a Rollout's part of one task group.
type GroupRollout struct {
	Since int64 // cluster time from which the progress deadline counts; 0 while the group waits for others to start
	Best  int   `json:",omitempty"` // the most slots that were healthy with this version at once: only more is progress
	// Count is the old count. It is in force until the canaries are promoted, and after a revert.
	Count    int  `json:",omitempty"`
	Canaries int  `json:",omitempty"` // to be placed beside the allocations of an older version
	Promoted bool `json:",omitempty"` // the canaries have become ordinary allocations
	Ready    bool `json:",omitempty"` // all canaries are healthy, and a user is awaited
	// Baseline is the version that runs beside the canaries if no version is stable. From level 4 on.
	Baseline uint64 `json:",omitempty"`
}

// Ended reports whether the roll-out has come to its end.
func (r *Rollout) Ended() bool { return r.Status != RolloutRunning && r.Status != RolloutPaused }

// Canarying reports whether canaries run, or are to run, beside an older version that stays as it is.
func (g GroupRollout) Canarying() bool { return g.Canaries > 0 && !g.Promoted }

// clone is a copy that may be changed.
func (r *Rollout) clone() *Rollout {
	c := *r
	c.Groups = make(map[string]GroupRollout, len(r.Groups))
	for name, g := range r.Groups {
		c.Groups[name] = g
	}
	return &c
}

// RollsOut reports whether allocations of the group are replaced step by step, watched by a roll-out.
func (g *TaskGroup) RollsOut() bool { return g.Update.HealthCheck != "" && g.Update.MaxParallel > 0 }

// CountInForce is how many allocations a group is to have now: a version that is not promoted takes nothing away.
func (j *Job) CountInForce(g *TaskGroup) int {
	if j.Rollout != nil {
		if r := j.Rollout.Groups[g.Name]; r.Canarying() {
			return r.Count
		}
	}
	return g.Count
}

// triedInVain reports whether the roll-out of a version has ended without success: who registers the version again
// wants another one.
func (r *Rollout) triedInVain() bool {
	return r != nil && r.Ended() && !r.succeeded()
}

// beginRollout gives a job that is being registered its roll-out. What changes only in place, or only in number, takes
// over the one that goes on.
func (t *tx) beginRollout(old, j *Job, scales bool) {
	if t.next.meta.Level < 3 || RunsToEnd(j.Type) || !slices.ContainsFunc(j.TaskGroups, rollsOut) {
		return
	}
	r := &Rollout{Status: RolloutRunning, Groups: map[string]GroupRollout{}, ModifyIndex: t.index}
	if old == nil || old.Stop {
		r.Fresh = true
	} else if old.Rollout == nil {
		old = t.proveUnwatched(old)
	}
	carried := 0
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !g.RollsOut() {
			continue
		}
		next, goesOn := GroupRollout{Since: t.now}, false
		if !r.Fresh && old.Group(g.Name) != nil {
			next, goesOn = t.nextRollout(old, j, g, scales)
		}
		if goesOn {
			carried++
		}
		r.Groups[g.Name] = next
	}
	if carried == len(r.Groups) {
		r.Status = old.Rollout.Status
		r.Description = old.Rollout.Description
		r.Fresh = old.Rollout.Fresh
		if old.Rollout.Proven && r.Ended() {
			r.Status, r.Description = RolloutSuccessful, ""
		}
	}
	j.Rollout = r
}

// nextRollout is the part of a group that the version before has too. goesOn says that it is taken over.
func (t *tx) nextRollout(old, j *Job, g *TaskGroup, scales bool) (next GroupRollout, goesOn bool) {
	before := old.Group(g.Name)
	next = old.Rollout.Groups[g.Name]
	goesOn = t.next.Equivalent(old, j, g.Name) &&
		(scales && old.Rollout.Status == RolloutFailed || old.Rollout.takesOver(next))
	if !goesOn {
		next = GroupRollout{Since: t.now, Count: old.CountInForce(before)}
		t.planCanaries(old, j, g, &next)
	}
	if scales && before.Count != g.Count || goesOn && old.Rollout.succeeded() {
		next.Count = g.Count
	}
	return next, goesOn
}

func rollsOut(g TaskGroup) bool { return g.RollsOut() }

// takesOver reports whether a version that asks for the same goes on with a group's part of the roll-out. One that has
// failed starts anew, and so does one that has only succeeded with no allocations.
func (r *Rollout) takesOver(g GroupRollout) bool {
	return !r.Ended() || r.succeeded() && g.Best > 0
}

// endRollout notes with a version how its roll-out ended.
func (t *tx) endRollout(j *Job, status, description string) {
	if j.Rollout == nil || j.Rollout.Ended() {
		return
	}
	r := j.Rollout.clone()
	r.Status = status
	r.Description = description
	r.ModifyIndex = t.index
	j.Rollout = r
	t.keepRollout(j)
}

// keepRollout writes a job's roll-out into the row of its version.
func (t *tx) keepRollout(j *Job) {
	if v := t.next.JobVersion(j.Namespace, j.ID, j.Version); v != nil {
		c := *v
		c.Rollout = j.Rollout
		t.next.versions.put(t, &c)
	}
}

// promoteCanaries makes ordinary allocations of a group's canaries: from then on they are the new ones of their slots.
func (t *tx) promoteCanaries(j *Job, group string) {
	current := t.next.runsVersion(j, group) // scaling registers a version, and the canaries stay
	var canaries []*Alloc
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.Canary && a.TaskGroup == group && !a.TerminalDesired() &&
			(a.JobVersion == j.Version || t.next.meta.Level >= 4 && current(a)) {
			canaries = append(canaries, a)
		}
	}
	t.changeInPlace(canaries, func(g *AllocGroup) { g.Canary = false })
}
