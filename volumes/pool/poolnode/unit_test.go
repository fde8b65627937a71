package poolnode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/backupnode"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// unitKeys are also the IDs of their volumes.
var unitKeys = []string{"data", "index", "wal"}

// giveUnit is like give for all volumes of the unit. The edits apply to the volume "data".
func (n *testNode) giveUnit(a api.PoolAssignment, ok func(state.PoolStatus) bool, edits ...func(*api.PoolAssignment)) {
	n.t.Helper()
	var all []api.PoolAssignment
	for _, key := range unitKeys {
		a.ID, a.Key = key, key
		all = append(all, a)
	}
	for _, edit := range edits {
		edit(&all[0])
	}

	(&syncer{Manager: n.Manager}).accept(n.ctx, "", &api.PoolSyncResponse{Volumes: all})
	for _, id := range unitKeys {
		n.awaitStatus(id, ok)
	}
}

func (n *testNode) awaitStatus(id string, ok func(state.PoolStatus) bool) {
	n.t.Helper()
	check(n.t, n.await(n.ctx, time.Minute, func() error {
		if v := n.volumes[id]; v.actedOn != v.assignment || !ok(v.status) {
			return fmt.Errorf("volume %s has the status %+v", id, v.status)
		}
		return nil
	}))
}

func unitUse(key string) runtime.VolumeUse {
	return runtime.VolumeUse{AllocID: "db", Key: key, Unit: &unitKeys}
}

func (n *testNode) createUnit(data string) {
	a := assigned(state.PoolPrimary, 1, 1)
	a.Created = false
	n.giveUnit(a, ready)
	n.giveUnit(assigned(state.PoolPrimary, 1, 1), ready)
	n.writeUnit(data)
}

func (n *testNode) writeUnit(data string) {
	for _, key := range unitKeys {
		check(n.t, os.WriteFile(n.file(unitUse(key)), []byte(data), 0o600))
		n.awaitStatus(key, func(st state.PoolStatus) bool { return slices.Equal(st.Unit, unitKeys) })
	}
}

func (n *testNode) wantUnit(data string) {
	n.t.Helper()
	for _, key := range unitKeys {
		n.wantFile(unitUse(key), data)
	}
}

func (n *testNode) history(id string) (names []string) {
	v, err := n.pool.Volume(n.ctx, id)
	check(n.t, err)
	for _, s := range v.History() {
		names = append(names, s.Name)
	}
	return names
}

func TestUnitFollowsItsShortestInterval(t *testing.T) {
	a, b := newNode(t), newNode(t)
	a.createUnit("one")
	b.giveUnit(replicaOf(a, 1, 2), hasSnapshot)
	before := b.statuses("")[0].Snapshot

	// The unit outlives its allocation and the agent.
	a.writeUnit("two")
	for _, key := range unitKeys {
		check(t, a.Unmount(a.ctx, unitUse(key)))
	}
	a.restart()
	a.giveUnit(assigned(state.PoolPrimary, 1, 1), func(st state.PoolStatus) bool { return len(st.Unit) == 3 })

	b.giveUnit(replicaOf(a, 1, 2), ready, func(a *api.PoolAssignment) {
		a.Policy.ReplicationInterval = time.Millisecond
	})
	b.awaitStatus("data", func(st state.PoolStatus) bool { return hasSnapshot(st) && st.Snapshot != before })
	b.giveUnit(assigned(state.PoolPrimary, 2, 3), ready)
	b.wantUnit("two")
}

func TestInterruptedTransferChangesNoVolumeOfAUnit(t *testing.T) {
	for _, failing := range unitKeys {
		a, b, c := newNode(t), newNode(t), newNode(t)
		a.createUnit("one")
		c.giveUnit(replicaOf(a, 1, 2), hasSnapshot)
		a.writeUnit("two")
		b.giveUnit(replicaOf(a, 1, 2), hasSnapshot)

		// The new primary knows the unit before any task has mounted it.
		b.giveUnit(assigned(state.PoolPrimary, 2, 3), ready)
		b.unreachable.Store(failing)
		c.giveUnit(replicaOf(b, 2, 2), hasProblem)

		c.giveUnit(assigned(state.PoolPrimary, 3, 4), ready)
		c.wantUnit("one")
	}
}

func TestReplicaThatMissedTransfersOfItsUnitIsNotReady(t *testing.T) {
	a, b := newNode(t), newNode(t)
	a.createUnit("one")
	b.giveUnit(replicaOf(a, 1, 2), hasSnapshot)
	a.writeUnit("two")
	b.giveUnit(replicaOf(a, 1, 3), anyStatus, func(a *api.PoolAssignment) { a.Role = state.PoolRetained })
	b.awaitStatus("wal", hasSnapshot)

	b.giveUnit(assigned(state.PoolReplica, 1, 4), anyStatus)
	if st := b.statuses("")[0]; st.Ready {
		t.Errorf("the outdated replica has the status %+v", st)
	}
	b.giveUnit(replicaOf(a, 1, 4), hasSnapshot)
}

func TestBackupGetsAUnitAtOneInstant(t *testing.T) {
	backup := func(key string) runtime.VolumeUse {
		use := unitUse(key)
		use.AllocID, use.Request.At = "backup", state.VolumeAtLatest
		return use
	}
	a, b := newNode(t), newNode(t)
	a.createUnit("one")
	b.giveUnit(replicaOf(a, 1, 2), hasSnapshot)
	a.wantFile(backup("data"), "one")
	b.wantFile(backup("data"), "one")

	a.writeUnit("two")
	b.giveUnit(replicaOf(a, 1, 3), hasSnapshot)
	a.wantFile(backup("wal"), "one")
	b.wantFile(backup("wal"), "one")
}

func TestRepairLeavesTheReplicasTheirData(t *testing.T) {
	a, b := newNode(t), newNode(t)
	a.createUnit("good")
	b.giveUnit(replicaOf(a, 1, 2), hasSnapshot)

	a.writeUnit("bad")
	damage := func(name string, ok func(state.PoolStatus) bool) {
		staged := filepath.Join(a.cfg.Pool.Dir, name)
		check(t, os.WriteFile(staged, []byte(name), 0o600))
		check(t, os.Rename(staged, filepath.Join(a.cfg.Pool.Dir, "volumes", "wal", "damaged")))
		a.volumes["wal"].wakeUp()
		a.awaitStatus("wal", ok)
	}
	for _, name := range []string{"damaged-1", "damaged-2", "damaged-3"} {
		damage(name, func(st state.PoolStatus) bool { return st.Ready && st.Repaired == name })
	}
	if got := a.restarts.Load(); got != 3 {
		t.Errorf("%d restarts, want 3", got)
	}

	b.giveUnit(replicaOf(a, 1, 3), hasSnapshot)
	for _, id := range unitKeys {
		root, err := b.pool.MountSnapshot(b.ctx, id, "before-damaged-3", "test")
		check(t, err)
		if got, err := os.ReadFile(filepath.Join(root, "file")); string(got) != "good" {
			t.Errorf("the replica of %s has kept %q (%v)", id, got, err)
		}
	}

	damage("damaged-4", func(st state.PoolStatus) bool { return st.Unrepairable && !st.Ready })
	check(t, a.WithPrimary("wal", 1, func(api.PoolAssignment) error {
		return a.pool.Restore(a.ctx, "wal", "damaged-1", "previous")
	}))
	a.awaitStatus("wal", ready)
}

func TestFailedDiskIsReported(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := newIsolatedNode(t)
		n.restart()
		defer n.halt()
		n.create("data")
		n.workers.Go(func() { n.diskLoop(n.ctx) })

		check(t, os.WriteFile(filepath.Join(n.cfg.Pool.Dir, "disk-failed"), nil, 0o600))
		check(t, pause.For(n.ctx, 2*diskInterval))
		if st := n.statuses("")[0]; !st.DiskFailed || st.Ready || st.Generation != 1 || n.mountError() == "" {
			t.Errorf("status %+v", st)
		}
	})
}

func TestSnapshotsCoverTheUnit(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := newIsolatedNode(t)
		n.restart()
		defer n.halt()
		n.createUnit("data")
		data := &backupnode.Manager{Pools: n.Manager, Log: n.log}
		do := func(action, id string) {
			req := &api.VolumeDataRequest{Action: action, PoolID: id, Generation: 1, Snapshot: "s"}
			_, err := data.Snapshots(n.ctx, req)
			check(t, err)
		}
		want := func(want string) {
			t.Helper()
			if got := fmt.Sprint(n.history("data"), n.history("index"), n.history("wal")); got != want {
				t.Fatalf("snapshots %s, want %s", got, want)
			}
		}

		do(api.VolumeCreateSnapshot, "data")
		want("[s] [s] [s]")
		do(api.VolumeCreateSnapshot, "wal")
		do(api.VolumeDeleteSnapshot, "data")
		want("[] [] [s]")
		do(api.VolumeDeleteSnapshot, "wal")

		n.giveUnit(assigned(state.PoolPrimary, 1, 1), ready, func(a *api.PoolAssignment) {
			a.Policy.Snapshots = []state.SnapshotSchedule{{Every: time.Minute, Keep: 2}}
		})
		n.workers.Go(func() { _ = data.Run(n.ctx) })
		check(t, pause.For(n.ctx, 210*time.Second))
		kept := []string{"auto-20000101-000200", "auto-20000101-000300"}
		want(fmt.Sprint(kept, kept, kept))
	})
}

func TestHungDiskIsReportedWithinMaxLoss(t *testing.T) {
	policy := state.VolumePolicy{ReplicationInterval: time.Second}
	if loss := policy.Interval() + diskInterval + diskTimeout + busyWait; loss > policy.LossLimit() {
		t.Errorf("a failover could lose %s, and only %s are allowed", loss, policy.LossLimit())
	}
}
