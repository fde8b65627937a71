package pinning

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestMovedTagNeedsANewPodTemplate(t *testing.T) {
	storedGroup := func(s *submission) *state.TaskGroup { return &s.cluster.Job.TaskGroups[0] }
	kept, moved := image+"@"+digest("0"), image+"@"+digest("1")

	for name, tt := range map[string]struct {
		change func(*submission)
		want   string
	}{
		"same template":   {func(*submission) {}, kept},
		"gains the block": {func(s *submission) { storedGroup(s).Pod = nil }, kept},
		"was not pinned":  {func(s *submission) { storedGroup(s).Tasks[0].Config["image"] = image }, image},
		"new template":    {func(s *submission) { storedGroup(s).Pod.TemplateHash = "b" }, moved},
		"gains and edits": {func(s *submission) { storedGroup(s).Pod, s.task.User = nil, "app" }, moved},
		"deploy":          {(*submission).deploy, moved},
	} {
		s := newSubmission(t)
		s.answer.Digest = digest("1")
		storedGroup(s).Pod, s.Jobs[0].TaskGroups[0].Pod = &state.Pod{TemplateHash: "a"}, &state.Pod{TemplateHash: "a"}
		tt.change(s)

		resp, err := s.pin(t)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.task.Config["image"]; got != tt.want || (len(resp.Warnings) == 0) != (got == moved) {
			t.Errorf("%s: got %s with the warnings %q, want %s", name, got, resp.Warnings, tt.want)
		}
	}
}
