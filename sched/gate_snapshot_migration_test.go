package sched

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// wantMigration checks the name of the allocation that the snapshot of "db" waits for, or that there is none.
func (w snapshotWorld) wantMigration(name string) {
	w.t.Helper()
	got := ""
	if a := w.snap().RunningMigration(w.db()); a != nil {
		got = a.Name
	}
	if got != name {
		w.t.Fatalf("the snapshot waits for %q, want %q", got, name)
	}

	text := status.DescribeSnapshotWait(w.snap(), w.db(), w.db().Rollout.Snapshots[0])
	if !strings.Contains(text, name) {
		w.t.Errorf("the reason is %q", text)
	}
}

func TestSnapshotWaitsForAnEarlierCommand(t *testing.T) {
	for name, edit := range map[string]groupEdit{"another command": withCommand, "no command": nil} {
		t.Run(name, func(t *testing.T) {
			w := newSnapshotWorld(t, withCommand)
			w.update("v2")
			w.edit = edit
			w.deploy("v3")
			w.want("command v1", 1)
			w.wantMigration("db/before-1.db[0]")
			w.finishCommand()
			w.wantMigration("")
		})
	}
}

// client returns a job without volumes. It lists that of "db" if lists is set.
func (w snapshotWorld) client(lists bool, edit groupEdit) *state.Job {
	j := w.release("client")
	g := &j.TaskGroups[0]
	j.ID, g.Volumes, g.Tasks[0].VolumeMounts = "web", nil, nil
	if !lists {
		g.Update.Snapshot = nil
	}
	edit(j, g)
	return j
}

func TestSnapshotWaitsForTheCommandOfAnotherJob(t *testing.T) {
	for lists, want := range map[bool]string{true: "web/before-0.db[0]", false: ""} {
		w := newSnapshotWorld(t, nil)
		w.register(w.client(lists, withCommand))
		w.settle()
		w.deploy("v2")
		w.wantMigration(want)

		// The migration cannot finish while the database is down.
		w.take("")
		w.record("no space")
		w.wantMigration("")
	}
}

func withOneShot(j *state.Job, g *state.TaskGroup) {
	migrate := group("migrate")
	migrate.Update = g.Update
	migrate.RestartPolicy.OnFailure, migrate.Tasks[0].RestartPolicy.OnFailure = true, true
	g.DependsOn = []state.Dependency{{Group: "migrate", Condition: state.DependsCompleted}}
	j.TaskGroups = append(j.TaskGroups, migrate)
}

func TestSnapshotWaitsForAOneShotGroup(t *testing.T) {
	for name, end := range map[string]func(snapshotWorld, *state.Alloc){
		"completed": func(w snapshotWorld, a *state.Alloc) { w.report(a, state.ClientComplete) },
		"lost":      func(w snapshotWorld, a *state.Alloc) { w.status(a.NodeID, state.NodeStatusDown) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newSnapshotWorld(t, nil)
			w.register(w.client(true, withOneShot))
			w.settle()
			w.deploy("v2")
			w.wantMigration("web.migrate[0]")
			end(w, w.latest("web.migrate[0]"))
			w.wantMigration("")
		})
	}
}
