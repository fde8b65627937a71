package sched

import (
	"slices"
	"strings"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// anyNewJob returns a random job of any type.
func (h *history) anyNewJob() *state.Job {
	if name := rapid.SampledFrom([]string{"", "", "j5", "j6"}).Draw(h.t, "system job"); name != "" {
		return h.randomSystemJob(name)
	}
	return h.randomJob()
}

// randomSystemJob returns a random system or sysbatch job.
func (h *history) randomSystemJob(name string) *state.Job {
	t := h.t
	return job(name, func(j *state.Job) {
		j.Type = state.JobTypeSystem
		if h.batch = name == "j6"; h.batch {
			j.Type = state.JobTypeSysBatch
		}
		j.Priority = rapid.SampledFrom([]int{1, 2, 15, 50}).Draw(t, "priority")
		j.Datacenters = rapid.SampledFrom([][]string{{"*"}, {"*"}, {"dc1"}}).Draw(t, "datacenters")
		if rapid.IntRange(0, 2).Draw(t, "two groups") == 0 {
			j.TaskGroups = append(j.TaskGroups, group("side"))
		}
		for i := range j.TaskGroups {
			g := &j.TaskGroups[i]
			h.randomGroup(g)
			g.Count, g.MaxParallel = min(g.Count, 1), 0
			g.Update.MaxSurge = nil
			if g.Update.Canary > 0 {
				g.Update.Canary = rapid.SampledFrom([]int{1, 40, 100}).Draw(t, "percent")
			}
			g.Constraints = slices.DeleteFunc(g.Constraints, func(c state.Constraint) bool {
				return c.Operand == state.OperandDistinctProperty
			})
		}
		if err := j.Validate(); err != nil && !strings.Contains(err.Error(), "spread") {
			t.Fatalf("invalid job: %v", err)
		}
	})
}

// checkEveryNode fails if a node has two allocations of a system group, or has none without a reason.
func (h *history) checkEveryNode() {
	s := h.w.snap()
	for j := range s.Jobs() {
		if !state.OnEveryNode(j.Type) || j.Stop {
			continue
		}
		for i := range j.TaskGroups {
			a := newGroupSpec(j, &j.TaskGroups[i])
			for n := range s.Nodes() {
				h.checkNode(s, n, a)
			}
		}
	}
}

func (h *history) checkNode(s *state.Snapshot, n *state.Node, spec *groupSpec) {
	live, busy := 0, false // busy: an allocation is stopping or waiting to be rescheduled
	for x := range s.AllocsByNode(n.ID) {
		switch {
		case x.JobID != spec.job.ID:
		case x.TaskGroup != spec.group.Name:
			busy = busy || x.TerminalDesired() && !x.TerminalClient() // its resources are held for its replacement
		case s.Live(x):
			live++
		case !x.TerminalClient(), !x.TerminalDesired():
			busy = true
		}
	}
	f := h.w.cur.fleet
	at := &candidateNode{freeNode: f.nodeAt(f.position(n.ID)), pos: f.position(n.ID), now: h.w.now}
	stable := s.FallbackVersion(spec.job, spec.group.Name) // may be in effect instead, with other constraints
	_, overQuota := (&pass{snap: s}).quotaOf(spec.job).shortage(spec, n, nil)
	switch {
	case live > 1:
		h.t.Fatalf("node %s has %d allocations of %s.%s", n.ID, live, spec.job.ID, spec.group.Name)
	case live == 0 && !busy && spec.group.Count > 0 && stable == nil && !overQuota && len(spec.rejections(at)) == 0:
		h.t.Fatalf("node %s has no allocation of %s.%s, which would fit", n.ID, spec.job.ID, spec.group.Name)
	}
}
