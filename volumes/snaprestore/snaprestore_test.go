package snaprestore

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// addVersion makes a version with an image the job's current one.
func addVersion(c *st.Cluster, image string) *state.Job {
	old := c.Job
	c.Delete(old)

	c.Job = c.AddJob(old.ID, "data")
	c.Job.Version, c.Job.JobModifyIndex = old.Version+1, old.JobModifyIndex+10
	c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image}
	c.Job.Rollout = &state.Rollout{Status: state.RolloutRunning}
	return c.Job
}

// place adds an allocation of the current version that was created at a Raft index.
func place(c *st.Cluster, index uint64) {
	a := c.AddAlloc(c.Job, "a")
	a.JobVersion, a.CreateIndex = c.Job.Version, index
}

// stopFirst stops the allocation of version 0.
func stopFirst(c *st.Cluster) {
	c.Alloc.DesiredStatus, c.Alloc.ClientStatus = state.DesiredStop, state.ClientComplete
}

// returning gives the job the images old, new and old, and cancels the deployment of the second.
func returning(edit func(second *state.Job)) st.Change {
	return func(c *st.Cluster) {
		stopFirst(c)
		addVersion(c, "old")
		second := addVersion(c, "new")
		second.Rollout.Status = state.RolloutCancelled
		place(c, second.JobModifyIndex+1)
		edit(second)
		addVersion(c, "old")
	}
}

func TestOvertakesUpdate(t *testing.T) {
	overtakes := func(c *st.Cluster) bool { return overtakesUpdate(c.Snapshot(), c.Job, "main") }
	st.Check(t, nil, overtakes, st.Cases[bool]{
		true: {"cancelled": returning(func(*state.Job) {})},
		false: {
			"failed":     returning(func(j *state.Job) { j.Rollout.Status = state.RolloutFailed }),
			"undone":     returning(func(j *state.Job) { j.Rollout.Undone = true }),
			"same tasks": returning(func(j *state.Job) { j.TaskGroups[0].Tasks[0].Config["image"] = "old" }),
		},
	})
}

func TestRanSince(t *testing.T) {
	ran := func(c *st.Cluster) bool {
		snap := c.Snapshot()
		return ranSince(snap, c.Job, snap.JobVersion(c.Job.Namespace, c.Job.ID, 1), c.Volume.Key())
	}
	st.Check(t, returning(func(*state.Job) {}), ran, st.Cases[bool]{
		true:  {"updated in place": func(c *st.Cluster) { place(c, c.Job.JobModifyIndex-1) }},
		false: {"placed by the current version": func(c *st.Cluster) { place(c, c.Job.JobModifyIndex+1) }},
	})
}

// No newer allocation is left to compare with, so only a writer that still runs shows that the snapshot is outdated.
func TestRanSinceWhileTheOldVersionRuns(t *testing.T) {
	ran := func(c *st.Cluster) bool {
		stable := c.Job
		addVersion(c, "new")
		return ranSince(c.Snapshot(), c.Job, stable, c.Volume.Key())
	}
	st.Check(t, nil, ran, st.Cases[bool]{
		true: {"writer": st.All()},
		false: {
			"stopped": stopFirst,
			"reader": func(c *st.Cluster) {
				volumes := c.Job.TaskGroups[0].Volumes
				for name, v := range volumes {
					v.ReadOnly = true
					volumes[name] = v
				}
			},
		},
	})
}
