package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// judge moves a job's roll-out itself: progress, promotion, success, failure. It reports whether the rest has to wait
// for the next pass, which sees what became of it.
func (d *jobDiff) judge() (wait bool) {
	now := d.job.Rollout
	switch {
	case now == nil || d.job.Stop:
		return false
	case now.Status == state.RolloutFailed && d.reverts():
		d.rollout = d.changeTo(*now)
		d.rollout.Revert = true
		d.stops = nil // what the plan says beside it is about a version that is no longer current
		return true
	case d.mayRecover():
		return d.recover()
	case now.Status != state.RolloutRunning:
		return false
	}
	next, watched := *now, d.watched()
	done := allDone(watched)
	for i := range watched {
		w := &watched[i]
		if why := w.advance(d, &w.standing, done); why != "" && next.Status == state.RolloutRunning {
			next.Status = state.RolloutFailed
			next.Description = fmt.Sprintf("group %q: %s", w.ask.group.Name, why)
		}
	}
	switch {
	case next.Status != state.RolloutRunning:
	case done:
		next.Status = state.RolloutSuccessful
	default:
		wait = d.promote()
	}
	d.settleRollout(now, &next)
	return wait
}

// mayRecover reports whether the job's deployment has failed and its version becomes stable if all its allocations turn
// healthy after all.
func (d *jobDiff) mayRecover() bool {
	return !d.job.Stop && d.job.Rollout.Failed() && d.snap.Level() >= 4
}

// recover marks a failed version as proven once all its allocations are healthy, and reports whether it did.
func (d *jobDiff) recover() bool {
	watched := d.watched()
	if !allDone(watched) || !slices.ContainsFunc(watched, func(w watchedGroup) bool { return w.good > 0 }) {
		return false
	}
	next := *d.job.Rollout
	next.Proven = true
	next.Groups = map[string]state.GroupRollout{}
	for _, w := range watched {
		w.ro.Best = max(w.ro.Best, w.good)
		next.Groups[w.ask.group.Name] = w.ro
	}
	d.rollout = d.changeTo(next)
	return true
}

// allDone reports whether the wanted version is healthy in every slot of every group.
func allDone(watched []watchedGroup) bool {
	return !slices.ContainsFunc(watched, func(w watchedGroup) bool { return !w.done || w.ro.Canarying() })
}

// watchedGroup is a group that the roll-out is about, and how far it is.
type watchedGroup struct {
	*groupDiff
	standing
}

func (d *jobDiff) watched() (out []watchedGroup) {
	for _, g := range d.groups {
		if g.watched {
			out = append(out, watchedGroup{g, g.standing(d)})
		}
	}
	return out
}

// promote lets the new version of every group with canaries go on, once all canaries are healthy and all groups want
// that without a user. It reports whether it did.
func (d *jobDiff) promote() bool {
	some := false
	for _, g := range d.groups {
		if !g.ro.Canarying() {
			continue
		}
		some = true
		if !g.ro.Ready || !g.ask.group.Update.AutoPromote {
			return false
		}
	}
	for _, g := range d.groups {
		if g.ro.Canarying() {
			g.ro.Promoted = true
			g.ro.Ready = false
			g.ro.Since = d.now
		}
	}
	return some
}

// settleRollout notes how the roll-out stands now, if that is another way than before.
func (d *jobDiff) settleRollout(was, is *state.Rollout) {
	changed := was.Status != is.Status
	for _, g := range d.groups {
		changed = changed || g.watched && g.ro != was.Groups[g.ask.group.Name]
	}
	if !changed {
		return
	}
	is.Groups = make(map[string]state.GroupRollout, len(was.Groups))
	for _, g := range d.groups {
		if g.watched {
			is.Groups[g.ask.group.Name] = g.ro
		}
		g.status = is.Status
		if is.Status == state.RolloutSuccessful {
			g.stable = nil // the wanted version is
		}
	}
	d.rollout = d.changeTo(*is)
}

func (d *jobDiff) changeTo(r state.Rollout) *state.RolloutChange {
	return &state.RolloutChange{
		Namespace: d.job.Namespace, JobID: d.job.ID, JobModifyIndex: d.job.JobModifyIndex,
		ModifyIndex: d.job.Rollout.ModifyIndex, Rollout: &r,
	}
}

// reverts reports whether a failed version is to be replaced by the last stable one. What is then registered asks for
// the same as that, which cannot be reverted again.
func (d *jobDiff) reverts() bool {
	wanted, changes := false, false
	for _, g := range d.groups {
		wanted = wanted || g.ask.group.Update.AutoRevert
	}
	if !wanted {
		return false
	}
	stable := d.snap.StableVersion(d.job, "")
	if stable == nil {
		return false
	}
	for _, g := range d.groups {
		changes = changes || !d.sameWork(stable, d.job, g.ask.group.Name)
	}
	return changes || len(stable.TaskGroups) != len(d.job.TaskGroups)
}

// standing is how far a group is with the wanted version.
type standing struct {
	good  int   // slots in which it serves
	ready int   // canaries that serve
	away  int   // slots whose allocation is on a node that does not answer
	done  bool  // it serves in every slot, and nothing else is there
	since int64 // when the last of those that serve was last heard of

	bad   *state.Alloc // one that is unhealthy or has failed
	shaky *state.Alloc // one whose tasks had to start again
	flops bool         // one of those is no canary
}

func (g *groupDiff) standing(d *jobDiff) (s standing) {
	s.done = true
	for i := range g.slots {
		sl := &g.slots[i]
		good, tried := false, false
		for _, a := range sl.live {
			good, tried = s.see(d, a) || good, tried || d.is(a, d.job)
		}
		if good {
			s.good++
		} else if !tried && d.failed(sl, d.job) {
			s.bad, s.flops = sl.ended, true
		}
		s.done = s.done && good && len(sl.live) == 1
		s.seeCanary(d, g, sl)
	}
	if g.every != nil && g.ro.Canarying() {
		s.onTrial(g)
	}
	return s
}

// see notes an allocation, and reports whether it serves with the wanted version.
func (s *standing) see(d *jobDiff, a *state.Alloc) bool {
	switch {
	case d.away[a]:
		s.away++
	case !d.is(a, d.job):
	case d.serves(a):
		s.since = max(s.since, a.ClientModifyTime)
		return true
	case a.Health == state.HealthUnhealthy:
		s.bad, s.flops = a, true
	case a.TaskStates.Restarts() > 0:
		s.shaky = a
	}
	return false
}

func (s *standing) seeCanary(d *jobDiff, g *groupDiff, sl *slot) {
	switch c := sl.canary; {
	case c == nil && sl.endedCanary != nil && g.ro.Canarying():
		s.bad = sl.endedCanary
	case c == nil || !d.is(c, d.job):
	case d.serves(c):
		s.ready++
		s.since = max(s.since, c.ClientModifyTime)
	case c.Health == state.HealthUnhealthy:
		s.bad = c
	case c.TaskStates.Restarts() > 0:
		s.shaky = c
	}
}

// advance notes the group's progress, where done says that the whole job has arrived. It returns why the roll-out has
// failed, if it has.
func (g *groupDiff) advance(d *jobDiff, s *standing, done bool) string {
	if g.idle() {
		g.ro.Since, g.ro.Ready = 0, false
		return ""
	} else if g.ro.Since == 0 {
		g.ro.Since = d.now
	}
	deadline := g.ask.group.Update.ProgressDeadline
	late := deadline > 0 && d.now >= g.ro.Since+int64(deadline)
	// Where nothing is replaced, progress decides nothing before that: it is not written with every allocation.
	if n := s.good + s.ready; n > g.ro.Best && (g.changes() || done || late) {
		g.ro.Best = n
		g.ro.Since = max(g.ro.Since, min(s.since, d.now))
	}
	switch {
	case g.ro.Canarying() && s.ready >= g.wantedCanaries():
		g.ro.Ready = true // no deadline runs while a user thinks
		return ""
	case g.ro.Ready:
		g.ro.Ready, g.ro.Since = false, d.now
	case s.done && !g.ro.Canarying(), s.away > 0 && s.good+s.away == len(g.slots):
		return ""
	}
	return g.overdue(d, s, deadline)
}

// idle reports whether no deadline runs for a group: it waits for a dependency, or was scaled to zero before its
// canaries were promoted.
func (g *groupDiff) idle() bool {
	return len(g.holds) > 0 || g.ro.Canarying() && g.every == nil && len(g.slots) == 0
}

// wantedCanaries is how many canaries must be healthy for a promotion. The group may have been scaled down.
func (g *groupDiff) wantedCanaries() int {
	if g.every != nil {
		return g.ro.Canaries
	}
	return min(g.ro.Canaries, len(g.slots))
}

// awaitsPromotion reports whether a healthy allocation of an older version stays as it is, because the version that
// is to replace it has not been promoted.
func (g *groupDiff) awaitsPromotion(d *jobDiff, s *slot, a *state.Alloc, to *ask) bool {
	return g.ro.Canarying() && !s.trial && s.only == nil && d.serves(a) && !d.is(a, d.job) && d.leaves(a, to) == ""
}

// overdue says why a group that has not arrived has failed, if it has, and otherwise when to look again.
func (g *groupDiff) overdue(d *jobDiff, s *standing, deadline time.Duration) string {
	due := g.ro.Since + int64(deadline)
	switch {
	case deadline == 0 && s.bad != nil:
		return worst(s.bad)
	case deadline > 0 && d.now >= due:
		why := fmt.Sprintf("no progress within %s", deadline)
		if a := cmp.Or(s.bad, s.shaky); a != nil {
			why += ": " + worst(a)
		}
		return why
	case s.flops && g.missing == len(g.slots) && g.changes():
		return "no allocation serves any more: " + worst(s.bad)
	case deadline > 0:
		d.due = earlier(d.due, due)
	}
	return ""
}

// worst says what is wrong with an allocation.
func worst(a *state.Alloc) string {
	what := "is " + a.Health.String()
	switch {
	case a.TerminalClient():
		what = a.ClientStatus
	case a.Health == state.HealthStarting:
		what = "keeps restarting"
	}
	if a.ClientDescription != "" {
		return fmt.Sprintf("%s %s: %s", a.Name, what, a.ClientDescription)
	}
	return fmt.Sprintf("%s %s", a.Name, what)
}

// how says in one sentence how outdated allocations of the group are replaced.
func (g *groupDiff) how() string {
	u, count := &g.ask.group.Update, len(g.slots)
	surge, promised := g.ask.group.Surge()
	keeps := max(0, count-u.MaxParallel)
	switch {
	case g.every != nil:
		return g.howOnNodes()
	case u.MaxParallel == 0:
		return "all at once"
	case g.ro.Canarying():
		return fmt.Sprintf("%d new beside %d old as canaries, until they are promoted", g.ro.Canaries, count)
	case surge > 0 && promised:
		return fmt.Sprintf("%d at a time, new before old; %d keep serving", u.MaxParallel, count)
	case surge > 0:
		return fmt.Sprintf("%d at a time, new before old where there is room; %d keep serving, without room %d",
			u.MaxParallel, count, keeps)
	case g.ask.group.KeepsData():
		return fmt.Sprintf("%d at a time, old before new because it keeps data on its node; %d keep serving",
			u.MaxParallel, keeps)
	}
	return fmt.Sprintf("%d at a time, old before new; %d keep serving", u.MaxParallel, keeps)
}
