package poolleader_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

var histories = flag.Uint64("histories", 30, "number of seeds of TestHistories")

// TestHistories runs a database with one to three volumes through random faults and requests. Besides the invariants
// of the world, it checks that there is one writer, and that the job runs whenever a usable copy and room exist.
func TestHistories(t *testing.T) {
	for seed := range *histories {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			h := newHistory(t, seed)
			for range 12 {
				h.step()
			}
			h.checkRuns()
		})
	}
}

type history struct {
	*world
	rand   *rand.Rand
	keys   []string
	group  string
	backup *state.Snapshot
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{world: newWorld(t, "a", "b", "c", "d"), rand: rand.New(rand.NewPCG(seed, 0))}
	h.group = "singleton = true"
	h.keys = []string{"pg", "wal", "x"}[:1+seed%3]
	for _, key := range h.keys {
		h.group += fmt.Sprintf(`;volume %q {;source = %[1]q;capacity = 100;replicas = %d;failover_after = %q;%s;}`, key,
			oneOf(h, 1, 1, 2), oneOf(h, "0s", "30s"), oneOf(h, "", `max_loss = "30s"`, `max_loss = "1h"`))
	}
	h.run("db", h.group)
	h.backup = h.snap()
	return h
}

func oneOf[T any](h *history, values ...T) T { return values[h.rand.IntN(len(values))] }

// step makes one change, and lets the cluster react to it for too short a time to finish.
func (h *history) step() {
	key := oneOf(h, h.keys...)
	primary := h.snap().Volume(key).NodeID
	n := h.nodes[oneOf(h, "a", "b", "c", "d", primary, primary)]
	action := oneOf(h, "kill", "repair", "repair", "repair", "disk", "damage", "cut", "move", "failover", "scale",
		"fill", "elect", "backup", "restore")
	h.t.Logf("%s; then %s %s %s", h.describe(), action, n.name, key)

	stale, _ := sched.Volumes(h.snap(), h.now)
	h.now++
	h.change(action, n, key)
	for _, cmd := range stale {
		h.try(cmd)
	}
	h.check()

	for range h.rand.IntN(5) {
		h.now += int64(oneOf(h, 0, time.Second, 10*time.Second, time.Minute))
		h.round()
		if h.writers() > 1 {
			h.t.Fatalf("the volumes have several writers: %s", h.describe())
		}
	}
}

func (h *history) change(action string, n *node, key string) {
	switch action {
	case "kill":
		h.kill(n.name)
	case "repair":
		n.diskFailed, n.cut = false, false
		h.join(n.name)
	case "disk":
		n.diskFailed = true
	case "damage":
		if h.mounted(n, key) {
			h.image(n.name, key).broken = true
		}
	case "cut":
		n.cut = true
	case "move":
		h.try(h.move(key, n.name))
	case "failover":
		h.failOver(key)
	case "scale":
		group := fmt.Sprintf("count = %d;%s", oneOf(h, 0, 1, 2, 3), h.group)
		h.must(state.RegisterJob{Job: h.job("db", group), Time: h.now})
	case "fill":
		h.must(state.RegisterJob{Job: h.job("other", fmt.Sprintf(filler, n.name)), Time: h.now})
	case "elect":
		h.elect()
	case "backup":
		h.backup = h.snap()
	case "restore":
		h.restore(h.backup)
	}
}

// failOver requests a failover, if the command says that it includes all volumes.
func (h *history) failOver(key string) {
	v := h.snap().Volume(key)
	if len(h.snap().FailsOverWith(v, h.snap().FailoverTarget(v))) == len(h.keys)-1 {
		h.try(state.FailoverVolume{Name: key, Time: h.now})
	}
}

func (h *history) writers() (count int) {
	for _, n := range h.nodes {
		for _, a := range n.running {
			if a.JobID == "db" {
				count++
			}
		}
	}
	return count
}

// checkRuns verifies that the job runs if a working node has all of its volumes. It may wait for an operator only for
// a reason that health gives.
func (h *history) checkRuns() {
	h.try(state.StopJob{Namespace: "default", JobID: "other", Time: h.now})
	if h.snap().Job("default", "db").TaskGroups[0].Count == 0 {
		h.run("db", h.group)
	}
	h.settle()
	h.wait(3 * time.Minute)

	volumes := slices.Collect(h.snap().PoolVolumes())
	usable := func(n *node) bool {
		return !n.dead && !n.diskFailed && !slices.ContainsFunc(volumes, func(v *state.Volume) bool {
			im, m, newer := n.images[v.Pool.ID], v.Pool.Member(n.name), v.Pool.Successor()
			if im == nil || im.broken || im.demoted || m == nil {
				return true
			}
			return m != newer && (newer != nil || !m.Active()) || !slices.Equal(im.writes, h.image(n.name, "pg").writes)
		})
	}
	if !slices.ContainsFunc(h.sortedNodes(), usable) {
		return
	}

	if h.writers() == 0 || !usable(h.nodes[volumes[0].NodeID]) {
		h.t.Logf("the job waits: %s", h.describe())
		if volumes[0].Pool.Successor() == nil {
			h.contains(h.health(), "more than max_loss")
		}
		h.failOver("pg")
		h.settle()
	}

	volumes = slices.Collect(h.snap().PoolVolumes())
	if h.writers() != 1 || !usable(h.nodes[volumes[0].NodeID]) {
		h.t.Fatalf("the job does not run: %s\n%s", h.describe(), h.health())
	}
}

// restore replaces the cluster's state. As the manual demands, all nodes are brought up and report what they have.
func (w *world) restore(backup *state.Snapshot) {
	for _, n := range w.sortedNodes() {
		n.diskFailed = false
		w.crash(n.name)
		w.join(n.name)
	}
	for _, n := range w.sortedNodes() { // a restore would undo a failover that the new primary has not heard of
		w.receive(n)
		n.assignments = slices.DeleteFunc(n.assignments, func(a api.PoolAssignment) bool {
			return a.Role != state.PoolPrimary
		})
		w.act(n)
	}

	next, err := w.snap().Adopt(backup, w.snap().Generation()+1)
	var file bytes.Buffer
	if err == nil {
		err = errors.Join(next.Save(&file), w.store.Restore(&file))
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.elect()

	for _, n := range w.sortedNodes() {
		w.join(n.name)
		for id, im := range n.images {
			n.statuses[id] = state.PoolStatus{Generation: im.generation}
		}
	}
	for range 2 { // a node that is no member becomes one first
		for _, n := range w.sortedNodes() {
			w.receive(n)
			w.act(n)
			w.report(n)
		}
		w.flush()
	}
}
