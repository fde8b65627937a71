package stacksource

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRunningCommit(t *testing.T) {
	snap := statetest.New(t).After(state.TurnDataKey{ID: "k", Key: make([]byte, 32)})
	step := func(what string, cmd state.Command, want string) {
		t.Helper()
		var result any
		snap, result = snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
		if err, failed := result.(error); failed {
			t.Fatalf("%s: %v", what, err)
		}
		jobs := slices.Collect(snap.JobsOfStack("default", "shop"))
		if got := RunningCommit(snap, snap.StackSource("default", "shop"), jobs); got != want {
			t.Errorf("after %s: got commit %q, want %q", what, got, want)
		}
	}
	apply := func(commit, image string) state.Command {
		cmd := state.ApplyJobs{Namespace: "default", Stack: "shop"}
		cmd.Jobs = []state.AppliedJob{{Job: job("web", image, 1)}}
		cmd.Source = &state.SourceApply{Term: snap.LeadTerm(), Run: state.SourceRun{Commit: commit},
			SettingsIndex: snap.StackSource("default", "shop").SettingsIndex}
		if k := snap.Stack("default", "shop"); k != nil {
			cmd.StackModifyIndex, cmd.Jobs[0].JobModifyIndex = k.ModifyIndex, snap.Job("default", "web").JobModifyIndex
		}
		return cmd
	}

	step("following", state.PutStackSource{Namespace: "default", Name: "shop", Sealed: []byte("x"), DataKey: "k"}, "")
	step("the first commit", apply("a", "app:1"), "a")
	step("the second commit", apply("b", "app:2"), "b")
	step("a commit that changes no job", apply("c", "app:2"), "c")
	step("the revert of a job", state.RegisterJob{Job: job("web", "app:1", 1)}, "a")
	step("another commit", apply("d", "app:3"), "d")
	step("the revert of the stack", state.RevertStack{Namespace: "default", Name: "shop", Version: 0}, "a")
	step("a manual change", state.RegisterJob{Job: job("web", "app:9", 1)}, "")
}
