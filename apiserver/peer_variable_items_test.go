package apiserver

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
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
			Allocs: []state.AllocReport{startedReport(old.ID)}}}})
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
		wantAwaited("n1", id, "removed", "never", "typo") // no task is known to have started without them

		h.must(state.StopAlloc{AllocID: old.ID})
		wantAwaited("n1", id, "removed")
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
				Allocs: []state.AllocReport{startedReport(old.ID)}}}})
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

func TestTaskAwaitsAnItemThatItsJobHasHad(t *testing.T) {
	for name, tt := range map[string]struct {
		writes       int // without the item
		stop, purged bool
	}{
		"removed":              {writes: 1},
		"beyond the history":   {writes: state.MaxVariableVersions + 1},
		"stopped by a user":    {writes: 1, stop: true},
		"purged and recreated": {writes: 1, purged: true},
	} {
		runCluster(t, func(t *testing.T, h *testCluster) {
			h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			put := func(items map[string]string) {
				h.check(errOf(h.client("s1").PutVariable(t.Context(), "app", items, nil, api.WriteOptions{})))
			}

			put(map[string]string{"password": "x"})
			old := h.placeJob(jobWithItems("password", "never"), "c1")
			report := startedReport(old.ID)
			if tt.purged {
				h.must(state.DeleteVariable{Namespace: "default", Path: "app"})
			}
			withoutHistory := tt.purged || tt.writes > state.MaxVariableVersions
			if withoutHistory {
				report.Tasks["server"] = state.TaskState{State: state.TaskRunning, StartedAt: 1, RestartError: "x"}
			}
			h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1,
				Allocs: []state.AllocReport{report}}}})
			for i := range tt.writes {
				put(map[string]string{"other": fmt.Sprint(i)})
			}
			if tt.stop {
				h.must(state.StopAlloc{AllocID: old.ID})
			}

			h.must(state.RegisterNode{Node: testNode("n1")})
			h.must(state.ApplyPlan{Term: testTerm, Preparations: []state.Preparation{
				{Namespace: "default", JobID: "web", TaskGroup: "web", NodeID: "n1", Replaces: old.ID},
			}})
			snap := h.current()
			want := []string{"password"}
			if withoutHistory {
				want = append(want, "never") // it is unknown which items the variable had
			}
			prepared := snap.Preparations(snap.Job("default", "web"))[0]
			for node, id := range map[string]string{"c1": old.ID, "n1": prepared.ID} {
				got, err := h.peerClient("s1", node).NodeVariables(t.Context(), &api.VariablesRequest{
					NodeID: node, AllocID: id, Task: "server", Path: "app", Index: math.MaxUint64,
				})
				if err != nil || !slices.Equal(got.Awaited["app"], want) {
					t.Errorf("%s, on %s: got %+v, %v, want %q", name, node, got, err, want)
				}
			}
		})
	}
}

func startedReport(id string) state.AllocReport {
	return state.AllocReport{ID: id, Status: state.ClientRunning,
		Tasks: map[string]state.TaskState{"server": {State: state.TaskRunning, StartedAt: 1}}}
}
