package sched

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func downloadTask(c cause.Code) state.TaskState {
	e := state.TaskEvent{Type: state.TaskEventDownloading, Cause: c}
	return state.TaskState{State: state.TaskPending, Events: []state.TaskEvent{e}}
}

// wantRolloutAfter lets time pass without any report.
func (w preparingWorld) wantRolloutAfter(d time.Duration, want string) {
	w.t.Helper()
	w.converge()
	w.now += int64(d)
	w.converge()
	if r := w.web().Rollout; r.Status != want {
		w.t.Fatalf("after %s, the deployment is %s (%s), want %s", d, r.Status, r.Description, want)
	}
}

func TestProgressDeadlineStartsAfterDownloadOfPreparation(t *testing.T) {
	w := newPreparingWorld(t, withoutSurge)
	w.deploy("v2")

	w.respond(state.PreparationStatus{Download: "1 of 2 MB"})
	w.wantRolloutAfter(time.Hour, state.RolloutRunning)
	w.respond(state.PreparationStatus{})
	w.wantRolloutAfter(9*time.Minute, state.RolloutRunning)
	w.wantRolloutAfter(2*time.Minute, state.RolloutFailed)
}

func TestProgressDeadlineStartsAfterDownload(t *testing.T) {
	w := newPreparingWorld(t, func(*state.Job, *state.TaskGroup) {})
	next := *w.web()
	w.register(job("web", func(j *state.Job) {
		j.TaskGroups[0].Update, j.TaskGroups[0].Tasks[0].Config["image"] = next.TaskGroups[0].Update, "v2"
	}))
	w.converge()

	report := func(c cause.Code) {
		for a := range w.snap().Allocs() {
			if a.JobVersion != w.web().Version {
				continue
			}
			w.seqs++
			tasks := map[string]state.TaskState{"main": downloadTask(c)}
			w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
				NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs,
				Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientPending, Tasks: tasks}},
			}}})
		}
	}
	report(cause.DownloadAdvancing)
	w.wantRolloutAfter(time.Hour, state.RolloutRunning)
	report(cause.DownloadAdvanced)
	w.wantRolloutAfter(9*time.Minute, state.RolloutRunning)
	w.wantRolloutAfter(2*time.Minute, state.RolloutFailed)
}

func TestBeforeTimeoutStartsAfterDownload(t *testing.T) {
	w := newMigratingWorld(t)
	w.reportCommand(state.ClientPending, downloadTask(cause.DownloadAdvancing))
	w.wantRolloutAfter(2*time.Hour, state.RolloutRunning)
	w.reportCommand(state.ClientPending, downloadTask(cause.DownloadAdvanced))
	w.wantRolloutAfter(59*time.Minute, state.RolloutRunning)
	w.wantRolloutAfter(2*time.Minute, state.RolloutFailed)
}
