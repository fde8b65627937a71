package jobfile

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

func TestChangesEnableFailFast(t *testing.T) {
	for _, old := range []*version{written(t, strings.Replace(converted, "fail_fast = true", "", 1)),
		written(t, handwritten)} {
		step := func(s settings, want string) {
			t.Helper()
			s.Task = old.Job.TaskGroups[0].Tasks[0].Name
			req := deploy.JobGenerateRequest{
				Settings: s, Job: old.Job, Submission: old.Submission, Level: state.MaxLevel,
			}
			next, err := Generate(req, jobspecs.SubmissionParser(nil))
			if err != nil {
				t.Fatal(err)
			}
			wantChanges(t, old, next, want)
			old = next
		}
		sameImage := settings{Image: "shop:1"}

		step(settings{}, "")
		step(sameImage, "fail_fast=true")
		step(settings{FailFast: new(false)}, "fail_fast=")
		step(sameImage, "")
	}
}
