package sched

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

func randomPreemption(t *rapid.T) *state.PreemptionConfig {
	on := rapid.IntRange(0, 15).Draw(t, "preemption")
	return &state.PreemptionConfig{
		SystemSchedulerEnabled: on&1 > 0, SysBatchSchedulerEnabled: on&2 > 0, BatchSchedulerEnabled: on&4 > 0,
		ServiceSchedulerEnabled: on&8 > 0,
	}
}

// checkVictims fails if a plan preempts an allocation whose priority is not low enough, preempts more than necessary,
// or preempts although a node has capacity.
func (h *history) checkVictims(s *state.Snapshot, plan *state.ApplyPlan) {
	if plan == nil {
		return
	}
	for i, r := range plan.Records {
		for c, refs := range r.Evict {
			j := s.Job(r.Namespace, r.JobID)
			if len(refs) > 0 && !s.Preemption().Allows(j.Type) {
				h.t.Fatalf("a %s job preempted although preemption is disabled", j.Type)
			}
			node := plan.Nodes[r.Node[c]].ID
			for _, ref := range refs {
				a := s.Alloc(ref.AllocID)
				victimJob := s.Job(a.Namespace, a.JobID)
				if victimJob != nil && !victimJob.Stop && victimJob.Priority+10 > j.Priority || a.NodeID != node ||
					a.TerminalDesired() || a.TerminalClient() {
					h.t.Fatalf("%s (priority %d) was preempted by job %s (priority %d)", a.Name, s.PriorityOf(jobOf(a)),
						j.ID,
						j.Priority)
				}
			}
			if len(refs) > 0 && i == 0 && c == 0 && r.JobVersion == nil {
				h.checkPreemptionNeeded(s, j, &r, node)
			}
		}
	}
}

// checkPreemptionNeeded fails if the first allocation of a plan could have been placed with fewer victims or none.
// Resources that the job holds for one of its replacements do not count as free.
func (h *history) checkPreemptionNeeded(s *state.Snapshot, j *state.Job, r *state.PlanRecord, node string) {
	p := newDryPass(s, h.w.now, BinPack)
	out := p.prepare(diffJob(s, j, p.evacuations, h.w.now))
	for _, g := range out.groups {
		if g.spec.group.Name != r.TaskGroup {
			continue
		}
		g.search.slot = r.Index[0] + 1
		for pos, n := range p.capacity.fleet.nodes {
			if (g.system == nil || n.node.ID == node) && g.search.feasible(pos) && !mayHold(s, j, n.node.ID) {
				h.t.Fatalf("job %s preempted on %s although %s has capacity", j.ID, node, n.node.ID)
			}
		}
		pos := p.capacity.fleet.position(node)
		for skip := range r.Evict[0] {
			var evicted []*state.Alloc
			for i, ref := range r.Evict[0] {
				if i != skip {
					evicted = append(evicted, s.Alloc(ref.AllocID))
				}
			}
			if g.spec.fits(p.syncPreemptor().afterEviction(g.search, pos, evicted)) {
				h.t.Fatalf("job %s preempted %d allocations on %s, but victim %d is unnecessary", j.ID,
					len(r.Evict[0]), node, skip)
			}
		}
	}
}

// mayHold reports whether a job may be holding resources on a node for the replacement of a stopping allocation.
func mayHold(s *state.Snapshot, j *state.Job, node string) bool {
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if a.NodeID == node && a.TerminalDesired() && s.Holds(a) {
			return true
		}
	}
	return false
}

// crowdedFleet returns a world with n full nodes, each running 20 allocations of several priorities.
func crowdedFleet(b *testing.B, n int) *world {
	w := fleetWorld(b, n)
	w.must(state.SetSchedulerConfig{Time: w.now, Config: state.SchedulerConfig{
		SchedulerAlgorithm: state.AlgorithmBinPack,
		PreemptionConfig:   &state.PreemptionConfig{ServiceSchedulerEnabled: true},
	}})
	for i := range 20 {
		w.register(job(fmt.Sprintf("j%d", i), func(j *state.Job) {
			j.Priority = 20 + i%4*10
			j.TaskGroups[0].Count = n
			j.TaskGroups[0].Tasks[0].Resources = state.Resources{CPU: 800, MemoryMB: 3276}
		}))
	}
	w.converge()
	w.syncNodes()
	w.converge()
	return w
}

// cpuTime returns the CPU time of the process, which does not depend on the machine's load.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkPreempt measures one search for victims among 5,000 nodes with 100,000 allocations.
func BenchmarkPreempt(b *testing.B) {
	w := crowdedFleet(b, 5000)
	for name, change := range map[string]func(*state.TaskGroup){
		"one victim":    func(g *state.TaskGroup) { g.Tasks[0].Resources = state.Resources{CPU: 700, MemoryMB: 3000} },
		"three victims": func(g *state.TaskGroup) { g.Tasks[0].Resources = state.Resources{CPU: 2000, MemoryMB: 9000} },
		"infeasible": func(g *state.TaskGroup) {
			g.Tasks[0].Resources = state.Resources{CPU: 15000, MemoryMB: 60000}
		},
	} {
		b.Run(name, func(b *testing.B) {
			j := job("high", func(j *state.Job) {
				j.Priority = 55
				change(&j.TaskGroups[0])
			})
			next, _ := w.snap().With(w.snap().Index()+1, w.snap().LeadTerm(), state.RegisterJob{Job: j, Time: w.now})
			f := newFleet(next)
			started := cpuTime()
			for b.Loop() {
				p := &pass{snap: next, now: w.now, evacuations: f.evacuations(), algorithm: BinPack,
					capacity: newCapacity(f, w.now), builder: &planBuilder{maxAllocs: 2000}}
				out := p.prepare(diffJob(next, next.Job("default", "high"), p.evacuations, w.now))
				g := &out.groups[0]
				g.waits.delay(waitForCapacity, "", g.requests...)
				p.preempt(&out, g)
				if got := len(g.placed); (got == 0) != (name == "infeasible") {
					b.Fatalf("placed %d", got)
				}
			}
			b.ReportMetric(float64((cpuTime()-started).Microseconds())/1000/float64(b.N), "cpu-ms/op")
		})
	}
}
