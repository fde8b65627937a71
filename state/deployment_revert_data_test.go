package state

import "testing"

func TestRolloutRemembersAcknowledgedWrites(t *testing.T) {
	reports := func(status string, health Health, silent bool) func(*testStore, *Alloc) {
		return func(h *testStore, a *Alloc) {
			tasks := map[string]TaskState{"main": {State: TaskDead, StartedAt: 1, Unacknowledged: silent}}
			r := AllocReport{ID: a.ID, Status: status, Health: health, Tasks: tasks}
			h.must(Report{Nodes: []NodeReport{{NodeID: a.NodeID, Boot: 1, Seq: 1, Allocs: []AllocReport{r}}}})
		}
	}
	collectLost := func(h *testStore, a *Alloc) {
		h.down(a.NodeID)
		rec := record(h.rolled(), []int{-1}, []int{-1})
		rec.Stop = []StopRef{stopRef(a)}
		h.plan(rec)
		h.must(CollectGarbage{Term: testTerm, Allocs: []string{a.ID}})
	}

	for name, c := range map[string]struct {
		event func(*testStore, *Alloc)
		want  bool
	}{
		"has ended in silence":     {reports(ClientFailed, HealthStarting, true), false},
		"has not ended":            {reports(ClientRunning, HealthStarting, false), false},
		"has ended after traffic":  {reports(ClientFailed, HealthStarting, false), true},
		"is healthy":               {reports(ClientRunning, HealthHealthy, true), true},
		"is collected, unreported": {collectLost, true},
	} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
		h.node("n")
		j := h.job(rolledJob("1", 1))
		j.Rollout.Covered = []string{"data"} // as if it had a pool volume

		c.event(h, h.place(j, 0, "n"))
		if got := h.rolled().Rollout.Groups["web"].WasReady; got != c.want {
			t.Errorf("an allocation that %s: got %t, want %t", name, got, c.want)
		}
	}
}
