package sched

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// beforeWorld runs the job "web" with a before_deploy command.
type beforeWorld struct{ preparingWorld }

func newBeforeWorld(t *testing.T, edits ...groupEdit) beforeWorld {
	return beforeWorld{newPreparingWorld(t, func(j *state.Job, g *state.TaskGroup) {
		g.Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Hour}
		for _, edit := range edits {
			edit(j, g)
		}
	})}
}

// newMigratingWorld serves v1 while the command of v2 runs.
func newMigratingWorld(t *testing.T, edits ...groupEdit) beforeWorld {
	w := newBeforeWorld(t, edits...)
	w.want(1, "")
	w.exit(0)
	w.deploy("v2")
	w.want(2, "v1")
	return w
}

func (w beforeWorld) command() *state.Alloc { return w.snap().RunningBefore(w.web()) }

func (w beforeWorld) exit(code int, earlier ...state.TaskEvent) {
	status := state.ClientComplete
	if code != 0 {
		status = state.ClientFailed
	}

	events := append(earlier, state.TaskEvent{Type: state.TaskEventTerminated, ExitCode: code})
	w.reportCommand(status, state.TaskState{State: state.TaskDead, StartedAt: w.now, Events: events})
	w.settle()
}

func (w beforeWorld) reportCommand(status string, task state.TaskState) {
	w.seqs++
	a, tasks := w.command(), map[string]state.TaskState{"main": task}
	w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
		NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs,
		Allocs: []state.AllocReport{{ID: a.ID, Status: status, Tasks: tasks}},
	}}})
}

// want checks how many commands were ever placed, and that the first group runs only an image, in all its slots.
func (w beforeWorld) want(commands int, image string) {
	w.t.Helper()
	for range 4 {
		w.respond(state.PreparationStatus{Ready: true})
	}

	var got, want []string
	for a := range w.snap().Allocs() {
		if a.JobID != "web" {
			commands--
		} else if a.IsToRun() && a.TaskGroup != "db" {
			got = append(got, w.imageOf(a))
		}
	}
	if image != "" {
		want = slices.Repeat([]string{image}, w.web().TaskGroups[0].Count)
	}
	if commands != 0 || !slices.Equal(got, want) {
		w.t.Fatalf("%d commands are missing, and %v run, want %v; %+v", commands, got, want, w.web().Rollout)
	}
}

func (w beforeWorld) scale(count int) {
	j := *w.web()
	j.TaskGroups = slices.Clone(j.TaskGroups)
	j.TaskGroups[0].Count = count
	w.must(state.RegisterJob{Job: &j, Scales: true, Time: w.now})
}

func (w beforeWorld) wantFailure(text string) {
	w.t.Helper()
	problems := w.overview().Problems
	says := func(p state.Problem) bool { return p.Subject.ID == "web" && strings.Contains(p.Why, text) }
	if !w.web().Rollout.Failed() || !slices.ContainsFunc(problems, says) {
		w.t.Fatalf("the rollout is %+v with problems %+v, want %q", w.web().Rollout, problems, text)
	}
}

func TestBeforeHoldsEveryStrategy(t *testing.T) {
	edits := map[string]groupEdit{
		"rolling": func(*state.Job, *state.TaskGroup) {},
		"canary":  func(_ *state.Job, g *state.TaskGroup) { g.Update.Canary, g.Update.AutoPromote = 1, true },
	}
	for _, name := range []string{"no surge", "singleton", "ordered", "recreate", "static port", "renamed"} {
		edits[name] = updatesThatStopFirst()[name]
	}

	for name, edit := range edits {
		t.Run(name, func(t *testing.T) {
			w := newMigratingWorld(t, edit)
			w.exit(3)
			w.want(2, "v1")
			w.wantFailure("exit code 3")

			w.deploy("v2")
			w.want(3, "v1")
			w.exit(0)
			w.want(3, "v2")
		})
	}
}

func TestOldVersionScalesAndHealsAroundBefore(t *testing.T) {
	w := newMigratingWorld(t)
	for count := 2; count <= 3; count++ {
		w.scale(count)
		w.want(2, "v1")
		for a := range w.snap().AllocsByJob("default", "web") {
			if a.IsToRun() {
				w.must(state.StopAlloc{AllocID: a.ID, Time: w.now})
			}
		}
		w.want(2, "v1")
		if count == 2 {
			w.exit(1)
		}
	}
	w.wantFailure("exit code 1")
}

func TestBeforeFails(t *testing.T) {
	for text, fault := range map[string]func(beforeWorld){
		"timed out":   func(w beforeWorld) { w.now += int64(time.Hour) },
		"interrupted": func(w beforeWorld) { w.exit(0, state.TaskEvent{Type: state.TaskEventKilling}) },
		"was lost":    func(w beforeWorld) { w.status(w.command().NodeID, state.NodeStatusDown) },
		"a user's":    func(w beforeWorld) { w.must(state.StopAlloc{AllocID: w.command().ID, Time: w.now}) },
		"was stopped": func(w beforeWorld) { w.must(state.StopJob{Namespace: "default", JobID: w.command().JobID}) },
	} {
		t.Run(text, func(t *testing.T) {
			w := newMigratingWorld(t)
			fault(w)
			w.want(2, "v1")
			w.wantFailure(text)
			if a := w.command(); a != nil && !a.TerminalDesired() {
				t.Error("the command was not stopped")
			}
		})
	}
}

func TestBeforeWaitsForEarlierCommand(t *testing.T) {
	w := newMigratingWorld(t)
	w.deploy("v3")
	w.want(2, "v1")
	w.exit(0)
	w.want(3, "v1")

	lost := w.command()
	w.status(lost.NodeID, state.NodeStatusDown)
	w.deploy("v4")
	w.want(3, "v1")
	w.must(state.FenceAllocs{Term: w.snap().LeadTerm(), AllocIDs: []string{lost.ID}, Time: w.now})
	w.want(4, "v1")
}

func TestOnlyMigratedVersionsAreRestored(t *testing.T) {
	w := newMigratingWorld(t)
	revert := func(version uint64) { w.register(w.snap().JobVersion("default", "web", version)) }
	revert(0)
	w.want(2, "v1")
	if w.command() != nil {
		t.Error("the command still runs after a rollback")
	}

	revert(1)
	w.want(3, "v1")
	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	w.want(3, "")
	w.now += int64(time.Second)
	w.must(state.RunAgain{Namespace: "default", JobID: "web", JobModifyIndex: w.web().JobModifyIndex, Time: w.now})
	w.want(4, "")

	run := w.snap().Job("default", w.command().JobID)
	w.exit(0)
	w.want(4, "v2")
	revert(0)
	w.want(4, "v1")
	if _, refused := w.try(state.RegisterJob{Job: run, Time: w.now}).(error); !refused {
		t.Error("a one-off job was registered again")
	}
}

func TestChangedCommandAloneRuns(t *testing.T) {
	command := "one"
	w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Tasks[0].BeforeDeploy.Command = command })
	w.exit(0)
	command = "two"
	w.deploy("v1")
	w.exit(1)
	w.want(2, "v1")
	w.wantFailure("exit code 1")

	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	w.want(2, "")
	w.now += int64(time.Second)
	w.deploy("v1")
	w.want(3, "")
}

func TestBeforeFollowsItsDatabase(t *testing.T) {
	w := newBeforeWorld(t, func(j *state.Job, g *state.TaskGroup) {
		db := job("db").TaskGroups[0]
		db.Name, db.Update = "db", g.Update
		g.DependsOn = []state.Dependency{{Group: "db", Condition: state.DependsHealthy}}
		j.TaskGroups = append(j.TaskGroups, db)
	})
	w.now += int64(30 * time.Minute) // beyond the progress deadline
	w.want(1, "")
	if db := w.latest("web.db[0]"); db.ModifyIndex > w.snap().Job("default", w.command().JobID).CreateIndex {
		t.Error("the command started before the database was healthy")
	}
	if problems := w.overview().Problems; len(problems) > 0 {
		t.Errorf("a slow command causes %+v", problems)
	}

	w.exit(0)
	w.want(1, "v1")
}

func TestDatabaseAloneIsNotServing(t *testing.T) {
	w := newBeforeWorld(t, func(j *state.Job, g *state.TaskGroup) {
		db := job("db").TaskGroups[0]
		db.Name, db.Update = "db", g.Update
		g.DependsOn = []state.Dependency{{Group: "db", Condition: state.DependsHealthy}}
		j.TaskGroups = append(j.TaskGroups, db)
	})
	is := healthWorld{w.world, t}.is
	w.want(1, "")
	w.exit(3)
	is("deployment_failed error: not serving; v0 failed")

	w.deploy("v2")
	w.want(2, "")
	is("deploying info: not serving; v1 waits for its before_deploy command")
	w.exit(0)
	w.want(2, "v2")
	is("serving ok: serving v1")

	w.deploy("v3")
	w.want(3, "v2")
	w.exit(3)
	is("deployment_failed warning: serving v1; v2 failed")
}

func TestRemovedGroupWaitsForBefore(t *testing.T) {
	w := newMigratingWorld(t, func(j *state.Job, g *state.TaskGroup) {
		if g.Tasks[0].Config["image"] == "v1" {
			j.TaskGroups = append(j.TaskGroups, job("db").TaskGroups[0])
			j.TaskGroups[1].Name = "db"
		}
	})
	during := w.latest("web.db[0]").IsToRun()
	w.exit(0)
	w.want(2, "v2")
	if after := w.latest("web.db[0]").IsToRun(); !during || after {
		t.Errorf("the group runs during the command: %t, and after it: %t", during, after)
	}
}

func TestBeforeFindsVolumeAndLeavesItsWriterAlone(t *testing.T) {
	w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Volumes = map[string]state.VolumeRequest{
			"data": {Name: "data", Type: "host", Source: "data", AccessMode: "single-node-single-writer"},
		}
		g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	})
	for _, name := range []string{"n3", "n2", "n1"} {
		w.node(name, func(n *state.Node) { n.HostVolumes = map[string]state.HostVolume{"data": {Path: "/data"}} })
		w.settle()
	}
	w.exit(0)
	w.deploy("v2")
	w.exit(1)
	w.want(2, "v1")
	w.wantFailure("read-only")

	for a := range w.snap().Allocs() {
		if a.NodeID != "n3" {
			t.Errorf("%s is on %s, and its data on n3", a.Name, a.NodeID)
		}
	}
}

func TestBeforeFailsFastWithoutItsSecret(t *testing.T) {
	w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Update.FailFast = true })
	missing := []state.TaskEvent{{Type: state.TaskEventMissing, Message: "no such variable"}}
	w.reportCommand(state.ClientPending, state.TaskState{State: state.TaskPending, Events: missing})
	w.converge()
	w.now += int64(time.Minute)
	w.converge()
	w.wantFailure("no such variable")
}

func TestBeforeThatFitsNowhereFails(t *testing.T) {
	w := newBeforeWorld(t)
	w.exit(0)
	for _, name := range []string{"n1", "n2", "n3"} {
		w.node(name, func(n *state.Node) { n.Drivers = nil })
	}
	w.deploy("v2")
	w.now += int64(time.Hour)
	w.want(1, "v1")
	w.wantFailure("cannot be placed")
}

func TestCountAloneDoesNotRunBefore(t *testing.T) {
	count := 1
	w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Count = count })
	w.scale(2)
	w.exit(0)
	w.want(1, "v1")

	count = 3
	w.deploy("v1")
	w.want(1, "v1")

	w.deploy("v2")
	w.exit(0)
	w.register(w.snap().JobVersion("default", "web", 0))
	w.want(2, "v1")
}

func TestLowerCountWaitsForBefore(t *testing.T) {
	for _, image := range []string{"v1", "v2"} {
		count, command := 3, "one"
		w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) {
			g.Count, g.Tasks[0].BeforeDeploy.Command = count, command
		})
		w.exit(0)
		count, command = 1, "two"
		w.deploy(image)
		w.exit(1)
		if !w.latest("web." + w.web().TaskGroups[0].Name + "[2]").IsToRun() {
			t.Errorf("the failed deployment of %s has lowered the count", image)
		}

		w.scale(2)
		w.want(2, "v1")
		w.deploy(image)
		w.exit(0)
		w.want(3, image)
	}
}

func TestFailedBeforeAloneIsReverted(t *testing.T) {
	command := "one"
	w := newBeforeWorld(t, func(_ *state.Job, g *state.TaskGroup) {
		g.Update.AutoRevert, g.Tasks[0].BeforeDeploy.Command = true, command
	})
	w.exit(0)
	command = "two"
	w.deploy("v1")
	w.exit(1)
	w.want(2, "v1")
	if _, task := w.web().BeforeTask(); task.BeforeDeploy.Command != "one" {
		t.Error("the job keeps the command that failed")
	}
}

func TestCollectedBeforeIsNotRepeated(t *testing.T) {
	w := newBeforeWorld(t)
	a := w.command()
	w.exit(0)

	// The job as the scheduler sees it without its allocation.
	run := *w.snap().Job("default", a.JobID)
	run.CreateIndex = a.CreateIndex + 1
	if d := diffJob(w.snap(), &run, evacuations{}, w.now); len(d.groups[0].requests) > 0 {
		t.Error("the command is placed again")
	}
}

func TestPrunedJobWaitsForBefore(t *testing.T) {
	w := newBeforeWorld(t, func(j *state.Job, g *state.TaskGroup) {
		db := job("db").TaskGroups[0]
		db.Name, db.Update = "db", g.Update
		g.DependsOn = []state.Dependency{{Group: "db", Condition: state.DependsHealthy}}
		j.TaskGroups = append(j.TaskGroups, db)
		if g.Tasks[0].Config["image"] == "v1" {
			db.Name = "worker"
			j.TaskGroups = append(j.TaskGroups, db)
		}
	})
	w.exit(0)
	w.deploy("v2")
	w.exit(1)
	if !w.latest("web.worker[0]").IsToRun() {
		t.Error("a removed group was stopped although the command failed")
	}

	w = newBeforeWorld(t)
	w.exit(0)
	w.prune("web", w.renamed("web", "two"))
	w.respondTo("two", state.PreparationStatus{Ready: true})
	w.want(2, "v1")
}
