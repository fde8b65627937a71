package apiserver

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestDrainIsRefusedWhileAnImageVolumeIsADirectory(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		job := imageJob("db:1")
		job.TaskGroups[0].Tasks[0].Driver = "containerd"
		a := h.placeJob(job, "s1")
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "s1", Boot: 1, Seq: 1,
			Allocs: []state.AllocReport{startedReport(a.ID)}}}})

		declared := ""
		h.agents["s1"].server.b.ResolveImages = func(context.Context, []api.ImageQuestion) []api.ImageAnswer {
			return []api.ImageAnswer{{Inspected: true, Volumes: declared}}
		}
		ctx, c := t.Context(), h.client("s1")
		if _, err := c.PlanDrain(ctx, "s1", api.DrainSpec{}); err != nil {
			t.Errorf("without a VOLUME: %v", err)
		}

		declared = "/db"
		drain := func(spec api.DrainSpec) error {
			_, err := c.DrainNode(ctx, "s1", api.DrainRequest{DrainSpec: &spec}, api.WriteOptions{})
			return err
		}
		_, dryRun := c.PlanDrain(ctx, "s1", api.DrainSpec{})
		for _, err := range []error{dryRun, drain(api.DrainSpec{})} {
			if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), `"web"`) {
				t.Errorf("got %v, want a refusal that names the job", err)
			}
		}

		if _, err := c.RescheduleAllocation(ctx, a.ID, api.WriteOptions{}); !errors.Is(err, api.ErrConflict) {
			t.Errorf("reschedule: got %v, want a refusal", err)
		}
		if err := drain(api.DrainSpec{Deadline: -1}); err != nil {
			t.Errorf("forced: %v", err)
		}
	})
}
