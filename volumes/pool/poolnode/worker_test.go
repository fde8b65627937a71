package poolnode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// stepwise stops a node's goroutines, so that its volume changes only in reconcile.
func (n *testNode) stepwise() *testNode {
	n.halt()
	n.ctx, n.halt = n.t.Context(), func() {}
	return n
}

// reconcile makes one attempt to carry out an assignment on a stepwise node.
func (n *testNode) reconcile(a assignment) state.PoolStatus {
	n.mu.Lock()
	v := n.volumeLocked(n.ctx, testID)
	v.assign(&a)
	n.mu.Unlock()

	_, err := v.worker.reconcile(n.ctx, &a)
	v.worker.publish(err)
	return v.status
}

func as(role string, generation, epoch uint64) assignment {
	return assignment{PoolAssignment: assigned(role, generation, epoch)}
}

// idlePrimary returns a stepwise primary of generation 1 whose volume is not mounted.
func idlePrimary(t *testing.T) *testNode {
	n := newIsolatedNode(t)
	n.restart()
	n.create("data")
	check(t, n.Unmount(n.ctx, writer()))
	return n.stepwise()
}

// idleReplica returns a stepwise replica of generation 1, which has the manual snapshot "kept".
func idleReplica(t *testing.T) *testNode {
	primary, n := newNode(t), newNode(t).stepwise()
	primary.create("data")
	primary.takeSnapshot("kept")
	if st := n.reconcile(assignment{PoolAssignment: replicaOf(primary, 1, 2)}); !st.Ready {
		t.Fatalf("the replica has the status %+v", st)
	}
	return n
}

func (n *testNode) editRecord(edit func(*record)) {
	w := n.volumes[testID].worker
	edit(&w.record)
	check(n.t, w.save(n.ctx))
}

func TestPrimaryRefusesOutdatedAssignments(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*assignment)
		want bool
	}{
		"same":                       {func(*assignment) {}, true},
		"older epoch":                {func(a *assignment) { a.Epoch-- }, false},
		"older generation":           {func(a *assignment) { a.Generation-- }, false},
		"older epoch, restored":      {func(a *assignment) { a.Epoch, a.restore = 1, 1 }, true},
		"older epoch, other cluster": {func(a *assignment) { a.Epoch, a.cluster = 1, "other" }, true},
		"successor":                  {func(a *assignment) { a.PossibleSuccessor = "n2" }, true},
		"successor, restored":        {func(a *assignment) { a.PossibleSuccessor, a.restore = "n2", 1 }, false},
		"successor, restored, promoted": {
			func(a *assignment) { a.PossibleSuccessor, a.restore, a.Generation = "n2", 1, 2 }, true},
	} {
		n, a := idlePrimary(t), as(state.PoolPrimary, 1, 5)
		a.cluster = "own"
		n.reconcile(a)

		c.edit(&a)
		if st := n.reconcile(a); st.Ready != c.want {
			t.Errorf("%s: status %+v, want ready = %t", name, st, c.want)
		}
	}
}

func TestRecordWithoutClusterKeepsItsEpochUnlessAdopted(t *testing.T) {
	for _, adopted := range []bool{false, true} {
		a := as(state.PoolPrimary, 1, 1)
		a.cluster, a.Adopted = "own", adopted
		if got := (&record{Epoch: 2}).supersedes(&a); got == adopted {
			t.Errorf("adopted = %t: superseded = %t", adopted, got)
		}
	}
}

func TestUnreadableRecordPreventsDeletion(t *testing.T) {
	n, a := idlePrimary(t), as(state.PoolRemoved, 1, 2)
	check(t, n.pool.SetRecord(n.ctx, testID, []byte("{")))

	a.Deleted = true
	if st := n.reconcile(a); st.Removed || st.Generation != 1 {
		t.Errorf("status %+v", st)
	}
}

func TestFormerPrimaryDeletesOnlyAnUnusedImage(t *testing.T) {
	for name, c := range map[string]struct {
		record         record
		snapshot, want bool
	}{
		"unused":       {record{Generation: 1}, false, true},
		"created":      {record{Generation: 1, Created: true}, false, false},
		"no record":    {record{}, false, false},
		"has snapshot": {record{Generation: 1}, true, false},
	} {
		n := idlePrimary(t)
		n.editRecord(func(r *record) { *r = c.record })
		if c.snapshot {
			n.takeSnapshot("kept")
		}

		if st := n.reconcile(as(state.PoolRemoved, 2, 2)); st.Removed != c.want {
			t.Errorf("%s: status %+v, want removed = %t", name, st, c.want)
		}
	}
}

func TestPrimaryRemembersThatItsImageWasUsed(t *testing.T) {
	n, restored := idlePrimary(t), as(state.PoolPrimary, 1, 1)
	restored.restore, restored.Created = 1, false
	n.reconcile(restored)

	if st := n.reconcile(as(state.PoolRemoved, 2, 2)); st.Removed || len(st.Keeps) != 1 {
		t.Errorf("status %+v", st)
	}
}

func TestSealedImageIsDeletedOnlyAfterAHandover(t *testing.T) {
	for name, c := range map[string]struct {
		keepAs         string
		canceled, want bool
	}{
		"handover":      {want: true},
		"failover":      {keepAs: "lost-1"},
		"canceled move": {canceled: true},
	} {
		n, seal := idlePrimary(t), as(state.PoolPrimary, 1, 2)
		seal.Seal = true
		n.reconcile(seal)
		if c.canceled {
			n.volumes[testID].inherited = false // keeps the final snapshot, as after a restart
			n.reconcile(as(state.PoolPrimary, 1, 3))
		}

		removed := as(state.PoolRemoved, 2, 4)
		removed.KeepAs = c.keepAs
		if st := n.reconcile(removed); st.Removed != c.want {
			t.Errorf("%s: status %+v, want removed = %t", name, st, c.want)
		}
	}
}

func TestFormerPrimaryIsPromotedWithItsLastWrites(t *testing.T) {
	n := idlePrimary(t)
	_, err := n.pool.Checkpoint(n.ctx, testID)
	check(t, err)
	n.write("last")
	check(t, n.Unmount(n.ctx, writer()))

	if st := n.reconcile(as(state.PoolReplica, 2, 2)); st.Ready {
		t.Errorf("its own checkpoint counts as a replica: %+v", st)
	}
	n.reconcile(as(state.PoolPrimary, 3, 3))
	n.wantFile(writer(), "last")
}

func TestReplicaIsPromotedOnlyFromAnEarlierGeneration(t *testing.T) {
	for generation, want := range []bool{false, true, false} {
		n := idleReplica(t)
		n.editRecord(func(r *record) { r.Generation = uint64(generation) })

		if st := n.reconcile(as(state.PoolReplica, 2, 3)); st.Ready != (generation > 0) {
			t.Errorf("a replica of generation %d has the status %+v", generation, st)
		}
		if st := n.reconcile(as(state.PoolPrimary, 2, 4)); st.Ready != want || (st.Generation > 0) != want {
			t.Errorf("data of generation %d: status %+v, want ready = %t", generation, st, want)
		}
	}
}

func TestReplicaKeepsWhatThePrimaryMayLack(t *testing.T) {
	for name, c := range map[string]struct {
		generation uint64
		cluster    string
		want       []string
	}{
		"same primary":    {1, "", nil},
		"another primary": {2, "", []string{"kept"}},
		"another cluster": {2, "other", []string{"lost-before-adoption-1", "kept"}},
	} {
		a := as(state.PoolRemoved, c.generation, 3)
		a.cluster, a.Adopted = c.cluster, true
		if st := idleReplica(t).reconcile(a); !slices.Equal(st.Keeps, c.want) || st.Removed != (c.want == nil) {
			t.Errorf("%s: status %+v, want it to keep %v", name, st, c.want)
		}
	}
}

func TestUnassignedReplicaIsKept(t *testing.T) {
	n := idleReplica(t)
	_, err := n.volumes[testID].worker.reconcile(n.ctx, nil)
	if got := n.snapshots(); err != nil || len(got) != 1 {
		t.Errorf("got %v, and the snapshots %v", err, got)
	}
}

func TestFinalSnapshotIsNotPruned(t *testing.T) {
	n, seal := idlePrimary(t), as(state.PoolPrimary, 1, 2)
	seal.Seal = true
	n.reconcile(seal)

	check(t, n.volumes[testID].pruneBases(n.ctx))
	if v, err := n.pool.Volume(n.ctx, testID); len(v.Snapshots) != 1 {
		t.Errorf("the snapshots are %v (%v)", v.Snapshots, err)
	}
}

func TestStaleResponsesAreIgnored(t *testing.T) {
	for _, c := range []struct {
		restore, index uint64
		want           bool
	}{{1, 5, true}, {1, 4, false}, {0, 9, false}, {2, 1, true}} {
		s := &syncer{Manager: &Manager{changed: make(chan struct{})}}
		s.accept(t.Context(), "", &api.PoolSyncResponse{RestoreGeneration: 1, Index: 5})

		next := &api.PoolSyncResponse{RestoreGeneration: c.restore, Index: c.index}
		if got := s.accept(t.Context(), "", next); got != c.want {
			t.Errorf("%+v: accepted = %t", c, got)
		}
	}
}

func TestRepairsAreLimited(t *testing.T) {
	n := idlePrimary(t)
	marker := filepath.Join(n.cfg.Pool.Dir, "volumes", testID, "damaged")
	for i := range maxRepairs + 1 {
		check(t, os.WriteFile(marker, fmt.Append(nil, "damaged-", i), 0o600))
		if st := n.reconcile(as(state.PoolPrimary, 1, 1)); st.Ready != (i < maxRepairs) || st.Unrepairable == st.Ready {
			t.Errorf("after %d repairs: %+v", i, st)
		}
	}
}
