package poolleader_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// newUpdateWorld runs a singleton with a replicated volume on node a, and returns a function that updates it.
func newUpdateWorld(t *testing.T, strategy string) (w *world, update func(...func(*state.Job))) {
	w = newWorld(t)
	prepares := func(n *state.Node) { n.Attributes[state.AttrPrepares] = "true" }
	register := func(image string, changes ...func(*state.Job)) {
		j := w.job("db", `singleton = true; update { `+strategy+` }
			volume "v" {; source = "pg"; capacity = 100; replicas = 1; failover_after = "0s"; }`)
		j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image}
		for _, change := range changes {
			change(j)
		}
		w.must(state.RegisterJob{Job: j, Time: w.now})
	}

	w.join("a", prepares)
	register("v0")
	w.settle()
	w.join("b", prepares)
	w.settle()
	return w, func(changes ...func(*state.Job)) { register("v1", changes...) }
}

// answerPreparations reports a status for the preparations of db, and for those that follow from that.
func (w *world) answerPreparations(status state.PreparationStatus) {
	w.settle()
	for range 3 {
		for _, p := range w.snap().Preparations(w.snap().Job("default", "db")) {
			if !w.nodes[p.NodeID].dead {
				all := map[string]state.PreparationStatus{p.ID: status}
				w.must(state.ReportPreparations{NodeID: p.NodeID, Status: all, Time: w.now})
			}
		}
		w.settle()
	}
}

func (w *world) wantVersionOn(name string, version uint64) {
	w.t.Helper()
	for _, a := range w.nodes[name].running {
		if a.JobVersion == version {
			return
		}
	}
	w.t.Fatalf("version %d does not run on %s: %s", version, name, w.describe())
}

func TestRelocationStartsNoUnpreparedVersion(t *testing.T) {
	drain := func(w *world) { w.drain("a") }
	for name, c := range map[string]struct {
		strategy, node string
		relocate       func(*world)
		atOnce         bool // before there is a preparation
	}{
		"drain":              {node: "a", relocate: drain},
		"update in a drain":  {node: "a", relocate: drain, atOnce: true},
		"move":               {node: "a", relocate: func(w *world) { w.must(w.move("pg", "b")) }},
		"failover":           {node: "b", relocate: func(w *world) { w.kill("a") }},
		"recreate":           {node: "a", relocate: drain, strategy: "recreate = true"},
		"without deployment": {node: "a", relocate: drain, strategy: "max_parallel = 0"},

		"failover without deployment": {
			node: "b", relocate: func(w *world) { w.kill("a") }, strategy: "max_parallel = 0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			refused := state.PreparationStatus{Error: "no such image"}
			w, update := newUpdateWorld(t, c.strategy)
			update()
			if !c.atOnce {
				w.answerPreparations(refused)
			}

			c.relocate(w)
			w.answerPreparations(refused)
			w.wantVersionOn(c.node, 0)

			w.answerPreparations(state.PreparationStatus{Ready: true})
			w.wantVersionOn("b", 1)
		})
	}
}

func memoryOf(mb int) func(*state.Job) {
	return func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = mb }
}

// failDeployment lets the progress deadline of db pass.
func (w *world) failDeployment() {
	w.t.Helper()
	w.settle()
	w.wait(time.Hour)
	if r := w.snap().Job("default", "db").Rollout; !r.Failed() {
		w.t.Fatalf("the deployment is %s", r.Status)
	}
}

func TestVolumeFollowsTheVersionThatServes(t *testing.T) {
	mistakes := map[string]func(*state.Job){
		"memory":     memoryOf(9000),
		"datacenter": func(j *state.Job) { j.Datacenters = []string{"dc2"} },
	}
	relocations := map[string]func(*world){
		"drain":                    func(w *world) { w.failDeployment(); w.drain("a") },
		"failover":                 func(w *world) { w.failDeployment(); w.kill("a") },
		"failover in a deployment": func(w *world) { w.settle(); w.kill("a") },
	}
	for mistake, change := range mistakes {
		for relocation, relocate := range relocations {
			t.Run(mistake+"/"+relocation, func(t *testing.T) {
				w, update := newUpdateWorld(t, "")
				update(change)
				relocate(w)
				w.answerPreparations(state.PreparationStatus{Ready: true})
				w.wantVersionOn("b", 0)
			})
		}
	}
}

func TestVolumeKeepsItsUserAfterAFailedVersionDropsIt(t *testing.T) {
	for name, body := range map[string]string{
		"renamed": `singleton = true; volume "v" {; source = "typo"; }`,
		"removed": `singleton = true; constraint {; attribute = "${node.unique.name}"; value = "typo"; }`,
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := newUpdateWorld(t, "")
			w.run("db", body)
			w.failDeployment()

			w.drain("a")
			w.answerPreparations(state.PreparationStatus{Error: "no such variable"})
			w.wantVersionOn("a", 0)

			w.kill("a")
			w.settle()
			w.wantVersionOn("b", 0)
		})
	}
}

func TestVolumeDoesNotMoveToWhereOnlyAFailedVersionFits(t *testing.T) {
	w, update := newUpdateWorld(t, "")
	w.run("other", fmt.Sprintf(filler, "b"))
	update(memoryOf(64))
	w.failDeployment()

	w.drain("a")
	w.answerPreparations(state.PreparationStatus{Ready: true})
	w.wantVersionOn("a", 0)
	w.contains(w.health(), "volume cannot leave a draining node", "memory: needs 1000 MiB")
}

func TestMovePreparesTheOlderVersionWhileAnUpdateWaits(t *testing.T) {
	w, update := newUpdateWorld(t, `snapshot = ["pg"]`) // nothing takes it
	update()
	w.drain("a")
	w.answerPreparations(state.PreparationStatus{Error: "no such variable"})
	w.wantVersionOn("a", 0)
	w.contains(w.health(), "volume cannot move yet", "Node b cannot prepare db.g[0]: no such variable")

	w.answerPreparations(state.PreparationStatus{Ready: true})
	w.wantVersionOn("b", 0)
}

func TestMoveContinuesOnceAnUnpreparedUpdateHasFailed(t *testing.T) {
	w, update := newUpdateWorld(t, "")
	update()
	w.drain("a")
	w.answerPreparations(state.PreparationStatus{Error: "no such image"})
	w.failDeployment()
	w.wantVersionOn("a", 0)

	w.answerPreparations(state.PreparationStatus{Ready: true})
	w.wantVersionOn("b", 0)
}

func TestMoveOfASingletonWhoseUpdateFitsOnlyOnTheTarget(t *testing.T) {
	w, update := newUpdateWorld(t, "")
	w.run("other", strings.Replace(fmt.Sprintf(filler, "a"), "count = 4", "count = 3", 1))
	update(memoryOf(2000))
	w.settle()

	w.must(w.move("pg", "b"))
	w.answerPreparations(state.PreparationStatus{Ready: true})
	w.wantVersionOn("b", 1)
}

// takeSnapshots records the snapshots that are due for updates, unless a job lists volumes in update.snapshot.
func (w *world) takeSnapshots() {
	for j := range w.snap().Jobs() {
		due := w.snap().DueSnapshots(j)
		if len(due) == 0 || len(j.SnapshotUses()) > 0 {
			continue
		}

		u, v := due[0], w.snap().Volume(due[0].Volume)
		if w.snap().PrimaryFault(v) != "" {
			continue
		}

		u.ID, u.Time, u.Generation = fmt.Sprint(w.index), w.now, v.Pool.Generation
		u.AfterStop = len(w.snap().PrimaryWriters(v)) == 0
		w.must(state.RecordSnapshots{Term: w.snap().LeadTerm(), Namespace: j.Namespace, JobID: j.ID,
			JobVersion: j.Version, Volume: u.Volume, Taken: []state.UpdateSnapshot{u}, Time: w.now})
	}
}
