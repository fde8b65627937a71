package sched

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

// The parameters that docs/internals/failure-detection.md promises.
const (
	guardWindow, guardInterval      = time.Minute, 10 * time.Second
	guardBurstPercent, guardMinPool = 10, 4
)

// TestGuardLimitsEvictions checks the guard's guarantees with random evidence: a burst of at most max(1, 10%) of a pool
// per window, one node per ten seconds after that, and none while more than a third is unreachable and the hold has not
// ended.
func TestGuardLimitsEvictions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		size := rapid.IntRange(1, 24).Draw(t, "nodes")
		names := make([]string, size)
		for i := range names {
			names[i] = fmt.Sprintf("n%02d", i)
			w.node(names[i])
		}
		var downs []int64
		var wasHeld bool
		evidence := map[string]nodes.Evidence{}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			w.now += int64(rapid.SampledFrom([]time.Duration{time.Second, 5 * time.Second, 40 * time.Second,
				6 * time.Minute}).Draw(t, "wait"))
			for range rapid.IntRange(0, 4).Draw(t, "changes") {
				evidence[rapid.SampledFrom(names).Draw(t, "node")] = rapid.SampledFrom([]nodes.Evidence{
					nodes.EvidenceFresh, nodes.EvidenceFresh, nodes.EvidenceSilent, nodes.EvidenceSilent,
					nodes.EvidenceAnswers, nodes.EvidenceRefused, nodes.EvidenceNone,
				}).Draw(t, "evidence")
			}
			if rapid.IntRange(0, 20).Draw(t, "allow") == 0 {
				w.must(state.AllowEvictions{Time: w.now})
			}
			downs, wasHeld = stepNodeLoss(t, w, names, evidence, downs, wasHeld)
		}
	})
}

// stepNodeLoss runs NodeLoss once, and checks and applies the result. It returns the times at which nodes were marked
// down, and whether the guard has held evictions since the pool last had no node to evict.
func stepNodeLoss(
	t *rapid.T, w *world, names []string, evidence map[string]nodes.Evidence, downs []int64, wasHeld bool,
) ([]int64, bool) {
	var obs []nodes.Observation
	members, unreachable := 0, 0
	for _, name := range names {
		n := w.snap().Node(name)
		if n.Status == state.NodeStatusDown && evidence[name] == nodes.EvidenceFresh {
			w.rejoin(name)
			n = w.snap().Node(name)
		}
		if n.Status != state.NodeStatusDown {
			members++
			if evidence[name] == nodes.EvidenceSilent {
				unreachable++
			}
		}
		if e := evidence[name]; e != nodes.EvidenceNone {
			obs = append(obs, nodes.Observation{NodeID: name, Evidence: e, Since: w.now, Boot: n.Boot})
		}
	}
	cmds, next, wake := nodes.DecideLoss(w.snap(), obs, w.guard, w.now, nodes.LossOptions{})
	w.guard = next
	if wake != 0 && wake <= w.now {
		t.Fatalf("wake is %d, want a time after %d", wake, w.now)
	}
	declared := 0
	for _, cmd := range cmds {
		for _, c := range cmd.(state.SetNodeStatus).Changes {
			if c.Status == state.NodeStatusDown {
				declared++
				checkEvidence(t, w, c.NodeID, evidence[c.NodeID])
			}
		}
		w.must(cmd)
	}
	quick := max(1, members*guardBurstPercent/100)
	pools := next.View()
	holding := len(pools) > 0 && pools[0].State == nodes.GuardHolding
	hasSuspects := declared > 0 || (len(pools) > 0 && pools[0].Waiting > 0)
	switch {
	case holding && declared > 0:
		t.Fatalf("%d nodes were evicted during a hold", declared)
	case !wasHeld && declared > 0 && looksPartitioned(unreachable, members):
		t.Fatalf("%d nodes were evicted although %d of %d are unreachable", declared, unreachable, members)
	case declared > quick:
		t.Fatalf("%d of %d nodes were evicted in one step", declared, members)
	case declared > 1 && len(downs) > 0 && w.now-downs[len(downs)-1] < int64(guardWindow):
		t.Fatalf("%d nodes were evicted in one step, %s after the last eviction", declared,
			time.Duration(w.now-downs[len(downs)-1]))
	}
	for range declared {
		downs = append(downs, w.now)
	}
	recent := 0
	for _, at := range downs {
		if w.now-at < int64(guardWindow) {
			recent++
		}
	}
	if limit := max(1, len(names)*guardBurstPercent/100) + int(guardWindow/guardInterval); recent > limit {
		t.Fatalf("%d nodes were evicted within the window, want at most %d", recent, limit)
	}
	return downs, holding || (wasHeld && hasSuspects)
}

func looksPartitioned(unreachable, members int) bool {
	if members < guardMinPool {
		return unreachable >= members
	}
	return 3*unreachable > members
}

// checkEvidence fails if a node is marked down without sufficient evidence.
func checkEvidence(t *rapid.T, w *world, name string, e nodes.Evidence) {
	n := w.snap().Node(name)
	overdue := n.Status == state.NodeStatusDisconnected && w.now-n.StatusUpdatedAt >= int64(5*time.Minute)
	disconnected := e == nodes.EvidenceAnswers || e == nodes.EvidenceAccepts || e == nodes.EvidenceRefused
	if e != nodes.EvidenceSilent && (!overdue || !disconnected) {
		t.Fatalf("%s was marked down after being %s for %s with evidence %q", name, n.Status,
			time.Duration(w.now-n.StatusUpdatedAt), e)
	}
}

func TestEvidenceOfEarlierBootIsIgnored(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.node("b")
	w.node("a") // the agent restarts
	for _, c := range []struct {
		boot uint64
		want int
	}{{1, 0}, {2, 1}, {3, 1}, {0, 1}} {
		obs := []nodes.Observation{{NodeID: "a", Evidence: nodes.EvidenceSilent, Boot: c.boot},
			{NodeID: "unknown", Evidence: nodes.EvidenceSilent}}
		cmds, _, _ := nodes.DecideLoss(w.snap(), obs, nodes.Guard{}, w.now, nodes.LossOptions{})
		if len(cmds) != c.want {
			t.Errorf("boot %d: %d commands, want %d", c.boot, len(cmds), c.want)
		}
		if c.want == 1 {
			ch := cmds[0].(state.SetNodeStatus).Changes
			if len(ch) != 1 || ch[0].Boot != 2 || ch[0].Status != state.NodeStatusDown {
				t.Errorf("boot %d: %+v", c.boot, ch)
			}
		}
	}
}

func TestNodeWithoutEvidenceIsUnchanged(t *testing.T) {
	w := newWorld(t, Options{})
	for i := range 5 {
		w.node(fmt.Sprint("n", i))
	}
	cmds, next, wake := nodes.DecideLoss(w.snap(), nil, nodes.Guard{}, w.now, nodes.LossOptions{})
	if len(cmds) != 0 || wake != 0 || len(next.View()) != 0 {
		t.Errorf("got %v, %+v, wake %d", cmds, next.View(), wake)
	}
}

// TestMassNodeLossFitsIntoLog checks that the status changes of thousands of nodes are split into commands that fit
// into a log entry.
func TestMassNodeLossFitsIntoLog(t *testing.T) {
	w := fleetWorld(t, 2500)
	var obs []nodes.Observation
	for n := range w.snap().Nodes() {
		obs = append(obs, nodes.Observation{NodeID: n.ID, Evidence: nodes.EvidenceSilent})
	}
	cmds, next, _ := nodes.DecideLoss(w.snap(), obs, nodes.Guard{}, w.now, nodes.LossOptions{})
	if len(cmds) != 3 {
		t.Fatalf("got %d commands, want 3", len(cmds))
	}
	for _, cmd := range cmds {
		w.must(cmd)
	}
	for n := range w.snap().Nodes() {
		if n.Status != state.NodeStatusDisconnected {
			t.Fatalf("%s is %s", n.ID, n.Status)
		}
	}
	if p := next.View(); len(p) != 1 || p[0].State != nodes.GuardHolding || p[0].Waiting != 2500 {
		t.Fatalf("unexpected guard state %+v", p)
	}
}

// TestGuardIgnoresRemovedNodes fails and replaces one node, and then fails another within the guard's window. That
// counts as a network failure only if the first node is still a member.
func TestGuardIgnoresRemovedNodes(t *testing.T) {
	for removed, want := range map[bool]string{true: state.NodeStatusDown, false: state.NodeStatusDisconnected} {
		w := newWorld(t, Options{})
		for _, name := range []string{"a", "b", "c", "d"} {
			w.node(name)
		}
		lose := func(name string) string {
			obs := []nodes.Observation{{NodeID: name, Evidence: nodes.EvidenceSilent, Since: w.now}}
			cmds, next, _ := nodes.DecideLoss(w.snap(), obs, w.guard, w.now, nodes.LossOptions{})
			w.guard = next
			for _, cmd := range cmds {
				w.must(cmd)
			}
			return w.snap().Node(name).Status
		}
		if got := lose("a"); got != state.NodeStatusDown {
			t.Fatalf("the first node is %s, want down", got)
		}
		if removed {
			w.must(state.RemoveNode{NodeID: "a", Name: "a", Time: w.now})
		}
		w.node("replacement")
		w.now += int64(guardWindow / 2)
		if got := lose("b"); got != want {
			t.Errorf("first node removed: %v; the second is %s, want %s", removed, got, want)
		}
	}
}
