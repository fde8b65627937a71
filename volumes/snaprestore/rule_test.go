package snaprestore

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api/deploy"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// failedUpdate gives the job a version 1 that has started on the volume, and failed. c.Alloc becomes its allocation.
func failedUpdate(c *st.Cluster) {
	stopFirst(c)
	c.Job.Rollout = &state.Rollout{
		Status: state.RolloutSuccessful, Groups: map[string]state.GroupRollout{"main": {Count: 1, Best: 1}},
	}

	j := addVersion(c, "new")
	j.TaskGroups[0].Singleton = true
	j.Rollout.Status, j.Rollout.Groups = state.RolloutFailed, map[string]state.GroupRollout{"main": {Count: 1}}
	c.Alloc = c.AddAlloc(j, "a")
	c.Alloc.JobVersion, c.Alloc.CreateIndex = 1, 11
}

func update(edit func(*state.UpdateStrategy)) st.Change {
	return func(c *st.Cluster) { edit(&c.Job.TaskGroups[0].Update) }
}

func unstarted(status string) st.Change {
	return func(c *st.Cluster) {
		c.Alloc.ClientStatus = status
		c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{"main": {State: state.TaskPending}})
	}
}

// restoredFrom adds a finished restore of a snapshot that was taken at a date.
func restoredFrom(date func(*st.Cluster) int64, index uint64) st.Change {
	return func(c *st.Cluster) {
		c.Add(&state.SnapshotRestore{
			Phase: state.RestoreDone, CreateIndex: index,
			Volumes: []state.RestoredSnapshot{{Volume: c.Volume.Key(), ID: "x", Time: date(c)}},
		})
	}
}

func TestConflicts(t *testing.T) {
	answer := func(c *st.Cluster) string {
		snap := c.Snapshot()
		switch conflict, found := Conflicts(snap, c.Job, snap.JobVersion("default", "db", 0), "main")[Slot{}]; {
		case !found:
			return "starts"
		case conflict.Pending:
			return "waits"
		}
		return "barred"
	}

	before := func(c *st.Cluster) int64 { return c.Now - 1 }
	after := func(c *st.Cluster) int64 { return c.Now + 1 }
	autoRevert := update(func(u *state.UpdateStrategy) { u.AutoRevert = true })
	multiWriter := st.AccessMode("single-node-multi-writer")
	pod := func(c *st.Cluster) { c.Job.TaskGroups[0].Pod = &state.Pod{} }
	compose := func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config["docker_defaults"] = true }
	automatic := update(func(u *state.UpdateStrategy) { u.NewerImages = state.NewerImagesAuto })
	command := func(c *st.Cluster) {
		c.Delete(c.Alloc)
		c.Job.TaskGroups[0].Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate"}
		c.Job.Rollout.Before = &state.BeforeRun{}
	}
	onlyMeta := func(key string) st.Change {
		return func(c *st.Cluster) {
			g := c.Snapshot().JobVersion("default", "db", 0).TaskGroups[0]
			g.Tasks = slices.Clone(g.Tasks)
			g.Tasks[0].Meta = map[string]string{key: "8080/typo"}
			c.Job.TaskGroups[0] = g
		}
	}

	st.Check(t, failedUpdate, answer, st.Cases[string]{
		"barred": {
			"started":                    nil,
			"other metadata":             onlyMeta("release"),
			"implied auto_revert":        st.All(autoRevert, automatic),
			"auto_revert, but paused":    st.All(autoRevert, func(c *st.Cluster) { c.Job.Rollout.Status = "paused" }),
			"unreported on a down node":  st.All(unstarted(state.ClientPending), st.Down("a")),
			"access mode of a pod":       st.All(multiWriter, pod),
			"access mode of Compose":     st.All(multiWriter, compose),
			"restored with its changes":  restoredFrom(after, 20),
			"started after the restore":  restoredFrom(before, 10),
			"command that was collected": st.All(command, func(c *st.Cluster) { c.Job.Rollout.Before.JobID = "x" }),
		},
		"waits": {"unreported": unstarted(state.ClientPending)},
		"starts": {
			"check of deploy": onlyMeta("checked"),
			"never started":   unstarted(state.ClientFailed),
			"auto_revert":     autoRevert,
			"max_surge":       update(func(u *state.UpdateStrategy) { u.MaxSurge = new(1) }),
			"multi-writer":    multiWriter,
			"read-only":       st.ReadOnly,
			"canary":          func(c *st.Cluster) { c.Alloc.Canary = true },
			"restored":        restoredFrom(before, 20),
			"waiting command": command,
			"old code has started since": func(c *st.Cluster) {
				c.AddAlloc(c.Job, "a").CreateIndex = 12
			},
		},
	})
}

func TestScheduledRunsWaitForTheirVersion(t *testing.T) {
	holds := func(c *st.Cluster) bool {
		periodic := &state.Job{Namespace: "default", ScheduleOf: "db", TaskGroups: []state.TaskGroup{{Name: "main"}}}
		return HoldsRuns(c.Snapshot(), periodic)
	}
	st.Check(t, failedUpdate, holds, st.Cases[bool]{
		true: {"the volume is newer": nil},
		false: {
			"unchanged": unstarted(state.ClientFailed),
			"released":  func(c *st.Cluster) { c.Job.Rollout.Proven = true },
		},
	})
}

func TestGroupThatWasScaledToZeroKeepsTheVersionOfItsData(t *testing.T) {
	isKept := func(c *st.Cluster) bool {
		snap := c.Snapshot()
		return len(KeptGroups(snap, c.Job, snap.JobVersion("default", "db", 0), nil)) > 0
	}
	scaled := func(c *st.Cluster) {
		c.Job.TaskGroups[0].Count, c.Job.Rollout.Groups["main"] = 0, state.GroupRollout{}
	}
	st.Check(t, st.All(failedUpdate, scaled), isKept, st.Cases[bool]{
		true:  {"the volume is newer": nil},
		false: {"unchanged": unstarted(state.ClientFailed), "read-only": st.ReadOnly},
	})
}

func TestEmptiedVersionReturnsOnceItIsDeployedAgain(t *testing.T) {
	emptied := func(c *st.Cluster) {
		c.Job.Rollout.Groups["main"] = state.GroupRollout{}
		c.Delete(c.Alloc)
	}
	deploy := func(image string, isCanceled bool) st.Change {
		return func(c *st.Cluster) {
			j := addVersion(c, image)
			if image == "" {
				j.TaskGroups = c.Snapshot().JobVersion("default", "db", 0).TaskGroups
			}
			j.Rollout.Groups, j.Rollout.Unrestored = map[string]state.GroupRollout{"main": {Count: 1}}, isCanceled
		}
	}
	staysOut := func(c *st.Cluster) bool {
		snap := c.Snapshot()
		return readHistory(snap, c.Job, snap.JobVersion("default", "db", 0), "main").emptiedBy() != nil
	}

	st.Check(t, st.All(failedUpdate, emptied), staysOut, st.Cases[bool]{
		true: {
			"another version":      deploy("third", false),
			"its restore canceled": st.All(deploy("", true), deploy("third", false)),
		},
		false: {"deployed again": st.All(deploy("", false), deploy("third", false))},
	})
}

func TestOrdersRevert(t *testing.T) {
	orders := func(c *st.Cluster) bool { return OrdersRevert(c.Snapshot(), c.Job, &c.Job.TaskGroups[0]) }
	generated := group(func(g *state.TaskGroup) {
		g.Name, g.Tasks[0].Name, g.Update.AutoRevert = "db", "db", true
		g.RestartPolicy = state.RestartPolicy{
			Attempts: 3, Delay: 2 * time.Second, Interval: time.Minute, Mode: state.RestartModeDelay,
		}
	})
	source := func(version uint64, format, text string) st.Change {
		return func(c *st.Cluster) {
			c.Add(&state.VersionSubmission{
				Namespace: c.Job.Namespace, JobID: c.Job.ID, Version: version,
				Submission: state.Submission{Format: format, Source: text},
			})
		}
	}
	first := source(0, state.FormatHCL, deploy.Header)

	level7 := func(c *st.Cluster) { c.Level = 7 } // it has no records

	st.Check(t, st.All(failedUpdate, generated, level7), orders, st.Cases[bool]{
		true: {
			"the header was removed":  st.All(first, source(1, state.FormatHCL, "job")),
			"another job without one": group(func(g *state.TaskGroup) { g.RestartPolicy.Attempts = 2 }),
		},
		false: {
			"generated":           source(1, state.FormatHCL, deploy.Header),
			"the file was pruned": nil,
			"sent back as JSON":   st.All(first, source(1, state.FormatJSON, "{}")),
		},
	})
}
