package poolnode

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// edit changes the published state of the volume, as if its worker had not seen the new assignment yet.
func (n *testNode) edit(change func(*volume)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	v := n.volumes[testID]
	next := *v.assignment
	v.assignment = &next
	change(v)
}

// changes returns the ways to change the volume of generation 1.
func (n *testNode) changes() map[string]func() error {
	return map[string]func() error{
		"Mount": func() error {
			_, err := n.Mount(n.ctx, writer())
			return err
		},
		"WithPrimary": func() error { return n.WithPrimary(testID, 1, func(api.PoolAssignment) error { return nil }) },
		"WithUnit":    func() error { return n.WithUnit(testID, 1, func([]string) error { return nil }) },
	}
}

func TestOnlyAConfirmedPrimaryIsWritable(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for name, change := range map[string]func(*volume){
			"":               func(*volume) {},
			"unassigned":     func(v *volume) { v.assignment = nil },
			"replica":        func(v *volume) { v.assignment.Role = state.PoolReplica },
			"sealed":         func(v *volume) { v.assignment.Seal = true },
			"new epoch":      func(v *volume) { v.assignment.Epoch++ },
			"new generation": func(v *volume) { v.assignment.Generation++ },
			"restored":       func(v *volume) { v.assignment.restore++ },
			"not ready":      func(v *volume) { v.status.Ready = false },
			"failed disk":    func(v *volume) { v.m.diskErr = syscall.EIO },
		} {
			n, want := idlePrimary(t), name == ""
			n.edit(change)

			for method, call := range n.changes() {
				if err := call(); (err == nil) != want {
					t.Errorf("%q: %s returns %v", name, method, err)
				}
			}
			if all, _ := n.Primaries(); (len(all) == 1) != want {
				t.Errorf("%q: the primaries are %v", name, all)
			}
		}
	})
}

func TestRequestsForAnotherGenerationFail(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := idlePrimary(t)
		n.reconcile(as(state.PoolPrimary, 2, 2))
		for _, method := range []string{"WithPrimary", "WithUnit"} {
			if n.changes()[method]() == nil {
				t.Errorf("%s has succeeded", method)
			}
		}
	})
}

func TestNewAssignmentStopsCallsThatWaitForTheLock(t *testing.T) {
	for _, change := range []func(*volume){
		func(v *volume) { v.assignment.Seal = true },
		func(v *volume) { v.assignment.Role = state.PoolReplica },
	} {
		simtime.Test(t, func(t *testing.T) {
			n := idlePrimary(t)
			var calls sync.WaitGroup
			defer calls.Wait()

			check(t, n.volumes[testID].locked(n.ctx, func() error {
				for method, call := range n.changes() {
					calls.Go(func() {
						if call() == nil {
							t.Errorf("%s has succeeded", method)
						}
					})
				}
				synctest.Wait()
				n.edit(change)
				return nil
			}))
		})
	}
}

func TestUnrepairableVolumeIsRestoredOnlyOnItsPrimary(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for name, change := range map[string]func(*volume){
			"":               func(*volume) {},
			"sealed":         func(v *volume) { v.assignment.Seal = true },
			"new epoch":      func(v *volume) { v.assignment.Epoch++ },
			"new generation": func(v *volume) { v.assignment.Generation, v.actedOn = 2, v.assignment },
		} {
			n := idlePrimary(t)
			n.edit(func(v *volume) { v.status = state.PoolStatus{Unrepairable: true} })
			n.edit(change)
			if err := n.changes()["WithPrimary"](); (err == nil) != (name == "") {
				t.Errorf("%q: got %v", name, err)
			}
		}
	})
}

func TestRestartingTaskReusesOnlyAValidMount(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for name, change := range map[string]func(*volume){
			"":            func(*volume) {},
			"demoted":     func(v *volume) { v.assignment.Role = state.PoolReplica },
			"successor":   func(v *volume) { v.assignment.PossibleSuccessor = "n2" },
			"failed disk": func(v *volume) { v.m.diskErr = syscall.EIO },
			"unmounted":   func(v *volume) { check(t, v.m.pool.Unmount(t.Context(), testID)) },
			"damaged": func(v *volume) {
				check(t, os.WriteFile(filepath.Join(v.m.cfg.Pool.Dir, "volumes", testID, "damaged"), nil, 0o600))
			},
		} {
			n := idlePrimary(t)
			n.file(writer())
			n.edit(func(v *volume) { v.assignment.Epoch++ }) // prevents a new mount
			n.edit(change)
			if _, err := n.Mount(n.ctx, writer()); (err == nil) != (name == "") {
				t.Errorf("%q: got %v", name, err)
			}
		}
	})
}

func TestMountFindsOnlyTheRequestedVolume(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for name, change := range map[string]func(*volume){
			"another key": func(v *volume) { v.assignment.Key = "other" },
			"deleted":     func(v *volume) { v.assignment.Deleted = true },
		} {
			n := idlePrimary(t)
			n.edit(change)
			if _, err := n.Mount(n.ctx, writer()); !errors.Is(err, errUnassigned) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	})
}

func TestOnlyACurrentReplicaIsReadable(t *testing.T) {
	for name, change := range map[string]func(*volume){
		"":               func(*volume) {},
		"retained":       func(v *volume) { v.assignment.Role = state.PoolRetained },
		"not ready":      func(v *volume) { v.status.Ready = false },
		"old generation": func(v *volume) { v.status.Generation-- },
		"behind":         func(v *volume) { v.asOf = v.asOf.Add(-2 * v.assignment.Policy.MaxLag()) },
	} {
		a := as(state.PoolReplica, 2, 1)
		v := &volume{assignment: &a, status: state.PoolStatus{Ready: true, Generation: 2}, asOf: time.Now()}
		change(v)
		if err := v.checkUsable(use{Snapshot: true}); (err == nil) != (name == "") {
			t.Errorf("%q: got %v", name, err)
		}
	}
}

func TestDamagedListOfUsesIsNotEmpty(t *testing.T) {
	n := newIsolatedNode(t)
	check(t, os.WriteFile(n.cfg.UsesFile, []byte("["), 0o600))
	if _, err := Open(t.Context(), n.cfg); err == nil {
		t.Error("opened without knowing which volumes are in use")
	}
}

func TestVolumeIsNeitherMountedNorReplicatedDuringARestore(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for _, restore := range []uint64{0, 7} {
			n := idlePrimary(t)
			n.edit(func(v *volume) { v.assignment.Restore = restore })

			calls := n.changes()
			check(t, calls["WithPrimary"]())
			sendErr := n.SendDelta(n.ctx, testID, &api.PoolDeltaRequest{Receiver: "b", Generation: 1}, io.Discard)
			for _, err := range []error{sendErr, calls["Mount"]()} {
				if (err == nil) != (restore == 0) {
					t.Errorf("restore %d: got %v", restore, err)
				}
			}
		}
	})
}
