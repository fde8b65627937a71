package sched

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// slowReady is a reference implementation of requeueSet.eachReady that examines every entry.
func (q requeueSet) slowReady(gained []freeNode, others bool, now int64) map[state.JobKey]bool {
	out := map[state.JobKey]bool{}
	q.entries.Scan(func(m keyedEntry) bool {
		if m.due != 0 && m.due <= now || m.system && others {
			out[m.key] = true
		}
		for _, w := range m.unplaced {
			for _, n := range gained {
				fits := !m.system && n.ready() && len(w.spec.rejections(&candidateNode{freeNode: n})) == 0
				if fits || slices.Contains(w.nodes, n.node.ID) {
					out[m.key] = true
				}
			}
		}
		return true
	})
	return out
}

// TestRequeueSetMatchesReference checks after random histories that eachReady agrees with the reference implementation,
// and that the indexes agree with the entries.
func TestRequeueSetMatchesReference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &history{t: t, w: newWorld(t, Options{PlanCopies: rapid.SampledFrom([]int{1, 3, 50}).Draw(t,
			"plan size")})}
		for range rapid.IntRange(1, 5).Draw(t, "nodes") {
			h.addNode()
		}
		for range rapid.IntRange(5, 40).Draw(t, "events") {
			h.event()
			cur := h.w.cur
			if cur.fleet == nil || len(cur.fleet.nodes) == 0 {
				continue
			}
			var gained []freeNode
			for _, pos := range rapid.SliceOf(rapid.IntRange(0, len(cur.fleet.nodes)-1)).Draw(t, "gained") {
				gained = append(gained, cur.fleet.nodeAt(pos))
			}
			now := h.w.now + rapid.SampledFrom([]int64{0, 1e9, 1e12}).Draw(t, "later")
			got := map[state.JobKey]bool{}
			others := rapid.Bool().Draw(t, "others")
			cur.requeue.eachReady(gained, others, now, func(k state.JobKey) { got[k] = true })
			if want := cur.requeue.slowReady(gained, others, now); !maps.Equal(got, want) {
				t.Fatalf("ready jobs are %v, want %v", got, want)
			}
			rebuilt := newRequeueSet()
			cur.requeue.entries.Scan(func(m keyedEntry) bool { rebuilt.set(m.key, m.requeueEntry); return true })
			for index, lens := range map[string][2]int{
				"pending":   {cur.requeue.pending.Len(), rebuilt.pending.Len()},
				"due":       {cur.requeue.due.Len(), rebuilt.due.Len()},
				"demands":   {cur.requeue.demands.Len(), rebuilt.demands.Len()},
				"nodeWaits": {cur.requeue.nodeWaits.Len(), rebuilt.nodeWaits.Len()},
				"system":    {cur.requeue.system.Len(), rebuilt.system.Len()},
			} {
				if lens[0] != lens[1] {
					t.Fatalf("index %s has %d items, want %d", index, lens[0], lens[1])
				}
			}
		}
	})
}

// BenchmarkBlocked measures a pass after one allocation has failed while many jobs are blocked. Half of them need too
// much memory, and half need nodes that do not exist.
func BenchmarkBlocked(b *testing.B) {
	for _, blocked := range []int{0, 1000, 10000} {
		b.Run(fmt.Sprintf("blocked=%d", blocked), func(b *testing.B) {
			w := fleetWorld(b, 100)
			w.register(job("web", func(j *state.Job) { j.Type, j.TaskGroups[0].Count = state.JobTypeBatch, 500 }))
			for i := range blocked {
				w.register(job(fmt.Sprintf("blocked%d", i), func(j *state.Job) {
					if i%2 == 0 {
						j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 10_000_000
					} else {
						j.Constraints = []state.Constraint{{LTarget: "${attr.kernel.name}", Operand: "=",
							RTarget: "plan9"}}
					}
				}))
			}
			w.converge()
			var running []*state.Alloc
			for a := range w.snap().AllocsByJob("default", "web") {
				running = append(running, a)
			}
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				b.StopTimer()
				w.report(running[i%len(running)], state.ClientFailed)
				i++
				b.StartTimer()
				if cmds, next, _ := Reconcile(w.snap(), w.cur, w.now); len(cmds) > 0 {
					b.Fatalf("unexpected commands: %v", cmds)
				} else {
					w.cur = next
				}
			}
		})
	}
}

// BenchmarkIdle measures a pass over a large cluster in which nothing has changed.
func BenchmarkIdle(b *testing.B) {
	w := fleetWorld(b, 5000)
	j := job("web")
	j.TaskGroups[0].Count = 2000
	w.register(j)
	w.converge()
	for b.Loop() {
		if cmds, _, _ := Reconcile(w.snap(), w.cur, w.now); len(cmds) > 0 {
			b.Fatal("unexpected commands")
		}
	}
}
