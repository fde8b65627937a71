package server

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

func TestOlderCLIRemovesPolicyOnlyWithJobFiles(t *testing.T) {
	web := func(allowFrom ...string) *state.Job {
		j := testJob("web", 1)
		j.TaskGroups[0].Name = j.ID
		j.TaskGroups[0].Networks = []state.Network{{Mode: "bridge", AllowFrom: allowFrom}}
		return j
	}
	source := &state.Submission{Source: "# Converted from Deployment/web\njob \"web\" {}", Format: state.FormatHCL}

	for _, level := range []int{feature.Origins - 1, feature.Origins} {
		runCluster(t, func(t *testing.T, h *testCluster) {
			h.must(state.RaiseLevel{Term: testTerm, Level: level})
			h.must(state.RegisterJob{Job: web("none")})
			c, index := h.client("s2"), h.current().Job("default", "web").JobModifyIndex

			req := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: web(), JobModifyIndex: index}}}
			_, err := c.CheckApply(t.Context(), req) // a dry run
			h.check(err)

			req.Jobs[0].Submission = source
			if _, err := c.PlanApply(t.Context(), req); !errors.Is(err, api.ErrConflict) {
				t.Errorf("level %d, another client: got %v", level, err)
			}

			req.Pin = api.PinAuto
			if _, err := c.CheckApply(t.Context(), req); !errors.Is(err, api.ErrConflict) {
				t.Errorf("level %d, manifests: got %v", level, err)
			}

			got, err := c.ApplyJobs(t.Context(), req, api.WriteOptions{})
			if err != nil || !strings.Contains(fmt.Sprint(got.Jobs[0].Warnings), "lose its network policy") {
				t.Errorf("level %d, job files: got %v, %v", level, got, err)
			}
		})
	}
}
