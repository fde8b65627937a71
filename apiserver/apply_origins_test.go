package apiserver

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

func TestRequestWithoutManifestsRemovesPolicyOnlyWithJobFiles(t *testing.T) {
	web := func(allowFrom ...string) *state.Job {
		j := testJob("web", 1)
		j.TaskGroups[0].Name = j.ID
		j.TaskGroups[0].Networks = []state.Network{{Mode: "bridge", AllowFrom: allowFrom}}
		task := &j.TaskGroups[0].Tasks[0]
		task.ExpandEnv, task.Config["mount_task_dirs"] = new(false), false
		return j
	}
	source := &state.Submission{Source: `job "web" {}`, Format: state.FormatHCL}

	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterJob{Job: web("none")})
		c, index := h.client("s2"), h.current().Job("default", "web").JobModifyIndex

		req := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: web(), JobModifyIndex: index}}}
		_, err := c.CheckApply(t.Context(), req) // a dry run
		h.check(err)

		req.Jobs[0].Submission = source
		if _, err := c.CheckApply(t.Context(), req); !errors.Is(err, api.ErrConflict) {
			t.Errorf("manifests: got %v", err)
		}

		got, err := c.ApplyJobs(t.Context(), req, api.WriteOptions{})
		if err != nil || !strings.Contains(fmt.Sprint(got.Jobs[0].Warnings), "lose its network policy") {
			t.Errorf("job files: got %v, %v", got, err)
		}
	})
}

// Keeping the build of the Job instead would start the new build of other workloads without their migration.
func TestMovedTagOfJob(t *testing.T) {
	seed := func(digit string) *statetest.Cluster {
		c := statetest.New(t, statetest.Stateless)
		g := &c.Job.TaskGroups[0]
		c.Job.Type, g.Name, g.Tasks[0].ExpandEnv = state.JobTypeBatch, c.Job.ID, new(false)
		g.Tasks[0].Config = map[string]any{"mount_task_dirs": false}
		g.Tasks[0].Config["image"] = "app:1@sha256:" + strings.Repeat(digit, 64)
		return c
	}
	source := &state.Submission{Source: `job "web" {}`}

	for name, tc := range map[string]struct {
		described, isCheck, hasPod, refused bool
		want                                string
	}{
		"manifests":                {described: true, refused: true, want: "would run again"},
		"no Manifests, pod block":  {hasPod: true, refused: true, want: "would run again"},
		"no Manifests, check":      {isCheck: true, refused: true, want: "nothing was applied"},
		"job file, or its dry run": {want: "will be refused"},
	} {
		c, j, req := seed("a"), seed("b").Job, applyEnvelope{isCheck: tc.isCheck}
		if tc.hasPod {
			g := &c.Job.TaskGroups[0]
			g.Pod = &state.Pod{TemplateHash: "x", Checksum: c.Job.PodChecksum(g)}
		}
		if tc.described {
			req.Manifests = &origin.Manifests{Origins: map[string]*state.Origin{origin.Key(j.Namespace, j.ID): {}}}
		}

		notes, err := req.complete(c.Snapshot(), j, source)
		got := fmt.Sprint(notes.warnings, err)
		if !strings.Contains(got, tc.want) || (err != nil) != tc.refused {
			t.Errorf("%s: got %s and the changes %v", name, got, state.DiffJobs(c.Job, j))
		}
	}
}
