package status

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// replica holds the allocations of one index of a group, without canaries.
type replica struct {
	newest *state.Alloc // last, unless that was stopped and another one should run
	ready  *state.Alloc // newest, or one that it is replacing; nil if none is ready

	last, lastToRun *state.Alloc // by creation
}

// add updates newest. The order of the calls does not matter.
func (r *replica) add(a *state.Alloc) {
	r.last = later(r.last, a)
	if a.IsToRun() {
		r.lastToRun = later(r.lastToRun, a)
	}

	r.newest = r.last
	if r.last.TerminalDesired() && r.lastToRun != nil {
		r.newest = r.lastToRun
	}
}

// later returns the allocation that was created later. a may be nil.
func later(a, b *state.Alloc) *state.Alloc {
	if a != nil && a.CreateIndex > b.CreateIndex {
		return a
	}
	return b
}

type groupVersion struct {
	group   string
	version uint64
}

// survey is what the allocations of a job show.
type survey struct {
	*deriver
	job *state.Job

	replicas map[string][]replica  // by group and index
	current  map[groupVersion]bool // cache of isCurrent
	serving  []groupVersion        // of the ready allocations
	canaries int                   // ready canaries
	outdated bool                  // an allocation has yet to be replaced by the current version

	ready, wanted int
	completed     int // replicas of a service or system job that are no longer wanted
	unplaced      int
	degraded      bool     // a replica has a fault that a normal start does not explain
	stuck         bool     // a canary or a replacement has one
	down          []string // groups that have no ready allocation, and are not merely starting
	fault         state.AllocFault
	restartError  string // see state.Alloc.RestartError
}

// survey reads the allocations of a job once.
func (d *deriver) survey(j *state.Job) *survey {
	s := &survey{deriver: d, job: j, replicas: map[string][]replica{}, current: map[groupVersion]bool{}}
	for a := range d.snap.AllocsByJob(j.Namespace, j.ID) {
		ofPurgedJob := a.CreateIndex < j.CreateIndex && a.TerminalClient()
		if ofPurgedJob {
			continue
		}

		s.outdated = s.outdated || d.snap.Live(a) && !s.isCurrent(a.TaskGroup, a.JobVersion)
		if reason := a.RestartError(); reason != "" && d.snap.Live(a) {
			s.restartError = reason
		}
		if !a.Canary {
			s.add(a)
			continue
		}

		s.checkReplacement(a)
		if s.isReady(a) {
			s.canaries++
		}
	}

	for _, g := range j.TaskGroups {
		s.unplaced += s.unplacedIn(g.Name)
	}
	return s
}

func (s *survey) add(a *state.Alloc) {
	all := s.replicas[a.TaskGroup]
	if more := a.Index + 1 - len(all); more > 0 {
		all = append(all, make([]replica, more)...)
		s.replicas[a.TaskGroup] = all
	}

	r := &all[a.Index]
	r.add(a)
	if !s.isReady(a) {
		return
	}

	if r.ready == nil || a.CreateIndex <= r.ready.CreateIndex {
		r.ready = a
	}
	if v := (groupVersion{a.TaskGroup, a.JobVersion}); !slices.Contains(s.serving, v) {
		s.serving = append(s.serving, v)
	}
}

// isReady is like Snapshot.Ready, but does not rely on the last report of an unreachable node.
func (s *survey) isReady(a *state.Alloc) bool {
	running := a.IsToRun() && s.snap.ClientStatus(a) == state.ClientRunning
	return running && (state.RunsToEnd(a.JobType) || s.outcome(a).NotReady == "")
}

// isCurrent reports whether a group has the same tasks and checks in a version as in the current one.
func (s *survey) isCurrent(group string, version uint64) bool {
	if version == s.job.Version {
		return true
	}

	key := groupVersion{group, version}
	if _, known := s.current[key]; !known {
		s.current[key] = s.isDeployed(key) || s.equivalent(key, s.job)
	}
	return s.current[key]
}

// isDeployed reports whether the job's deployment has replaced all that it had to in a group. This avoids comparing the
// versions of each job that was ever scaled, which is expensive.
func (s *survey) isDeployed(v groupVersion) bool {
	j := s.job
	if j.Type != state.JobTypeService || j.Rollout == nil || j.Rollout.Status != state.RolloutSuccessful {
		return false
	}

	key := state.JobKey{Namespace: j.Namespace, ID: j.ID}
	count := 0
	for i := range j.TaskGroups {
		count += j.TaskGroups[i].Count
	}
	_, covered := j.Rollout.Groups[v.group]
	return covered && s.snap.AllocsUnsettled(key) == 0 && s.snap.AllocsServing(key) == count
}

func (s *survey) equivalent(v groupVersion, to *state.Job) bool {
	if v.version == to.Version {
		return true
	}
	from := s.snap.JobVersion(to.Namespace, to.ID, v.version)
	return from != nil && s.snap.Equivalent(from, to, v.group)
}

func (s *survey) unplacedIn(group string) int {
	if s.job.Blocked == nil {
		return 0
	}
	return s.job.Blocked.Groups[group]
}

// wantedIn returns the replicas that a group should have. Those that are not placed are empty.
func (s *survey) wantedIn(g *state.TaskGroup) []replica {
	all := s.replicas[g.Name]
	retained := s.job.Predecessor(g.Name).Retained()
	if !state.OnEveryNode(s.job.Type) && !retained {
		count := s.job.CountInForce(g)
		return append(all, make([]replica, max(0, count-len(all)))...)[:count]
	}

	all = slices.DeleteFunc(all, func(r replica) bool {
		a := r.newest
		if a == nil || a.TerminalDesired() || s.removedWithNode(a) {
			return true
		}
		return !retained && !s.snap.WantsSlot(s.job, a)
	})
	return append(all, make([]replica, s.unplacedIn(g.Name))...)
}

// removedWithNode reports whether an allocation belongs to a system job, which needs none on a removed node.
func (s *survey) removedWithNode(a *state.Alloc) bool {
	n := s.snap.Node(a.NodeID)
	return s.job.Type == state.JobTypeSystem && n != nil && n.Removed()
}

// countGroup counts the replicas of a group of a service or system job.
func (s *survey) countGroup(g *state.TaskGroup) {
	takesOver := s.job.AddsSuccessor(g.Name) && slices.ContainsFunc(s.serving, func(v groupVersion) bool {
		return s.job.Predecessor(v.group) != nil
	})
	takesOver = takesOver || s.awaitsRemovedGroup(g.Name)

	ready, faulty := 0, s.unplacedIn(g.Name) > 0
	for _, r := range s.wantedIn(g) {
		switch {
		case r.ready != nil:
			ready++
			s.checkReplica(r.ready)
			if r.newest != r.ready {
				s.checkReplacement(r.newest)
			}
		case r.newest != nil && !r.newest.TerminalDesired() && s.snap.Completed(r.newest):
			s.completed++
			s.outdated = s.outdated || !s.isCurrent(g.Name, r.newest.JobVersion)
			continue
		case takesOver: // the replica still runs under another group's name
			s.checkReplacement(r.newest)
			continue
		case s.checkReplica(r.newest):
			faulty = true
		}
		s.wanted++
	}

	s.ready += ready
	if ready == 0 && faulty && !takesOver && !s.keepsTraffic(g) {
		s.down = append(s.down, g.Name)
	}
}

// checkReplica records the fault of the allocation that a replica relies on, which may be nil. It reports whether the
// allocation is known not to work.
func (s *survey) checkReplica(a *state.Alloc) bool {
	if a == nil {
		return false
	}

	fault, abnormal := s.diagnose(a)
	if abnormal && !s.degraded {
		s.fault, s.degraded = fault, true
	}
	s.fault = cmp.Or(s.fault, fault)
	return abnormal && fault != state.AllocNodeUnreachable
}

// checkReplacement records the fault of an allocation that starts while another one serves. a may be nil.
func (s *survey) checkReplacement(a *state.Alloc) {
	if a == nil || a.TerminalDesired() || a.NextAllocation != "" || s.snap.Completed(a) ||
		!s.isCurrent(a.TaskGroup, a.JobVersion) {
		return
	}

	fault, abnormal := s.diagnose(a)
	s.fault, s.stuck = cmp.Or(s.fault, fault), s.stuck || abnormal
}

// diagnose returns the fault of an allocation, and whether a normal start cannot explain it.
func (s *survey) diagnose(a *state.Alloc) (fault state.AllocFault, abnormal bool) {
	status, ready := s.snap.ClientStatus(a), s.isReady(a)
	switch {
	case ready && a.Serves():
		return "", false
	case status == state.ClientLost:
		return state.AllocNodeLost, true
	case a.TerminalDesired():
		return "", false
	case status == state.ClientUnknown, status == state.ClientRunning && !s.snap.Node(a.NodeID).Reaches(a):
		return state.AllocNodeUnreachable, true
	}

	fault = FaultOf(a)
	firstProbes := fault == state.AllocCheckFailing && a.Health == state.HealthStarting
	if fault != "" && !firstProbes {
		return fault, true
	}
	if inherited := s.inheritedFault(a); inherited != "" && !ready {
		return inherited, true
	}
	return fault, false
}

// inheritedFault returns the fault of the allocation in whose place a is starting for the first time, or "".
func (s *survey) inheritedFault(a *state.Alloc) state.AllocFault {
	switch prev := s.snap.Alloc(a.PreviousAllocation); {
	case prev == nil, a.TaskStates.Restarts() > 0, a.DesiredTime != 0:
	case s.snap.ClientStatus(prev) == state.ClientLost:
		return state.AllocNodeLost
	case prev.ClientStatus == state.ClientFailed && prev.JobVersion == a.JobVersion:
		return FaultOf(prev)
	}
	return ""
}
