package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/state"
)

func jobWithItems(items ...string) *state.Job {
	text := `{{ range $item, $value := nomadVar "app" }}{{ end }}`
	for _, item := range items {
		text += fmt.Sprintf("%s={{ index (nomadVar \"app\") %q | toJSON }}\n", item, item)
	}
	j := testJob("web", 1)
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{{
		EmbeddedTmpl: text, DestPath: "secrets/.s.env", Envvars: true, ChangeMode: state.ChangeRestart,
		Perms: "0644",
	}}
	return j
}

func TestReplacementAwaitsMissingItems(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		put := func(items map[string]string) {
			h.check(errOf(h.client("s1").PutVariable(t.Context(), "app", items, nil, api.WriteOptions{})))
		}
		wantAwaited := func(node, id string, want ...string) {
			t.Helper()
			got, err := h.peerClient("s1", node).NodeVariables(t.Context(),
				&api.VariablesRequest{NodeID: node, AllocID: id, Task: "server", Path: "app"})
			if err != nil || !slices.Equal(got.Awaited["app"], want) {
				t.Errorf("got %+v, %v, want %q", got, err, want)
			}
		}

		put(map[string]string{"never": "before the allocation"})
		put(map[string]string{"kept": "", "removed": "x"})
		old := h.placeJob(jobWithItems("kept", "removed", "never"), "c1")
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1,
			Allocs: []state.AllocReport{{ID: old.ID, Status: state.ClientRunning}}}}})
		wantAwaited("c1", old.ID)

		put(map[string]string{"kept": ""})
		next := jobWithItems("kept", "removed", "never", "typo")
		h.must(state.RegisterJob{Job: next})
		h.must(state.RegisterNode{Node: testNode("n1")})
		var id string
		for _, replaces := range []string{"", old.ID} { // a canary has no previous allocation
			h.must(state.ApplyPlan{Term: testTerm, Preparations: []state.Preparation{
				{Namespace: "default", JobID: "web", JobVersion: 1, TaskGroup: "web", NodeID: "n1", Replaces: replaces},
			}})
			id = h.agents["s1"].store.Snapshot().Preparations(next)[0].ID
			wantAwaited("n1", id, "removed", "typo")
		}

		restarting := state.AllocReport{ID: old.ID, Status: state.ClientPending,
			Tasks: map[string]state.TaskState{"server": {State: state.TaskPending, StartedAt: 1, Restarts: 1}}}
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 2,
			Allocs: []state.AllocReport{restarting}}}})
		wantAwaited("n1", id, "removed", "typo")

		unstarted := state.AllocReport{ID: old.ID, Status: state.ClientPending,
			Tasks: map[string]state.TaskState{"server": {State: state.TaskPending}}}
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 3,
			Allocs: []state.AllocReport{unstarted}}}})
		wantAwaited("n1", id, "removed", "typo")

		h.must(state.StopAlloc{AllocID: old.ID})
		wantAwaited("n1", id)
	})
}

func TestUpdateAwaitsItemsAfterItsPredecessorHasStopped(t *testing.T) {
	for name, tt := range map[string]struct {
		why    cause.Code
		forced bool
		want   []string
	}{
		"relocated":   {want: []string{"typo"}},
		"alloc stop":  {forced: true},
		"job stop":    {why: cause.JobStopped},
		"scaled down": {why: cause.CountLowered},
	} {
		runCluster(t, func(t *testing.T, h *testCluster) {
			h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			items := map[string]string{"kept": "x"}
			h.check(errOf(h.client("s1").PutVariable(t.Context(), "app", items, nil, api.WriteOptions{})))
			stop := func(id string, why cause.Code) {
				snap := h.current()
				ref := state.StopRef{AllocID: id, ModifyIndex: snap.Alloc(id).ModifyIndex, Desired: state.DesiredStop}
				ref.Cause.Code = why
				h.must(state.ApplyPlan{Term: testTerm, Records: []state.PlanRecord{{
					Namespace: "default", JobID: "web", JobModifyIndex: snap.Job("default", "web").JobModifyIndex,
					Index: []int{-1}, Node: []int{-1}, Stop: []state.StopRef{ref},
				}}})
			}

			old := h.placeJob(jobWithItems("kept", "never"), "c1")
			h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1,
				Allocs: []state.AllocReport{{ID: old.ID, Status: state.ClientRunning}}}}})
			if tt.forced {
				h.must(state.StopAlloc{AllocID: old.ID})
			}
			stop(old.ID, tt.why)

			// The second allocation follows one that never started, and the third one that a user has stopped.
			for i, want := range [][]string{tt.want, tt.want, nil} {
				a := h.placeJob(jobWithItems("kept", "never", "typo"), "n1")
				got, err := h.peerClient("s1", "n1").NodeVariables(t.Context(),
					&api.VariablesRequest{NodeID: "n1", AllocID: a.ID, Task: "server", Path: "app"})
				if err != nil || !slices.Equal(got.Awaited["app"], want) {
					t.Errorf("%s, allocation %d: got %+v, %v, want %q", name, i, got, err, want)
				}
				if i == 1 {
					h.must(state.StopAlloc{AllocID: a.ID})
				}
				stop(a.ID, "")
			}
		})
	}
}
