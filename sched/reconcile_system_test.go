package sched

import (
	"slices"
	"strings"
	"testing"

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
	at := f.candidateAt(f.position(n.ID))
	stable := s.FallbackVersion(spec.job, spec.group.Name) // may be in effect instead, with other constraints
	_, overQuota := quotaAfterReplacements(s, spec.job).shortage(spec, -1, n, nil)
	switch {
	case live > 1:
		h.t.Fatalf("node %s has %d allocations of %s.%s", n.ID, live, spec.job.ID, spec.group.Name)
	case live == 0 && !busy && spec.group.Count > 0 && stable == nil && !overQuota && len(spec.rejections(at)) == 0:
		h.t.Fatalf("node %s has no allocation of %s.%s, which would fit", n.ID, spec.job.ID, spec.group.Name)
	}
}

// quotaAfterReplacements returns the quota of a system job, less what the replacements of its stopping allocations will
// need in addition. A replacement that exceeds the quota reserves nothing.
func quotaAfterReplacements(s *state.Snapshot, j *state.Job) *jobQuota {
	q := newDryPass(s, 0, DefaultOptions().Algorithm).quotaOf(j)
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		g := j.Group(a.TaskGroup)
		if g == nil || g.Count == 0 || !a.TerminalDesired() || !s.Holds(a) {
			continue
		}

		spec, n := newGroupSpec(j, g), s.Node(a.NodeID)
		if _, short := q.shortage(spec, a.Index, n, a); !short && n != nil && spec.admits(n) {
			q.reserve(spec, n, a)
		}
	}
	return q
}

// TestSystemUpdateReservesQuota checks that a new group leaves the quota that a larger replacement will need.
func TestSystemUpdateReservesQuota(t *testing.T) {
	check := rapid.MakeFuzz(func(t *rapid.T) {
		w := newWorld(t, Options{})
		deploy := func(image string, cpu int, more ...state.TaskGroup) {
			w.register(job("logs", func(j *state.Job) {
				j.Type, j.TaskGroups = state.JobTypeSystem, append(j.TaskGroups, more...)
				j.TaskGroups[0].Constraints = []state.Constraint{
					{LTarget: "${node.unique.name}", Operand: "=", RTarget: "a"},
				}
				task := &j.TaskGroups[0].Tasks[0]
				task.Config["image"], task.Resources.CPU = image, cpu
			}))
			w.converge()
			(&history{t: t, w: w}).checkEveryNode()
			w.syncNodes()
			w.converge()
		}
		w.node("a")
		w.node("b")
		w.setQuota(state.QuotaResources{CPU: 1000})
		deploy("v1", 50)
		deploy("v2", 1000, group("side"))

		if w.latest("logs.logs[0]").JobVersion != 1 || w.snap().AllocCount() != 2 {
			t.Fatalf("got %q, want only the replacement", (&story{w: w}).show())
		}
	})
	check(t, nil) // nothing is random, so once is enough
}
