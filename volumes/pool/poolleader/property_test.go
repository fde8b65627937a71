package poolleader_test

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// TestVolumesSurviveAnyInterleaving interleaves the steps of the leader and the nodes with crashes, stale decisions,
// delayed reports and user requests. The invariants are in world.check, world.write and world.remove.
func TestVolumesSurviveAnyInterleaving(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b", "c", "d"}
		w := newWorld(t, names...)
		w.must(state.RegisterJob{Job: w.job("db", twoVolumes), Time: w.now})
		var delayed []func()
		actions := []func(n *node){
			func(*node) { w.round() }, func(*node) { w.round() }, func(*node) { w.round(); w.round() },
			func(*node) { w.schedule() }, func(*node) { w.flush() }, func(*node) { w.elect(); delayed = nil },
			func(*node) { w.now += int64(20 * time.Second) },
			func(n *node) { w.try(w.move("pg", n.name)) }, func(n *node) { w.try(w.move("wal", n.name)) },
			func(*node) { // a decision that is committed later
				cmds, _ := sched.Volumes(w.snap(), w.now)
				for _, cmd := range cmds {
					delayed = append(delayed, func() { w.try(cmd) })
				}
			},
			func(*node) { // reports that are committed after later ones
				for _, cmd := range w.tracker.Pending(w.snap(), w.now, false) {
					delayed = append(delayed, func() { w.try(cmd) })
				}
			},
			func(*node) {
				if len(delayed) > 0 {
					delayed[0]()
					delayed = delayed[1:]
				}
			},
			func(n *node) { w.join(n.name) }, func(n *node) { w.join(n.name) }, func(n *node) { w.kill(n.name) },
			func(n *node) { w.drain(n.name) },
			func(n *node) { w.must(state.SetDrain{NodeID: n.name, Time: w.now}) },
		}
		ofLiveNodes := []func(n *node){w.receive, w.act, w.report, w.runTasks, func(n *node) { w.crash(n.name) }}
		for range rapid.IntRange(60, 200).Draw(t, "steps") {
			// Unlike a range, a permutation is drawn without a bias towards its first elements.
			n := w.nodes[rapid.Permutation(names).Draw(t, "node")[0]]
			i := int(rapid.Uint64().Draw(t, "action") * 0x9e3779b97f4a7c15 >> 32 % uint64(len(actions)+
				len(ofLiveNodes)))
			w.now++
			if i < len(actions) {
				actions[i](n)
			} else if !n.dead {
				ofLiveNodes[i-len(actions)](n)
			}
			w.check()
		}
		for _, name := range names {
			w.join(name)
			w.must(state.SetDrain{NodeID: name, Time: w.now})
		}
		w.settle()
		w.wait(2 * time.Minute)
		for v := range w.snap().PoolVolumes() {
			replicas := v.Pool.Replicas()
			if !w.mounted(w.nodes[v.NodeID], v.Key()) || v.Pool.Move != nil || len(replicas) != 1 ||
				!v.Pool.Current(replicas[0]) || slices.ContainsFunc(v.Pool.Members, func(m state.PoolMember) bool {
				return !m.Active() && len(m.Status.Keeps) == 0
			}) {
				t.Fatalf("the healed cluster is left with %s", w.describe())
			}
		}
	})
}
