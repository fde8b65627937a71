package apiserver

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestConfinedJobGetsNoLaterHostVolume(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for old := range h.current().Nodes() {
			n := *old
			n.Level = state.MaxLevel
			h.must(state.RegisterNode{Node: &n})
		}

		submit := func(id string, capability api.Capability) *state.Job {
			job := inContainer(testJob(id, 1))
			job.TaskGroups[0].Volumes = map[string]state.VolumeRequest{
				"v": {Name: "v", Type: state.VolumeTypeHost, Source: "media", CapacityMB: 64},
			}
			raw, err := json.Marshal(job)
			if err == nil {
				job, _, err = h.callWith("job.register", granting("*", api.CapSubmitJob, capability)).parseJob(raw, "")
			}
			if err != nil {
				t.Fatal(err)
			}
			h.must(state.RegisterJob{Job: job})
			return job
		}
		mounts := func(j *state.Job) bool {
			snap, g := h.current(), &j.TaskGroups[0]
			k := state.JobKey{Namespace: j.Namespace, ID: j.ID}
			return snap.VolumeTrouble(snap.Node("late"), k, g.Name, 0, new(g.Volumes["v"])) == nil
		}

		confined, trusted := submit("ci", api.CapDeployContainers), submit("ops", api.CapHostAccess)
		if !submit("ci", api.CapHostAccess).SpecEqual(confined) {
			t.Error("the job changes with its submitter")
		}

		if again := submit("ops", api.CapDeployContainers); !state.SameWork(trusted, again, again.TaskGroups[0].Name) {
			t.Error("confining a job replaces its allocations")
		}

		n := testNode("late")
		n.Level, n.HostVolumes = state.MaxLevel, map[string]state.HostVolume{"media": {Path: "/srv/media"}}
		h.must(state.RegisterNode{Node: n})
		if mounts(confined) {
			t.Error("the confined caller's job mounts the host volume")
		}
		if !mounts(trusted) || !mounts(submit("ci", api.CapHostAccess)) {
			t.Error("a job that was submitted with host access does not mount the host volume")
		}
	})
}

// jobWithMedia returns a job with a volume for each allocation, as stored for an operator or before level 6.
func jobWithMedia(image string, count int) *state.Job {
	job := inContainer(testJob("web", count))
	g := &job.TaskGroups[0]
	g.Tasks[0].Config["image"] = image
	g.Volumes = map[string]state.VolumeRequest{
		"v": {Name: "v", Type: state.VolumeTypeHost, Source: "media", CapacityMB: 64, PerAlloc: true},
	}
	return job
}

// grantFirstMedia creates the confined token "custom", which may mount only the first volume of jobWithMedia.
func (h *testCluster) grantFirstMedia() {
	policy := granting("*", api.CapDeployContainers)
	policy.HostVolumes = []state.HostVolumeRule{{Name: "media*0*", Access: state.AccessWrite}}
	h.must(state.PutACLPolicy{Policy: policy})
	h.token("custom")
}

func TestStoredVersionsGetNoLaterHostVolume(t *testing.T) {
	var w api.WriteOptions
	for name, change := range map[string]func(context.Context, *api.Client) error{
		"revert": func(ctx context.Context, c *api.Client) error {
			return errOf(c.RevertJob(ctx, "web", 0, nil, w))
		},
		"stack revert": func(ctx context.Context, c *api.Client) error { return errOf(c.RevertStack(ctx, "s", 0, w)) },
		"start":        func(ctx context.Context, c *api.Client) error { return errOf(c.StartJob(ctx, "web", w)) },
		"scale": func(ctx context.Context, c *api.Client) error {
			return errOf(c.Scale(ctx, "web", api.ScaleRequest{Count: new(3)}, w))
		},
		"preserved count": func(ctx context.Context, c *api.Client) error {
			req := &api.JobRegisterRequest{Job: jobWithMedia("web:2", 1), PreserveCounts: true}
			return errOf(c.RegisterJob(ctx, req, w))
		},
	} {
		for _, tt := range []struct {
			token        string
			before, want bool // NoHostVolume of the current version
		}{{"custom", false, true}, {"management", false, false}, {"management", true, true}} {
			test := func(t *testing.T, h *testCluster) {
				h.grantFirstMedia()
				first, second := jobWithMedia("web:0", 2), jobWithMedia("web:1", 2)
				r := second.TaskGroups[0].Volumes["v"]
				r.NoHostVolume = tt.before
				second.TaskGroups[0].Volumes["v"] = r
				h.must(state.ApplyJobs{Namespace: "default", Stack: "s", Jobs: []state.AppliedJob{{Job: first}}})
				h.must(state.RegisterJob{Job: second})

				err := change(t.Context(), h.as("s1", tt.token))
				got := storedRequest(h.current().Job("default", "web"), "web", "v").NoHostVolume
				if err != nil || got != tt.want {
					t.Errorf("%s, %+v: got %t, %v", name, tt, got, err)
				}
				if storedRequest(h.current().JobVersion("default", "web", 0), "web", "v").NoHostVolume {
					t.Errorf("%s, %+v: a stored version has changed", name, tt)
				}
			}
			t.Run(name, func(t *testing.T) { runSecure(t, test) })
		}
	}
}

func TestAutoRevertKeepsNoHostVolume(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.grantFirstMedia()
		steer := func(status string, revert bool) {
			j := h.current().Job("default", "web")
			next := *j.Rollout
			next.Status, next.Groups = status, map[string]state.GroupRollout{"web": {Best: 2, Count: 2}}
			h.must(state.ApplyPlan{Term: testTerm, Rollouts: []state.RolloutChange{{
				Namespace: "default", JobID: "web", JobModifyIndex: j.JobModifyIndex, ModifyIndex: next.ModifyIndex,
				Rollout: &next, Revert: revert,
			}}})
		}
		first, second := jobWithMedia("web:0", 2), jobWithMedia("web:1", 2)
		update := state.UpdateStrategy{
			MaxParallel: 1, HealthCheck: state.HealthTaskStates, HealthyDeadline: time.Minute, AutoRevert: true,
		}
		first.TaskGroups[0].Update, second.TaskGroups[0].Update = update, update
		h.must(state.RegisterJob{Job: first})
		steer(state.RolloutSuccessful, false)
		h.check(h.submit("custom", second))
		steer(state.RolloutFailed, false)
		steer(state.RolloutFailed, true)

		j := h.current().Job("default", "web")
		if r := storedRequest(j, "web", "v"); !j.AutoReverted() || !r.NoHostVolume {
			t.Errorf("version %d has %+v", j.Version, r)
		}
	})
}

func TestPartlyGrantedHostVolumesAreRefused(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.grantFirstMedia()
		n := testNode("n1")
		n.HostVolumes = map[string]state.HostVolume{"media[0]": {Path: "/srv/media"}}
		h.must(state.RegisterNode{Node: n})
		scale := func(token string, count int) error {
			req := api.ScaleRequest{Count: &count}
			return errOf(h.as("s1", token).Scale(t.Context(), "web", req, api.WriteOptions{}))
		}

		wantAllowed(t, "two volumes", h.submit("custom", jobWithMedia("web:0", 2)), false)
		h.check(h.submit("custom", jobWithMedia("web:0", 1)))
		wantAllowed(t, "scaling up", scale("custom", 2), false)
		h.check(scale("management", 3))
		h.check(scale("custom", 2))
	})
}
