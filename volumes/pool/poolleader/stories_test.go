package poolleader_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// Groups for world.run, in which a semicolon ends a line.
const (
	plain      = `volume "pg" {;source = "pg";capacity = 400;}`
	replicated = `volume "pg" {;source = "pg";capacity = 400;replicas = 1;failover_after = "30s";}`
	singleton  = `singleton = true;` + replicated
	twoVolumes = singleton + `;volume "wal" {;source = "wal";capacity = 100;replicas = 1;failover_after = "30s";}`
	cluster    = `count = 3;constraint { distinct_hosts = true };volume "d" {;source = "d";per_alloc = true;capacity = 400;}`
	filler     = `count = 4;constraint {;attribute = "${node.unique.name}";value = "%s";}`
)

func poolOf(mb int64) func(*state.Node) { return func(n *state.Node) { n.Resources.PoolMB = mb } }

func TestCreationWhereTheWholeGroupFits(t *testing.T) {
	w := newWorld(t)
	w.join("a", poolOf(0), func(n *state.Node) { n.Attributes[state.AttrNoStoragePool] = "mkfs.xfs is not installed" })
	w.run("db", plain+`;volume "wal" {;source = "wal";capacity = 100;}`)
	w.contains(w.why("db"), "the node has no storage pool: mkfs.xfs is not installed")
	w.join("b", poolOf(450))
	w.settle()
	w.want("")
	w.join("c")
	w.settle()
	w.want("pg:c wal:c db0@c")

	w.must(state.StopJob{Namespace: "default", JobID: "db", Purge: true, Time: w.now})
	w.settle()
	w.want("pg:c wal:c")
}

func TestCapacityIsScheduled(t *testing.T) {
	w := newWorld(t, "a")
	w.run("db", `count = 3;volume "d" {;source = "d";per_alloc = true;capacity = 400;}`)
	w.want("d[0]:a d[1]:a db0@a db1@a")
	w.contains(w.why("db"), "storage pool: requires 400 MiB, 200 of 1000 free")

	w = newWorld(t, "a", "b", "c")
	w.run("db", cluster)
	w.want("d[0]:a d[1]:b d[2]:c db0@a db1@b db2@c")

	w = newWorld(t, "a", "b")
	w.run("db", "count = 2;"+plain)
	w.want("pg:a db0@a db1@a")
}

func TestJobGrowsItsVolumeWithoutRestart(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", plain)
	w.must(state.UpdateVolume{Name: "pg", Policy: &state.VolumePolicy{Replicas: 1}, Time: w.now})
	w.run("db", strings.Replace(plain, "400", "900", 1))
	w.want("pg:a+b db0@a")
	w.run("db", plain)
	if v := w.snap().Volume("pg"); v.Pool.CapacityMB != 900 || w.snap().AllocCount() != 1 {
		t.Errorf("got %d MiB and %d allocations, want 900 and 1", v.Pool.CapacityMB, w.snap().AllocCount())
	}
	w.refused(state.RegisterJob{Job: w.job("db", strings.Replace(plain, "400", "1001", 1)), Time: w.now},
		"cannot grow it by 101 MiB: the storage pool of node a is too small")
	w.refused(state.UpdateVolume{Name: "pg", CapacityMB: 100, Time: w.now}, "cannot shrink")

	w.run("db", replicated)
	w.run("db", plain) // the job no longer states replicas
	w.want("pg:a db0@a")
}

func TestQuotaCountsReplicas(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	limit := state.QuotaLimit{}
	limit.RegionLimit.Storage.HostVolumesMB = 700
	w.must(state.PutQuota{Quota: &state.Quota{Name: "small", Limits: []state.QuotaLimit{limit}}, Time: w.now},
		state.PutNamespace{Namespace: &state.Namespace{Name: "default", Quota: "small"}, Time: w.now})
	w.run("db", replicated)
	w.want("")
	w.contains(w.why("db"), `quota "small" is exhausted`)
	w.run("db", plain)
	w.want("pg:a db0@a")
	w.refused(state.UpdateVolume{Name: "pg", Policy: &state.VolumePolicy{Replicas: 1}, Time: w.now}, "is exhausted")
}

func TestReplicasSpreadAndAreRepaired(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.join("c", func(n *state.Node) { n.Datacenter = "dc2" })
	w.join("d", func(n *state.Node) { n.Datacenter, n.NodePool = "dc3", "other" })
	w.run("db", singleton)
	w.want("pg:a+c db0@a")
	if got := w.health(); got != "" {
		t.Errorf("health reports %q", got)
	}

	w.kill("c")
	w.settle()
	w.want("pg:a+c db0@a")
	w.contains(w.health(), "0 of 1 replicas are up to date: Node c is down.")
	w.wait(time.Minute)
	w.want("pg:a+b+c(removed) db0@a")
	w.join("c")
	w.settle()
	w.want("pg:a+b db0@a")
}

func TestDrainMovesVolumesTogether(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", twoVolumes)
	w.want("pg:a+b wal:a+b db0@a")
	if step := (sched.Options{}).PlanDrain(w.snap(), "a", state.Drain{},
		w.now).Allocs[0]; step.Does != state.DrainMoves {
		t.Errorf("the drain's plan is %+v", step)
	}
	w.drain("a")
	w.until(func() bool {
		if b := w.snap().Job("default", "db").Blocked; b != nil {
			t.Fatalf("the job is blocked: %s", b.Reason)
		}
		return w.snap().Node("a").Drain == nil
	})
	w.settle()
	w.want("pg:b+c wal:b+c db0@b")
}

func TestMoveWaitsUntilItsTargetIsPrepared(t *testing.T) {
	for name, start := range map[string]func(*world){
		"drain": func(w *world) { w.drain("a") },
		"move":  func(w *world) { w.must(w.move(slices.Collect(w.snap().Volumes())[0].Key(), "b")) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "a")
			w.run("db", plain)
			w.join("b", func(n *state.Node) { n.Attributes[state.AttrPrepares] = "true" })
			w.settle()
			respond := func(status state.PreparationStatus) {
				rows := slices.Collect(w.snap().PreparationsOn("b"))
				if len(rows) != 1 {
					t.Fatalf("node b has %d preparations, want 1: %s", len(rows), w.describe())
				}
				w.must(state.ReportPreparations{
					NodeID: "b", Status: map[string]state.PreparationStatus{rows[0].ID: status}, Time: w.now,
				})
				w.settle()
			}

			start(w)
			w.settle()
			respond(state.PreparationStatus{Error: "no such variable", Failed: true})
			w.contains(w.describe(), "db0@a")
			w.contains(fmt.Sprint(sched.Explain(w.snap(), "default", "db", w.now).Groups[0].Waits), "no such variable")

			respond(state.PreparationStatus{Ready: true})
			w.contains(w.describe(), "db0@b")
		})
	}
}

func TestDrainKeepsAReplicaThatHasNowhereToGo(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.drain("a")
	w.settle()
	w.want("pg:b+a db0@b")
	if w.snap().Node("a").Drain != nil {
		t.Error("the drain has not ended")
	}
}

func TestDrainWithoutTargetSaysWhy(t *testing.T) {
	w := newWorld(t, "a")
	w.run("db", plain)
	w.join("b", poolOf(300))
	w.drain("a")
	w.settle()
	w.want("pg:a db0@a")
	const reason = "storage pool: requires 400 MiB, 300 of 300 free"
	w.contains(w.health(), "volume cannot leave a draining node", "the closest is b: "+reason)
	w.contains(w.why("db"), reason)
	w.contains((sched.Options{}).PlanDrain(w.snap(), "a", state.Drain{}, w.now).Allocs[0].Why, reason)
	w.join("c")
	w.settle()
	w.want("pg:c db0@c")
}

func TestMovesRespectTheDisruptionBudget(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", cluster)
	w.join("d")
	w.join("e")
	w.drain("a")
	w.drain("b")
	w.until(func() bool {
		if n := strings.Count(w.describe(), "@"); n < 2 {
			t.Fatalf("only %d allocations are running: %s", n, w.describe())
		}
		return w.snap().Node("a").Drain == nil && w.snap().Node("b").Drain == nil
	})
	w.settle()
	w.want("d[0]:d d[1]:e d[2]:c db0@d db1@e db2@c")
}

func TestMoveEndsWithoutLoss(t *testing.T) {
	for _, phase := range []string{state.MoveSyncing, state.MoveStopping, state.MoveSealing} {
		for name, end := range map[string]func(*world){
			"canceled":    func(w *world) { w.must(w.move("pg", "a")) },
			"target dies": func(w *world) { w.kill("b"); w.settle(); w.join("b") },
		} {
			t.Run(phase+"/"+name, func(t *testing.T) {
				w := newWorld(t, "a", "b")
				w.run("db", plain)
				w.must(w.move("pg", "b"))
				w.until(func() bool { return w.snap().Volume("pg").Pool.Move.Phase == phase })
				end(w)
				w.settle()
				w.want("pg:a db0@a")
			})
		}
	}
}

func TestMoveToANodeWhereTheJobDoesNotFit(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", plain)
	w.run("other", fmt.Sprintf(filler, "b"))
	w.must(w.move("pg", "b"))
	w.settle()
	w.contains(w.snap().Volume("pg").Pool.LastMove.Problem, "node b cannot take the volume and its allocations: memory")
	w.contains(w.describe(), "pg:a db0@a")
}

func TestFailoverAndReturn(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", singleton)
	w.refused(state.FailoverVolume{Name: "pg", Time: w.now}, "is available")
	w.now += int64(5 * time.Second)
	w.runTasks(w.nodes["a"]) // a write that is not replicated
	w.crash("a")
	w.markDown("a")
	w.wait(10 * time.Second)
	w.contains(w.health(), "primary node a is down", "it fails over in 20s", "Replication is asynchronous")
	w.wait(time.Minute)
	w.want("pg:a+b")
	w.contains(w.health(), "once the lease of its allocation has expired")
	w.fence("a")
	w.settle()
	w.want("pg:b+a(behind)+c db0@b")

	w.join("a")
	w.settle()
	w.want("pg:b+a db0@b")
	v := w.snap().Volume("pg")
	f := v.Pool.LastFailover
	w.contains(w.health(), "failed over from node a to node b", "Node a has kept them in snapshot "+f.Snapshot)
	if lost := w.nodes["a"].images[v.Pool.ID].lost[f.Snapshot]; lost[len(lost)-1] <= f.LostFrom {
		t.Errorf("the snapshot lacks the write that was not replicated")
	}

	w.drain("a") // the snapshot outlives the replica
	w.settle()
	w.want("pg:b+a(retained)+c db0@b")
	clear(w.nodes["a"].images[v.Pool.ID].lost)
	w.settle()
	w.want("pg:b+c db0@b")
}

func TestOnlyAnOperatorFailsOverWithoutSingleton(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.contains(strings.Join(sched.Warnings(w.snap(), w.job("db", replicated)), "\n"),
		"does not fail over automatically without singleton = true", "replication is asynchronous")
	w.run("db", replicated)
	w.kill("a")
	w.wait(time.Hour)
	w.want("pg:a+b")
	w.contains(w.health(), "the group of db.g[0] is not a singleton")
	w.contains(w.why("db"), "b: ", "its primary node a is down")
	w.must(state.FailoverVolume{Name: "pg", Time: w.now})
	w.check()
	w.settle()
	w.want("pg:b+a(behind) db0@b")
}

func TestFailoverNamesTheNearestMiss(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.run("other", fmt.Sprintf(filler, "b"))
	w.kill("a")
	w.wait(time.Minute)
	w.contains(w.why("db"), "b: memory")
	w.contains(w.health(), "It cannot fail over: no node fits; the closest is b: memory")
	w.must(state.StopJob{Namespace: "default", JobID: "other", Time: w.now})
	w.settle()
	w.want("pg:b+a(behind) db0@b")
}

func TestWipedPrimaryNeverStartsEmpty(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.crash("a")
	clear(w.nodes["a"].images)
	w.join("a")
	w.settle()
	w.want("pg:a+b")
	w.contains(w.health(), "Its image is missing on the primary node a")
	w.wait(time.Minute)
	w.want("pg:b+a db0@b")
}

func TestSuggestedFailoverNamesTheNamespace(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", replicated)
	v := *w.snap().Volume("pg")
	v.Name, v.Namespace = "pg[0]", "shop"
	w.contains(w.snap().PrimaryRemedy(&v), "drover volume failover --namespace shop 'pg[0]'")
}

func TestRemovedNodesKeepTheLastImageOnRecord(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", replicated)
	for _, name := range []string{"a", "b"} {
		w.kill(name)
		if last := w.snap().LastImageOn(w.snap().Volume("pg"), "b"); !last {
			t.Errorf("the replica is not reported as the last image")
		}
		w.must(state.RemoveNode{NodeID: name, Time: w.now})
	}
	w.join("c")
	w.wait(100 * time.Hour)
	w.must(sched.GarbageNow(w.snap(), w.now)...)
	w.want("pg:a+b")
	if w.snap().Node("b") == nil {
		t.Error("the node with the last replica was garbage collected")
	}
	w.refused(state.DeleteVolume{Name: "pg", Time: w.now}, "use --force")
	w.must(state.StopJob{Namespace: "default", JobID: "db", Time: w.now},
		state.DeleteVolume{Name: "pg", Force: true, Time: w.now})
	w.want("")
}

func TestSnapshotReaderRunsOnAReplica(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", singleton)
	w.run("backup", `volume "pg" {;source = "pg";at = "latest";}`)
	w.want("pg:a+b backup0@b db0@a")
	w.must(state.StopJob{Namespace: "default", JobID: "db", Time: w.now})
	w.settle()
	w.refused(state.DeleteVolume{Name: "pg", Time: w.now}, "allocation backup.g[0]")
	w.must(state.StopJob{Namespace: "default", JobID: "backup", Time: w.now})
	w.settle()
	w.must(state.DeleteVolume{Name: "pg", Time: w.now})
	w.settle()
	w.want("")
	if n := len(w.nodes["a"].images) + len(w.nodes["b"].images); n != 0 {
		t.Errorf("%d images are left", n)
	}
}

func TestLossStaysCurrentWithFewEntries(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	before := w.index
	for range 360 {
		w.wait(10 * time.Second)
	}
	if n := w.index - before; n > 6 {
		t.Errorf("an hour took %d log entries", n)
	}
	loss := func() time.Duration { return w.snap().PoolLoss(w.tracker.Live(w.snap().Volume("pg")), w.now).AtMost }
	if got := loss(); got > time.Second {
		t.Errorf("the loss is %s right after a transfer", got)
	}
	w.crash("a") // for the replica, this is like a cut link
	w.wait(5 * time.Minute)
	if got := loss(); got < 5*time.Minute {
		t.Errorf("the loss is %s after five minutes without a transfer", got)
	}
	w.contains(w.health(), "The replica on node b is more than 1m20s behind.")
}

// TestDelayedReportDoesNotUnderstateTheLoss also covers a node whose clock is fast, and one that knows no date yet.
func TestDelayedReportDoesNotUnderstateTheLoss(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.wait(10 * time.Second)
	v := w.snap().Volume("pg")
	replica := v.Pool.Replicas()[0]
	for sent, want := range map[int64]time.Duration{
		w.now - int64(3*time.Second): 5 * time.Second, w.now + int64(time.Second): 2 * time.Second, 0: 2 * time.Second,
	} {
		w.seq++
		w.tracker.Record(w.snap(), &api.PoolSyncRequest{NodeID: replica.NodeID, Boot: 1, Seq: w.seq, Sent: sent,
			Volumes: []api.PoolVolumeStatus{{ID: v.Pool.ID, Key: "pg", PoolStatus: replica.Status,
				Age: 2 * time.Second}}}, w.now)
		if got := w.snap().PoolLoss(w.tracker.Live(v), w.now).AtMost; got != want {
			t.Errorf("sent at %d and received at %d: the loss is at most %s, want %s", sent, w.now, got, want)
		}
	}
}

func TestTransfersAreAuthorizedPerVolume(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", singleton)
	id := w.snap().Volume("pg").Pool.ID
	for request, want := range map[[3]string]bool{
		{"b", "a", id}: true, {"c", "a", id}: false, {"a", "b", id}: false, {"b", "a", "other"}: false,
	} {
		if got := w.snap().ReceivesPoolVolume(request[0], request[1], request[2]); got != want {
			t.Errorf("%s reading %s from %s: got %t", request[0], request[2], request[1], got)
		}
	}
}

func TestInvalidVolumeBlocks(t *testing.T) {
	for body, want := range map[string]string{
		`capacity = 1`:                                        "must be between 16 and",
		`replicas = 9`:                                        "8",
		`replication_interval = "1ms"`:                        "must be between 1s and",
		`at = "noon"`:                                         "latest",
		`at = "latest";capacity = "1GiB"`:                     "read-only snapshot",
		`snapshot {;keep = 2;}`:                               "set exactly one of every",
		`snapshot {;cron = "often";}`:                         "cron",
		`snapshot { every = "1h" };snapshot { every = "1h" }`: "repeats an earlier schedule",
	} {
		w := newWorld(t)
		if j, diags := w.parse("db", `volume "v" {;source = "v";`+body+`;}`); j != nil {
			t.Errorf("%s is accepted", body)
		} else {
			w.contains(fmt.Sprint(diags), want)
		}
	}
	w := newWorld(t)
	r := w.job("db", `volume "v" {;source = "v";capacity = "2GiB";failover_after = "0s";snapshot { every = "1h" };}`).
		TaskGroups[0].Volumes["v"]
	if p := r.Policy(); r.CapacityMB != 2048 || p.Wait() != 0 || p.Snapshots[0] != (state.SnapshotSchedule{
		Every: time.Hour, Keep: 7}) {
		t.Errorf("got %+v with policy %+v", r, p)
	}
}
