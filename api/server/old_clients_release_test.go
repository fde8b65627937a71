package server

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/convert/buildinfo"
	"github.com/drover-io/drover/state"
)

func TestOldClientCannotDropPoolVolumes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		const old = "# Converted from compose.yml by `drover apply`.\n\njob \"shop\" {}\n"
		j := testJob("shop", 1)
		g := &j.TaskGroups[0]
		g.Volumes = map[string]state.VolumeRequest{"db": {Name: "db", Type: "host", Source: "db", CapacityMB: 100}}
		g.Update.Snapshot = &[]string{"db"}
		h.must(state.RegisterJob{
			Job: j, Submission: &state.Submission{Source: old + buildinfo.RunningComment, Format: state.FormatHCL},
		})

		c := h.client("c1")
		stored, _, err := c.Job(t.Context(), "shop", api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.ApplyJobs(t.Context(), &api.ApplyRequest{Jobs: []api.ApplyJob{{
			Job: testJob("shop", 1), JobModifyIndex: stored.JobModifyIndex,
			Submission: &state.Submission{Source: old, Format: state.FormatHCL},
		}}}, api.WriteOptions{})
		if err == nil || !strings.Contains(err.Error(), "x-drover") {
			t.Errorf("got %v", err)
		}
	})
}

func TestOldClientCannotDropRelease(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		c := h.client("c1")
		const old = "# Converted from compose.yml by `drover apply`.\n\njob \"shop\" {}\n"
		const current = old + buildinfo.RunningComment
		for _, tc := range []struct {
			stored, source   string
			release, refused bool
		}{
			{current, old, false, false},
			{current, old, true, true},
			{old, old, true, false},
			{current, current, true, false},
			{current, `job "shop" {}`, true, false},
		} {
			j := testJob("shop", 2)
			j.TaskGroups[0].Update.FallBackTogether = tc.release
			h.must(state.RegisterJob{Job: j, Submission: &state.Submission{Source: tc.stored, Format: state.FormatHCL}})
			stored, _, err := c.Job(t.Context(), "shop", api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}

			_, err = c.ApplyJobs(t.Context(), &api.ApplyRequest{Jobs: []api.ApplyJob{{
				Job: testJob("shop", 1), JobModifyIndex: stored.JobModifyIndex,
				Submission: &state.Submission{Source: tc.source, Format: state.FormatHCL},
			}}}, api.WriteOptions{})
			if (err != nil) != tc.refused || (tc.refused && !strings.Contains(err.Error(), "x-drover")) {
				t.Errorf("%+v: got %v", tc, err)
			}
		}
	})
}
