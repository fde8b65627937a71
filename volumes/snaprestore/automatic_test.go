package snaprestore

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// crashed makes version 2 fail after version 1 has served. Its task, c.Alloc, restarts and has acknowledged nothing.
func crashed(c *st.Cluster) {
	stopFirst(c)
	stable := addVersion(c, "old")
	stable.Rollout.Status = state.RolloutSuccessful
	stable.Rollout.Groups = map[string]state.GroupRollout{"main": {Best: 1}}

	j := addVersion(c, "new")
	j.TaskGroups[0].Update = state.UpdateStrategy{MaxParallel: 1, HealthCheck: state.HealthChecks}
	j.Rollout = &state.Rollout{
		Status: state.RolloutFailed, Groups: map[string]state.GroupRollout{"main": {}}, Covered: []string{"data"},
		Snapshots: []state.UpdateSnapshot{{Volume: "data", ID: "s", PoolID: "data", Used: true, AfterStop: true}},
		Latest:    &state.LatestUpdate{Version: 2, First: 2, Target: new(uint64(1))},
	}

	c.Alloc = c.AddAlloc(j, "a")
	c.Alloc.JobVersion, c.Alloc.CreateIndex = j.Version, j.JobModifyIndex+1
	task(state.TaskState{State: state.TaskPending, StartedAt: 1, Restarts: 3, Unacknowledged: true})(c)
}

func task(t state.TaskState) st.Change {
	return func(c *st.Cluster) { c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{"main": t}) }
}

func group(edit func(*state.TaskGroup)) st.Change {
	return func(c *st.Cluster) { edit(&c.Job.TaskGroups[0]) }
}

func mounts(entry string) st.Change {
	return group(func(g *state.TaskGroup) { g.Tasks[0].Config["volumes"] = []any{entry} })
}

func wasReady(c *st.Cluster) { c.Job.Rollout.Groups["main"] = state.GroupRollout{WasReady: true} }

func TestAutomatic(t *testing.T) {
	restores := func(c *st.Cluster) bool {
		r, _ := Automatic(c.Snapshot(), c.Job)
		return r != nil
	}
	noFallback := group(func(g *state.TaskGroup) { g.Update.NoFallback = true })
	revertData := group(func(g *state.TaskGroup) { g.Update.RevertData = true })
	running := state.TaskState{State: state.TaskRunning, StartedAt: 1, Unacknowledged: true}
	restarted := running
	restarted.Restarts = 1
	unfinalized := st.All(task(state.TaskState{StartedAt: 1, Restarts: 3}), func(c *st.Cluster) {
		c.Level, c.Job.Rollout.Covered = 7, nil
	})

	st.Check(t, crashed, restores, st.Cases[bool]{
		true: {
			"by default":                  nil,
			"between two crashes":         task(restarted),
			"never started":               task(state.TaskState{State: state.TaskPending}),
			"read-only bind mount":        mounts("/etc/app:/etc/app:ro"),
			"no_fallback and revert_data": st.All(noFallback, revertData),
			"revert_data at level 7":      st.All(unfinalized, revertData),
		},
		false: {
			"the node does not know":   st.All(revertData, task(state.TaskState{StartedAt: 1, Restarts: 3})),
			"runs without crashing":    st.All(revertData, task(running)),
			"an earlier allocation":    wasReady,
			"the node is down":         st.Down("a"),
			"the node is disconnected": st.Disconnected("a"),
			"the node has no record":   st.Exited,
			"registered at level 7":    func(c *st.Cluster) { c.Job.Rollout.Covered = nil },
			"by default at level 7":    unfinalized,
			"was ready at level 7":     st.All(unfinalized, revertData, wasReady),
			"finalized since":          st.All(unfinalized, revertData, func(c *st.Cluster) { c.Level = 8 }),
			"taken before the stop":    func(c *st.Cluster) { c.Job.Rollout.Snapshots[0].AfterStop = false },
			"another writer":           func(c *st.Cluster) { c.AddJob("other", "data") },
			"bind mount":               mounts("/srv/app:/srv/app"),
			"sticky disk":              group(func(g *state.TaskGroup) { g.EphemeralDisk.Sticky = true }),
			"a volume without snapshots": st.SecondVolume(func(v *state.PoolVolume) {
				v.Policy.NoUpdateSnapshots = true
			}),
			"no_fallback": noFallback,
			"pod":         group(func(g *state.TaskGroup) { g.Pod = &state.Pod{} }),
		},
	})
}

func TestAcknowledged(t *testing.T) {
	cancels := func(c *st.Cluster) bool {
		r := &state.SnapshotRestore{
			Automatic: true, CreateIndex: c.Job.JobModifyIndex + 5, Volumes: []state.RestoredSnapshot{{Volume: "data"}},
			Jobs: []state.RevertedJob{{Namespace: c.Job.Namespace, ID: c.Job.ID, UndoneFrom: 2}},
		}
		addVersion(c, "old")
		return Acknowledged(c.Snapshot(), r) != ""
	}

	st.Check(t, st.All(crashed, st.Stopping, st.Exited), cancels, st.Cases[bool]{
		false: {"silent to the end": task(state.TaskState{State: state.TaskDead, StartedAt: 1, Unacknowledged: true})},
		true:  {"its last run has worked": task(state.TaskState{State: state.TaskDead, StartedAt: 1})},
	})
}

func TestAdvice(t *testing.T) {
	commands := func(c *st.Cluster) string {
		var all []string
		for _, s := range Advice(c.Job, func(verb, _, _ string) string { return verb }) {
			all = append(all, s.Command)
		}
		return strings.Join(all, ", ")
	}
	noSnapshot := func(c *st.Cluster) { c.Job.Rollout.Snapshots, c.Job.Rollout.Latest = nil, nil }
	migrationFailed := func(c *st.Cluster) { c.Job.Rollout.Before = &state.BeforeRun{JobID: "before"} }

	st.Check(t, crashed, commands, st.Cases[string]{
		"job revert --data, job revert": {"the new version stays": nil},
		"job revert, job revert --data": {
			"a migration has failed": migrationFailed,
			"the old version serves": func(c *st.Cluster) { c.Job.Rollout.Latest.Served = new(uint64(1)) },
		},
		"stack revert, stack revert --data": {
			"in a stack": st.All(migrationFailed, func(c *st.Cluster) { c.Job.Stack = "shop" }),
		},
		"job revert": {"no snapshot": noSnapshot},
		"": {
			"no data":   st.All(noSnapshot, st.Stateless),
			"a new job": st.All(noSnapshot, func(c *st.Cluster) { c.Job.Rollout.Fresh = true }),
			"running":   func(c *st.Cluster) { c.Job.Rollout.Status = state.RolloutRunning },
		},
	})
}
