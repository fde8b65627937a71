package server

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// fakeNode is a node that applies its assignments and occasionally loses or gains allocations.
type fakeNode struct {
	roster    api.Roster
	index     uint64
	has       map[string]bool // allocations on the node, including terminal ones
	terminal  map[string]bool // terminal allocations
	runs      map[string]int  // number of starts per allocation
	fullPolls int             // number of full polls
}

// poll polls a snapshot and applies the response, unless the snapshot is older than what the node has seen.
func (m *fakeNode) poll(t rapid.TB, snap *state.Snapshot, now time.Time) {
	req := &api.PollRequest{NodeID: nodeA, Boot: 1, Index: m.index}
	m.roster.Ask(req, maps.Keys(m.has), now)
	if req.Since == 0 {
		m.fullPolls++
	}
	if snap.Index() < req.Index {
		return // the server would report that it is behind
	}
	resp := assignments(snap, req)
	m.index = resp.Index
	if err := m.roster.Hear(req, resp, now); err != nil && req.Since == 0 {
		t.Fatalf("a full response does not match the state: %v", err)
	}
	for _, id := range resp.Keep {
		if !m.has[id] {
			t.Fatalf("%s should be kept but is not on the node", id)
		}
	}
	for _, o := range resp.Run {
		for _, a := range o.Rows() {
			if !m.has[a.ID] {
				m.has[a.ID] = true
				m.runs[a.ID]++
			}
		}
	}
	for _, id := range resp.Stop {
		if m.has[id] {
			m.terminal[id] = true
		}
	}
	for _, id := range resp.Gone {
		delete(m.has, id)
		delete(m.terminal, id)
	}
}

// running returns the node's running allocations.
func (m *fakeNode) running() []string {
	var out []string
	for id := range m.has {
		if !m.terminal[id] {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// TestRosterConverges applies random placements, stops, reports and polls of stale servers. After a few polls the node
// must run what the state assigns, nothing may start twice, and unless something was lost there must be only one full
// poll.
func TestRosterConverges(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newTestStore(t)
		w.register(nodeA, 1)
		m := &fakeNode{has: map[string]bool{}, terminal: map[string]bool{}, runs: map[string]int{}}
		now := time.Now()
		history := []*state.Snapshot{w.store.Snapshot()}
		jobs, tampered := 0, false
		for range rapid.IntRange(1, 40).Draw(rt, "length") {
			snap := w.store.Snapshot()
			var live, stopped []string
			for a := range snap.AllocsByNode(nodeA) {
				switch {
				case a.IsToRun() && m.has[a.ID]:
					live = append(live, a.ID)
				case !a.TerminalClient() && m.terminal[a.ID]:
					stopped = append(stopped, a.ID)
				}
			}
			switch op := rapid.SampledFrom([]string{"place", "poll", "poll", "poll", "behind", "stop", "fail", "ran",
				"clean", "lose", "find"}).Draw(rt, "what"); {
			case op == "place":
				jobs++
				w.place(fmt.Sprint("job", jobs), nodeA, rapid.IntRange(1, 3).Draw(rt, "copies"))
			case op == "poll":
				m.poll(rt, snap, now)
			case op == "behind":
				m.poll(rt, history[rapid.IntRange(0, len(history)-1).Draw(rt, "at")], now)
			case op == "stop" && len(live) > 0:
				w.stop(rapid.SampledFrom(live).Draw(rt, "id"))
			case op == "fail" && len(live) > 0:
				id := rapid.SampledFrom(live).Draw(rt, "id")
				m.terminal[id] = true
				w.report(nodeA, state.ClientFailed, id)
				m.roster.Ended(id)
				if rapid.Bool().Draw(rt, "forgotten") { // a node keeps a limited number of terminal allocations
					delete(m.has, id)
				}
			case op == "ran" && len(live) > 0:
				w.report(nodeA, state.ClientRunning, live[0])
			case op == "clean" && len(stopped) > 0:
				w.report(nodeA, state.ClientComplete, stopped[0])
			case op == "lose" && len(live) > 0:
				tampered = true
				id := rapid.SampledFrom(live).Draw(rt, "id")
				delete(m.has, id)
				m.runs[id]--
			case op == "find":
				tampered = true
				m.has[fmt.Sprint("stranger", len(history))] = true
			}
			history = append(history, w.store.Snapshot())
		}
		for range 3 {
			m.poll(rt, w.store.Snapshot(), now)
		}
		var want []string
		for a := range w.store.Snapshot().AllocsByNode(nodeA) {
			if a.IsToRun() {
				want = append(want, a.ID)
			}
		}
		slices.Sort(want)
		if !slices.Equal(m.running(), want) {
			rt.Fatalf("the node runs %v, the state assigns %v", m.running(), want)
		}
		for id, n := range m.runs {
			if n > 1 {
				rt.Fatalf("%s was started %d times", id, n)
			}
		}
		if !tampered && m.fullPolls > 1 {
			rt.Fatalf("%d full polls although nothing was lost", m.fullPolls)
		}
	})
}

// TestRosterHeals checks that a full poll repairs differences that incremental responses or the digest do not show.
func TestRosterHeals(t *testing.T) {
	w := newTestStore(t)
	w.register(nodeA, 1)
	allocIDs := w.place("web", nodeA, 2)
	m := &fakeNode{has: map[string]bool{}, terminal: map[string]bool{}, runs: map[string]int{}}
	now := time.Now()
	m.poll(t, w.store.Snapshot(), now)
	m.poll(t, w.store.Snapshot(), now)
	if m.fullPolls != 1 || len(m.running()) != 2 {
		t.Fatalf("after two polls: %d full polls, running %v", m.fullPolls, m.running())
	}

	// A faulty server sends a wrong response. The digest reveals it, and the next poll is a full one.
	req := &api.PollRequest{NodeID: nodeA, Boot: 1}
	m.roster.Ask(req, maps.Keys(m.has), now)
	wrong := assignments(w.store.Snapshot(), req)
	wrong.ToRun = wrong.ToRun.Without(allocIDs[0]).With("another")
	if err := m.roster.Hear(req, wrong, now); err == nil {
		t.Error("a response with a wrong digest was accepted")
	}
	m.poll(t, w.store.Snapshot(), now)
	if m.fullPolls != 2 {
		t.Errorf("%d full polls after a digest mismatch, want 2", m.fullPolls)
	}

	// An allocation whose row is deleted but whose directory remains is only detected by a full poll, which the node
	// sends eventually.
	m.has["ended long ago"] = true
	m.terminal["ended long ago"] = true
	m.poll(t, w.store.Snapshot(), now)
	if m.fullPolls != 3 || m.has["ended long ago"] {
		t.Errorf("after %d full polls the node has %v", m.fullPolls, m.has)
	}
	m.poll(t, w.store.Snapshot(), now.Add(10*time.Minute))
	if m.fullPolls != 4 {
		t.Errorf("%d full polls after a long time, want 4", m.fullPolls)
	}
}
