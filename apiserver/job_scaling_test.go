package apiserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func scalingTestJob() *api.JobRegisterRequest {
	j := testJob("web", 2)
	j.TaskGroups[0].Scaling = &state.Scaling{Min: 1, Max: 9, Enabled: true, Policy: &state.ScalingPolicy{CPU: 60}}
	return &api.JobRegisterRequest{Job: j}
}

func TestScaledCountSurvivesJobOperations(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c, w := t.Context(), h.client("s2"), api.WriteOptions{}
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		keeps := func(operation string, err error) {
			t.Helper()
			status, _, readErr := c.JobScaleStatus(ctx, "web", api.QueryOptions{})
			if err := errors.Join(err, readErr); err != nil {
				t.Fatal(operation, err)
			}
			g := status.TaskGroups["web"]
			if g.Desired != 6 || g.Declared != 2 || len(g.Events) != 1 || g.Events[0].Message != "big sale" {
				t.Errorf("after %s: %+v", operation, g)
			}
		}
		if _, err := c.RegisterJob(ctx, scalingTestJob(), w); err != nil {
			t.Fatal(err)
		}
		scale := api.ScaleRequest{Count: new(6), Message: "big\nsale"}
		keeps("scaling", errOf(c.Scale(ctx, "web", scale, api.WriteOptions{RequestID: "once"})))
		keeps("a retry", errOf(c.Scale(ctx, "web", scale, api.WriteOptions{RequestID: "once"})))

		update := scalingTestJob()
		update.Job.Meta, update.PreserveCounts = map[string]string{"release": "2"}, true
		keeps("an update", errOf(c.RegisterJob(ctx, update, w)))
		keeps("a revert", errOf(c.RevertJob(ctx, "web", 0, nil, w)))
		h.must(state.StopJob{Namespace: "default", JobID: "web"})
		keeps("a start", errOf(c.StartJob(ctx, "web", w)))
		read, _, err := c.Job(ctx, "web", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		keeps("resubmitting the job", errOf(c.RegisterJob(ctx, &api.JobRegisterRequest{Job: read.Job}, w)))
		wantCode(t, errOf(c.Scale(ctx, "web", api.ScaleRequest{Count: new(3), Auto: true}, w)), api.CodeInvalid)
	})
}

func TestScalingToACountThatAwaitsPromotion(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		j := specOf(h.startCanaryDeployment())
		g := j.TaskGroups[0]
		g.Count = 3
		j.TaskGroups = []state.TaskGroup{g}
		h.must(state.RegisterJob{Job: j})

		for _, count := range []int{3, 2} {
			res, err := h.client("s1").Scale(t.Context(), j.ID, api.ScaleRequest{Count: &count}, api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if warned := strings.Contains(strings.Join(res.Warnings, "\n"), "keeps a count"); warned != (count == 3) {
				t.Errorf("scaling to %d has the warnings %q", count, res.Warnings)
			}
		}
	})
}
