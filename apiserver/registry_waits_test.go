package apiserver

import (
	"context"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// slowRegistry gives the leader a registry that serves testDigest, for amd64, after a delay.
func (h *testCluster) slowRegistry(delay time.Duration) {
	h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	h.agents["s1"].server.b.ResolveImages = func(ctx context.Context, _ []api.ImageQuestion) []api.ImageAnswer {
		if err := pause.For(ctx, delay); err != nil {
			return []api.ImageAnswer{{Error: err.Error()}}
		}
		return []api.ImageAnswer{{Digest: testDigest(), Platforms: "linux/amd64"}}
	}
}

func TestSubmissionOutlastsSilentRegistry(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.slowRegistry(time.Hour)
		req := &api.JobRegisterRequest{Job: imageJob("app@" + testDigest())}
		if _, err := h.client("c1").RegisterJob(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Error(err)
		}
	})
}

func TestPinningLearnsPlatformsFromSlowRegistry(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.slowRegistry(4 * time.Second)
		c, job := h.client("c1"), imageJob("app:1")
		pinned, err := c.PinJobs(t.Context(), &api.JobPinRequest{Jobs: []*state.Job{job}})
		if err != nil {
			t.Fatal(err)
		}

		api.ApplyPins(job, pinned.Pins[0])
		if _, err := c.RegisterJob(t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		stored := h.agents["s1"].server.b.State.Snapshot().Job(api.DefaultNamespace, job.ID)
		if stored.PlatformsOf(testDigest()) == nil {
			t.Error("the job has no platforms")
		}
	})
}

func TestNodeAnswersWhileLeaderWaitsForRegistry(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.slowRegistry(time.Hour)
		n := testNode("c1")
		n.Level = state.MaxLevel
		h.must(state.RegisterNode{Node: n})
		leader := &h.agents["s1"].server.b
		leader.Decider.Suits = func(*state.Snapshot, *state.Job, *state.TaskGroup) func(*state.Node) bool {
			return func(*state.Node) bool { return true }
		}

		start := time.Now()
		got, err := h.client("s1").PinJobs(t.Context(), &api.JobPinRequest{Jobs: []*state.Job{imageJob("app:1")}})
		if err != nil || len(got.Pins[0]) != 1 || time.Since(start) > newestTagTimeout {
			t.Errorf("got %+v, %v after %s", got, err, time.Since(start))
		}
	})
}
