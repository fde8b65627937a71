package poolleader_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

func (w *world) image(node, key string) *image {
	return w.nodes[node].images[w.snap().Volume(key).Pool.ID]
}

func TestLostImageFailsOverAfterFencing(t *testing.T) {
	for want, fail := range map[string]func(*world){
		"The disk of its primary node a has failed": func(w *world) { w.nodes["a"].diskFailed = true },
		"e2fsck failed": func(w *world) { w.image("a", "wal").broken = true },
		"has lost its storage pool": func(w *world) {
			w.kill("a")
			w.now += int64(time.Second)
			w.join("a", poolOf(0))
		},
	} {
		w := newWorld(t, "a", "b")
		w.run("db", strings.ReplaceAll(twoVolumes, "30s", "5m"))
		w.wait(5 * time.Minute)
		fail(w)
		w.settle()
		w.contains(w.health(), want, "it fails over in")
		w.want("pg:a+b wal:a+b")
		w.wait(5 * time.Minute)
		w.contains(w.describe(), "pg:b", "wal:b", "db0@b")
	}
}

func TestTaskThatHangsOnAFailedDiskLosesItsLease(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.nodes["a"].diskFailed = true
	w.round()
	w.crash("a")
	w.wait(time.Minute)
	w.contains(w.health(), "once its allocations have stopped")
	for a := range w.snap().LeasedAllocs() {
		if !w.snap().StopsOnFailedDisk(a) {
			t.Error("the lease is still renewed")
		}
	}
	w.fence("a")
	w.settle()
	w.contains(w.describe(), "db0@b")
}

func TestFailoverBeyondMaxLossWaits(t *testing.T) {
	for _, consent := range []func(*world){
		func(w *world) { w.must(state.FailoverVolume{Name: "wal", Time: w.now}) },
		func(w *world) { // a script from before volumes failed over together
			w.must(state.FailoverVolume{Name: "wal", Time: w.now})
			w.must(state.FailoverVolume{Name: "pg", NodeID: "b", Time: w.now})
		},
		func(w *world) { w.run("db", strings.ReplaceAll(twoVolumes, "replicas", `max_loss = "1h";replicas`)) },
	} {
		w := newWorld(t, "a", "b")
		w.run("db", twoVolumes)
		w.kill("b")
		w.wait(10 * time.Minute)
		w.kill("a")
		w.join("b")
		w.wait(2 * time.Hour)
		w.want("pg:a+b wal:a+b")
		w.contains(w.health(), "more than max_loss, which is 1m20s", "(at most 10m1s)")
		consent(w)
		w.settle()
		w.want("pg:b+a(behind) wal:b+a(behind) db0@b")
	}
}

func TestWaitingBatchRunDoesNotPreventFailover(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.kill("a")
	tidy := w.job("tidy", `volume "pg" { source = "pg" }`)
	tidy.Type, tidy.Rollout = "batch", nil
	tidy.TaskGroups[0].Update, tidy.TaskGroups[0].Migrate = state.UpdateStrategy{}, state.MigrateStrategy{}
	w.must(state.RegisterJob{Job: tidy, Time: w.now})
	w.settle()
	w.wait(time.Minute)
	w.want("pg:b+a(behind) db0@b")
}

func TestSnapshotReaderAvoidsStaleReplica(t *testing.T) {
	const reader = `volume "pg" {;source = "pg";at = "latest";}`
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.nodes["b"].cut = true
	w.wait(5 * time.Minute)
	w.run("backup", reader)
	w.want("pg:a+b backup0@a db0@a")
	w.kill("a")
	w.settle()
	w.want("pg:a+b")
	w.contains(w.why("backup"), "is not up to date")
}

func TestFailingReplicaIsReplaced(t *testing.T) {
	for _, disk := range []bool{false, true} {
		w := newWorld(t, "a", "b", "c")
		w.run("db", twoVolumes)
		w.nodes["b"].diskFailed, w.nodes["b"].cut = disk, !disk
		w.wait(time.Second)
		if !disk && strings.Contains(w.describe(), "+c") {
			t.Errorf("one error replaced the replica: %s", w.describe())
		}
		w.wait(2 * time.Minute)
		w.nodes["b"].diskFailed = false
		w.settle()
		w.want("pg:a+c wal:a+c db0@a")
	}
}

func TestReplicaMovesToWhereTheJobFits(t *testing.T) {
	for _, primaryDies := range []bool{false, true} {
		w := newWorld(t, "a", "b")
		w.run("db", twoVolumes)
		w.run("other", fmt.Sprintf(filler, "b"))
		w.contains(w.health(), "volume cannot fail over", "would not fit on node b", "memory")
		want := "pg:a+c wal:a+c db0@a"
		if primaryDies {
			w.kill("a")
			want = "db0@c"
		}
		w.join("c")
		w.wait(time.Minute)
		w.contains(w.describe(), want)
	}
}

func TestRestoreDoesNotStartOnTheOldPrimary(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", twoVolumes)
	backup := w.snap()
	w.kill("a")
	w.wait(time.Minute)
	w.restore(backup)
	w.settle()
	w.want("pg:a+b(behind) wal:a+b(behind)")
	w.contains(w.health(), "node b has newer data than its primary node a")

	w.must(state.FailoverVolume{Name: "pg", Time: w.now})
	w.settle()
	w.want("pg:b+a wal:b+a db0@b")
	if got := w.health(); got != "" {
		t.Errorf("health reports %q", got)
	}
}

func TestReinstalledNodeOffersThePrimaryImage(t *testing.T) {
	w := newWorld(t, "a")
	w.run("db", plain)
	w.kill("a")
	w.join("b")
	id, im := w.snap().Volume("pg").Pool.ID, w.image("a", "pg")
	im.lost = map[string][]int64{"lost-20260101-000000-1": im.writes}
	w.nodes["b"].images[id], w.nodes["b"].statuses[id] = im, state.PoolStatus{Generation: 1}
	w.settle()
	w.contains(w.health(), "Node b has the primary's image")
	w.must(state.FailoverVolume{Name: "pg", Time: w.now})
	w.settle()
	w.contains(w.describe(), "db0@b")
}

func TestSingletonIsTheOnlyWriter(t *testing.T) {
	const two = "count = 2;singleton = true;" + plain
	with := func(line string) string { return strings.Replace(two, "capacity", line+";capacity", 1) }
	for body, want := range map[string][2]string{
		two: {"pg:a db0@a", "only 1 of 2 allocations can start"},
		with(`access_mode = "single-node-multi-writer"`): {"pg:a db0@a db1@a"},
		with("per_alloc = true"):                         {"pg[0]:a pg[1]:a db0@a db1@a"},
		"count = 2;" + plain:                             {"pg:a db0@a db1@a", "up to 2 allocations write"},
		"update { canary = 1 };" + plain:                 {"pg:a db0@a", "old and new allocations write"},
	} {
		w := newWorld(t, "a")
		warnings := strings.Join(sched.Warnings(w.snap(), w.job("db", body)), "\n")
		w.contains(warnings, want[1])
		if want[1] == "" && strings.Contains(warnings, "volume") {
			t.Errorf("%s: got warnings %q", body, warnings)
		}
		w.run("db", body)
		w.want(want[0])
	}
}

func TestUpgradeStopsNoWriter(t *testing.T) {
	const two = "count = 2;singleton = true;" + plain
	w := newWorldAt(t, 4, "a")
	w.run("db", two)
	limited := strings.Replace(two, "capacity", `max_loss = "1h";capacity`, 1)
	w.refused(state.RegisterJob{Job: w.job("db", limited), Time: w.now}, "level")

	w.must(state.RaiseLevel{Term: w.term, Level: 5, Time: w.now})
	w.elect()
	w.run("db", limited)
	w.want("pg:a db0@a db1@a")
	w.contains(w.health(), "volume has several writers")
}

func TestSmallVolumeIsNearlyFull(t *testing.T) {
	w := newWorld(t, "a")
	w.run("db", strings.Replace(plain, "400", "32", 1))
	n := w.nodes["a"]
	for id, s := range n.statuses {
		s.UsedMB, s.NearlyFull = 24, true
		n.statuses[id] = s
	}
	w.report(n)
	w.flush()
	w.contains(w.health(), "volume is nearly full")
}

func TestVolumesOfAStoppedJobStayTogether(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", twoVolumes)
	w.must(state.StopJob{Namespace: "default", JobID: "db", Purge: true, Time: w.now}, w.move("wal", "c"))
	w.settle()
	w.want("pg:c+a wal:c+a")
}

func TestFailedDiskDoesNotHideNewerData(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	backup := w.snap()
	w.kill("a")
	w.wait(time.Minute)
	w.restore(backup)
	w.nodes["b"].diskFailed = true
	w.settle()
	w.want("pg:a+b(behind)")
	w.refused(state.FailoverVolume{Name: "pg", Time: w.now}, "node b cannot read its copy")
}

func TestReplicaBeyondMaxLossWarnsBeforeItLags(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", strings.ReplaceAll(singleton, "replicas", `max_loss = "30s";replicas`))
	for want := range 2 {
		w.now += int64(20 * time.Second)
		w.report(w.nodes["b"])
		if got := w.tracker.LossWarnings(w.snap(), func(string) bool { return true }); len(got) != want {
			t.Errorf("got %v, want %d warnings", got, want)
		}
	}
}
