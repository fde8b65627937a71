package sched

import (
	"sync"

	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// OverviewWith summarizes the health of the cluster and lists its problems, with those that the caller has found
// outside the state. cluster is the servers' view of each other. Jobs in namespaces for which visible returns false
// are omitted.
func OverviewWith(
	snap *state.Snapshot, cluster state.ClusterHealth, visible func(namespace string) bool, now int64,
	extra []state.Problem,
) *state.Overview {
	return healthInput(snap, now).Overview(cluster, visible, extra)
}

// Standings returns a function that computes the summary status of a job in snap. The result agrees with
// OverviewWith. The function reads a job's allocations only if the job may have a problem.
func Standings(snap *state.Snapshot, now int64) func(j *state.Job) state.Standing {
	return healthInput(snap, now).Standings()
}

// Topology returns all nodes and the allocations that hold resources on them.
func Topology(snap *state.Snapshot, now int64) *state.Topology { return health.Topology(snap, now) }

func healthInput(snap *state.Snapshot, now int64) health.Input {
	return health.Input{Snap: snap, Now: now, Scheduler: &healthScheduler{
		snap: snap, now: now,
		fleet:   sync.OnceValue(func() *fleet { return newFleet(snap) }),
		dryPass: sync.OnceValue(func() *pass { return newDryPass(snap, now, BinPack) }),
	}}
}

// healthScheduler implements health.Scheduler.
type healthScheduler struct {
	snap    *state.Snapshot
	now     int64
	fleet   func() *fleet
	dryPass func() *pass
}

func (s *healthScheduler) Explain(j *state.Job, visible func(namespace string) bool) []state.GroupExplanation {
	p := newDryPassOn(s.fleet(), s.snap, s.now, BinPack)
	p.visible = visible
	p.brief = true // omit the suggestions that require reading every allocation
	out := p.planJob(j)
	return p.explanation(&out).Groups
}

func (s *healthScheduler) Admits(j *state.Job, g *state.TaskGroup) func(*state.Node) bool {
	return newGroupSpec(j, g).admits
}

func (s *healthScheduler) UpToDate(j *state.Job) func(*state.Alloc) bool {
	d := jobDiff{snap: s.snap, job: j, comparisons: map[comparison]bool{}}
	return func(a *state.Alloc) bool { return d.runsVersion(a, j) }
}

func (s *healthScheduler) CannotWake(j *state.Job) map[string]string {
	reasons := map[string]string{}
	for _, g := range s.dryPass().strandedGroups(j) {
		if name := g.spec.group.Name; !pinnedAtZero(j, name, s.now) {
			reasons[name] = g.why
		}
	}
	return reasons
}

func (s *healthScheduler) PoolVolumes(visible func(namespace string) bool) poolplan.Findings {
	return newVolumePlanner(s.snap, s.now).Inspect(visible)
}
