package poolnode

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

func latestUse() runtime.VolumeUse {
	return runtime.VolumeUse{AllocID: "backup", Key: "db", Request: state.VolumeRequest{At: state.VolumeAtLatest}}
}

func TestReaderOnThePrimaryGetsAndKeepsThePresentState(t *testing.T) {
	n := idlePrimary(t)
	_, err := n.pool.Checkpoint(n.ctx, testID)
	check(t, err)
	n.write("present")
	n.wantFile(latestUse(), "present")

	n.write("later")
	check(t, n.releaseSnapshotMounts(n.ctx))
	n.wantFile(latestUse(), "present")
}

func TestUnconfirmedPrimaryIsNotReadable(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n, u := idlePrimary(t), latestUse()
		n.edit(func(v *volume) { v.assignment.Epoch++ })

		for _, u.Unit = range []*[]string{nil, {"db"}} {
			if _, err := n.Mount(n.ctx, u); err == nil {
				t.Errorf("mounted with the unit %v", u.Unit)
			}
		}
	})
}

func TestReplicaConfirmsOnlyACompleteHistory(t *testing.T) {
	n := idleReplica(t)
	w := n.volumes[testID].worker
	w.replica.complete = ""
	w.assignment.Final = "final"
	current, _ := w.disk.Replicated()

	// The primary fails the request, because it does not have this snapshot.
	history := []pool.Snapshot{{ID: "unknown", Name: "s", Kind: pool.Scheduled}}
	err := w.finishTransfer(n.ctx, pool.Pulled{Snapshot: current, History: history})
	w.describeReplica()
	if err == nil || w.status.Snapshot != "" {
		t.Errorf("got %v, and the status %+v", err, w.status)
	}
}

func TestFinalTransferNeedsSpaceForAllSnapshots(t *testing.T) {
	primary, n := newNode(t), newNode(t)
	n.cfg.Pool.Size = 22 << 20 // 16.5 MiB without the headroom
	n.restart()
	data := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	primary.create(string(data))
	primary.takeSnapshot("large")

	a := assignment{PoolAssignment: replicaOf(primary, 1, 2)}
	a.Final = "final"
	if st := n.stepwise().reconcile(a); st.Problem == "" || st.Snapshot != "" {
		t.Errorf("status %+v", st)
	}
}

func TestComparisonReportsADamagedReplica(t *testing.T) {
	n := idleReplica(t)
	w := n.volumes[testID].worker
	images, err := filepath.Glob(filepath.Join(n.cfg.Pool.Dir, "volumes", testID, "snapshots", "replica-*.img"))
	check(t, err)
	check(t, os.WriteFile(images[0], []byte("damage"), 0o600))

	w.record.Compared = time.Now().AddDate(1, 0, 0) // by a clock that was ahead
	check(t, w.compare(n.ctx))
	if st := n.reconcile(as(state.PoolReplica, 1, 2)); !st.Mismatch {
		t.Errorf("status %+v", st)
	}
}

func TestReplicaThatMissedTheCreationIsPromoted(t *testing.T) {
	a := as(state.PoolPrimary, 2, 3)
	a.Created = false // as after a restore of the cluster
	if st := idleReplica(t).reconcile(a); !st.Ready {
		t.Errorf("status %+v", st)
	}
}

func TestSnapshotThatThePrimaryNeverHadIsKept(t *testing.T) {
	n := idleReplica(t)
	n.editRecord(func(r *record) { r.History = nil })
	if st := n.reconcile(as(state.PoolRemoved, 1, 3)); st.Removed {
		t.Errorf("status %+v", st)
	}
}

func TestNewRoleInterruptsTheTransfer(t *testing.T) {
	replica, primary := as(state.PoolReplica, 1, 1), as(state.PoolPrimary, 2, 2)
	interrupts := 0
	count := func() { interrupts++ }

	(&volume{assignment: &replica, interrupt: count, interruptPartner: count}).assign(&primary)
	if interrupts != 2 {
		t.Errorf("%d workers were interrupted, want its own and the partner's", interrupts)
	}
}

func TestOnlyReplicasOfOneNodeAreTransferredTogether(t *testing.T) {
	for name, edit := range map[string]func(*assignment){
		"":             func(*assignment) {},
		"another node": func(a *assignment) { a.PrimaryID = "other" },
		"promoted":     func(a *assignment) { a.Role = state.PoolPrimary },
	} {
		a, b := as(state.PoolReplica, 1, 1), as(state.PoolReplica, 1, 1)
		edit(&b)
		v, o, want := &volume{assignment: &a}, &volume{assignment: &b}, name == ""
		if v.sharesPrimary(o) != want || o.sharesPrimary(v) != want {
			t.Errorf("%q: want partners = %t", name, want)
		}
	}
}
