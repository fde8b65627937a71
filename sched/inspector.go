package sched

import (
	"sync"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// Inspector gives the scheduler's decisions for one snapshot and time. It implements health.Scheduler.
type Inspector struct {
	snap    *state.Snapshot
	now     int64
	fleet   func() *fleet
	dryPass func() *pass
}

// NewInspector returns an Inspector. It reads the snapshot only when a method needs it.
func NewInspector(snap *state.Snapshot, now int64) *Inspector {
	return &Inspector{
		snap: snap, now: now,
		fleet:   sync.OnceValue(func() *fleet { return newFleet(snap) }),
		dryPass: sync.OnceValue(func() *pass { return newDryPass(snap, now, BinPack) }),
	}
}

// Explain returns why the groups of a job cannot be placed. It evaluates every node, and names only visible jobs.
func (s *Inspector) Explain(j *state.Job, visible func(namespace string) bool) []state.GroupExplanation {
	p := newDryPassOn(s.fleet(), s.snap, s.now, BinPack)
	p.visible = visible
	p.brief = true // omit the suggestions that require reading every allocation
	out := p.planJob(j)
	return p.explanation(&out).Groups
}

// Admits returns a test of whether a node satisfies a group's constraints, regardless of its status and load.
func (s *Inspector) Admits(j *state.Job, g *state.TaskGroup) func(*state.Node) bool {
	return newGroupSpec(j, g).admits
}

// UpToDate returns a test of whether an allocation runs the job's version or an equivalent one.
func (s *Inspector) UpToDate(j *state.Job) func(*state.Alloc) bool {
	d := jobDiff{snap: s.snap, job: j, comparisons: map[comparison]bool{}}
	return func(a *state.Alloc) bool { return d.runsVersion(a, j) }
}

// CannotWake returns the reason for each sleeping group that has no node to wake on, by group name.
func (s *Inspector) CannotWake(j *state.Job) map[string]string {
	reasons := map[string]string{}
	for _, g := range s.dryPass().strandedGroups(j) {
		if name := g.spec.group.Name; !pinnedAtZero(j, name, s.now) {
			reasons[name] = g.why
		}
	}
	return reasons
}

// PoolVolumes returns the problems of pool volumes and storage pools.
func (s *Inspector) PoolVolumes(visible func(namespace string) bool) poolplan.Findings {
	return newVolumePlanner(s.snap, s.now).Inspect(visible)
}
