package pinning

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestKeep(t *testing.T) {
	kept, moved := image+"@"+digest("0"), image+"@"+digest("1")
	task := func(name, image string) state.Task {
		return state.Task{Name: name, Config: map[string]any{"image": image}, Driver: "containerd"}
	}
	renameJob := func(s *submission) { s.Jobs[0].ID, s.cluster.Job.Stack, s.Stack = "other", "shop", "shop" }

	for name, tt := range map[string]struct {
		change  func(*submission)
		want    string
		queries int
	}{
		"unchanged":     {func(*submission) {}, kept, 0},
		"auto":          {func(s *submission) { s.Pin = api.PinAuto }, moved, 1},
		"stopped":       {func(s *submission) { s.cluster.Job.Stop = true }, kept, 0},
		"renamed group": {func(s *submission) { s.Jobs[0].TaskGroups[0].Name = "other" }, kept, 0},
		"other tag":     {func(s *submission) { s.task.Config["image"] = image + "2" }, image + "2@" + digest("1"), 1},
		"unpinned": {func(s *submission) {
			s.cluster.Job.TaskGroups[0].Tasks[0].Config["image"] = image
		}, image, 0},
		"another task has another build": {func(s *submission) {
			g := &s.cluster.Job.TaskGroups[0]
			g.Tasks = append([]state.Task{task("removed", image+"@"+digest("2"))}, g.Tasks...)
		}, kept, 0},
		"renamed task": {func(s *submission) {
			stored, next := &s.cluster.Job.TaskGroups[0], &s.Jobs[0].TaskGroups[0]
			stored.Tasks = append([]state.Task{task("stays", image+"@"+digest("2"))}, stored.Tasks...)
			s.task.Name = "other"
			next.Tasks = append(next.Tasks, task("stays", image))
		}, kept, 0},
		"renamed job":              {renameJob, kept, 0},
		"job of another stack":     {func(s *submission) { renameJob(s); s.Stack = "blog" }, moved, 1},
		"job of no stack":          {func(s *submission) { s.Jobs[0].ID = "other" }, moved, 1},
		"job that has been pruned": {func(s *submission) { renameJob(s); s.cluster.Job.Stop = true }, moved, 1},
	} {
		s := newSubmission(t)
		s.Pin, s.answer.Digest = api.PinKeep, digest("1")
		tt.change(s)

		_, err := s.pin(t)
		if got := s.task.Config["image"]; err != nil || got != tt.want || len(s.sent) != tt.queries {
			t.Errorf("%s: got %v after %d queries (%v), want %s", name, got, len(s.sent), err, tt.want)
		}
	}
}

func TestKeepReturnsToADeployedBuild(t *testing.T) {
	byStatus := map[string]string{state.RolloutSuccessful: digest("0"), state.RolloutFailed: digest("1")}
	for status, want := range byStatus {
		s := newSubmission(t)
		s.Pin, s.answer.Digest = api.PinKeep, digest("1")

		old := s.cluster.Job
		old.Rollout = &state.Rollout{Status: status}
		s.cluster.Delete(old)
		next := s.cluster.AddJob(old.ID)
		next.Version, next.JobModifyIndex = old.Version+1, old.JobModifyIndex+10
		next.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image + "2@" + digest("2")}
		next.Rollout = &state.Rollout{Status: state.RolloutSuccessful}

		if _, err := s.pin(t); err != nil || s.task.ImageDigest() != want {
			t.Errorf("%s: got %v, %v; want %s", status, s.task.Config["image"], err, want)
		}
	}
}
