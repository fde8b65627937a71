package state

import "slices"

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

// StableVersion is the newest version of a job that has proven itself with a group ("" means any): what is placed while
// another one has not, and what a failed one is reverted to. Where none has, it is the newest that had no time for it.
// nil when there is none. The success of no allocations proves nothing.
func (s *Snapshot) StableVersion(j *Job, group string) *Job {
	var worked *Job
	for _, v := range s.JobVersions(j.Namespace, j.ID) {
		if v.CreateIndex != j.CreateIndex {
			break // of a job that was purged
		}
		r := v.Rollout
		if v.Version == j.Version {
			r = j.Rollout
		}
		if r == nil {
			continue
		}
		if r.Status == RolloutSuccessful && r.proves(group) {
			return v
		}
		if worked == nil && r.Worked && v.Version != j.Version && r.isAbout(group) {
			worked = v
		}
		if r.Fresh {
			break
		}
	}
	return worked
}

// isAbout reports whether a group is part of the roll-out; "" always is.
func (r *Rollout) isAbout(group string) bool {
	_, is := r.Groups[group]
	return is || group == ""
}

// stableVersions are the stable versions of a job's groups, and that of the job as a whole.
func (s *Snapshot) stableVersions(j *Job) (out []uint64) {
	if j.Rollout == nil {
		return nil
	}
	names := []string{""}
	for i := range j.TaskGroups {
		names = append(names, j.TaskGroups[i].Name)
	}
	for _, name := range names {
		if v := s.StableVersion(j, name); v != nil {
			out = append(out, v.Version)
		}
	}
	return out
}

// triedInVain reports whether the roll-out of a version has ended without success: who registers the version again
// wants another one.
func (r *Rollout) triedInVain() bool {
	return r != nil && r.Ended() && r.Status != RolloutSuccessful
}

func (r *Rollout) proves(group string) bool {
	if group != "" {
		return r.Groups[group].Best > 0
	}
	for _, g := range r.Groups {
		if g.Best > 0 {
			return true
		}
	}
	return false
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
		r.Status, r.Description, r.Fresh = old.Rollout.Status, old.Rollout.Description, old.Rollout.Fresh
	}
	j.Rollout = r
}

// nextRollout is the part of a group that the version before has too. goesOn says that it is taken over.
func (t *tx) nextRollout(old, j *Job, g *TaskGroup, scales bool) (next GroupRollout, goesOn bool) {
	was := old.Group(g.Name)
	next = old.Rollout.Groups[g.Name]
	goesOn = t.next.Equivalent(old, j, g.Name) &&
		(scales && old.Rollout.Status == RolloutFailed || old.Rollout.takesOver(next))
	if !goesOn {
		next = GroupRollout{Since: t.now, Count: old.CountInForce(was)}
		next.Canaries = t.canariesOf(j, g, next.Count)
	}
	if scales && was.Count != g.Count || goesOn && old.Rollout.Status == RolloutSuccessful {
		next.Count = g.Count
	}
	return next, goesOn
}

func rollsOut(g TaskGroup) bool { return g.RollsOut() }

// takesOver reports whether a version that asks for the same goes on with a group's part of the roll-out. One that has
// failed starts anew, and so does one that has only succeeded with no allocations.
func (r *Rollout) takesOver(g GroupRollout) bool {
	return !r.Ended() || r.Status == RolloutSuccessful && g.Best > 0
}

// canariesOf is how many canaries a new version of a group has: none where no older version serves.
func (t *tx) canariesOf(j *Job, g *TaskGroup, count int) int {
	stable := t.next.StableVersion(j, g.Name)
	if count == 0 || stable == nil || SameWork(stable, j, g.Name) {
		return 0
	}
	if OnEveryNode(j.Type) {
		return t.trialNodes(j, g)
	}
	return min(g.Update.Canary, count)
}

// proveUnwatched takes what runs of a version that had no roll-out for healthy: it was registered before there were
// any, or is replaced all at once. The version is stable from now on.
func (t *tx) proveUnwatched(old *Job) *Job {
	r := &Rollout{Status: RolloutSuccessful, Groups: map[string]GroupRollout{}, ModifyIndex: t.index}
	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.JobVersion == old.Version && a.Serves() {
			g := r.Groups[a.TaskGroup]
			g.Best++
			r.Groups[a.TaskGroup] = g
		}
	}
	j := *old
	j.Rollout = r
	t.keepRollout(&j)
	return &j
}

// noteWorked notes with a version that is about to be replaced while it rolls out whether it works so far.
func (t *tx) noteWorked(old *Job) *Job {
	if old == nil || old.Stop || old.Rollout == nil || old.Rollout.Ended() {
		return old
	}
	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.JobVersion == old.Version && a.Works(old.Group(a.TaskGroup)) {
			j := *old
			j.Rollout = old.Rollout.clone()
			j.Rollout.Worked = true
			t.keepRollout(&j)
			return &j
		}
	}
	return old
}

// endRollout notes with a version how its roll-out ended.
func (t *tx) endRollout(j *Job, status, description string) {
	if j.Rollout == nil || j.Rollout.Ended() {
		return
	}
	r := j.Rollout.clone()
	r.Status, r.Description, r.ModifyIndex = status, description, t.index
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
	var canaries []*Alloc
	for a := range t.next.AllocsByJob(j.Namespace, j.ID) {
		if a.Canary && a.TaskGroup == group && !a.TerminalDesired() && a.JobVersion == j.Version {
			canaries = append(canaries, a)
		}
	}
	t.changeInPlace(canaries, func(g *AllocGroup) { g.Canary = false })
}
