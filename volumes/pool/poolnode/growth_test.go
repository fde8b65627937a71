package poolnode

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

func growing(ceilingMB int64) api.PoolAssignment {
	a := assigned(state.PoolPrimary, 1, 1)
	a.Grows, a.CeilingMB = true, ceilingMB
	return a
}

// growingNode returns a node with a mounted volume of 16 MiB that grows, and a file in it.
func growingNode(t *testing.T, online bool, ceilingMB int64) (n *testNode, file string) {
	n = newIsolatedNode(t)
	n.restart()
	n.create("")
	if !online {
		check(t, os.WriteFile(filepath.Join(n.cfg.Pool.Dir, "grows-offline"), nil, 0o600))
	}
	n.give(growing(ceilingMB), ready)
	return n, n.file(writer())
}

// fill sets the length of a file, and returns the report after the next check.
func (n *testNode) fill(file string, mb int64) api.PoolVolumeStatus {
	check(n.t, os.Truncate(file, mb<<20))
	n.checkSpace(n.ctx)
	synctest.Wait()
	return n.statuses("")[0]
}

func (n *testNode) wantSizeMB(want int64) {
	n.t.Helper()
	if space, err := n.pool.Space(testID); space.Size>>20 != want {
		n.t.Errorf("the file system has %d MiB (%v), want %d", space.Size>>20, err, want)
	}
}

func TestVolumeGrowsWithoutItsWorkerAndWithoutALeader(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n, file := growingNode(t, true, 48)
		check(t, n.WithPrimary(testID, 1, func(api.PoolAssignment) error {
			if st := n.fill(file, 9); st.CapacityMB != 32 || !st.Grows {
				t.Errorf("while the worker is blocked: %+v", st)
			}
			return nil
		}))

		n.restart()
		n.fill(file, 30)
		n.wantSizeMB(48)
		n.fill(file, 47)
		n.wantSizeMB(48)

		n.give(growing(48), ready)
		time.Sleep(growthRetry)
		if st := n.fill(file, 48); st.GrowthRefused != state.GrowthRefusedByCeiling || !st.Full || !st.WantsMore {
			t.Errorf("at the ceiling: %+v", st)
		}
		n.give(growing(64), ready)
		n.fill(file, 48)
		n.wantSizeMB(64)
		if st := n.fill(file, 1); st.GrowthRefused != "" || st.CeilingMB != 64 || n.restarts.Load() > 0 {
			t.Errorf("after %d restarts: %+v", n.restarts.Load(), st)
		}
	})
}

func TestVolumeGrowsEarlyForAFastWriter(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n, file := growingNode(t, true, 0)
		n.fill(file, 0)
		n.fill(file, 1)
		time.Sleep(maxPaceInterval)
		n.fill(file, 4)
		n.wantSizeMB(16)

		n.fill(file, 6)
		n.wantSizeMB(32)
	})
}

func TestVolumeWithLittleSpaceIsCheckedMoreOften(t *testing.T) {
	for freeMB, want := range map[int64]time.Duration{100: minSpaceInterval, 400: 50 * time.Millisecond} {
		if got := new(growth).observe(pool.Space{Size: 1 << 30, Free: freeMB << 20}); got != want {
			t.Errorf("with %d MiB free: got %s, want %s", freeMB, got, want)
		}
	}
}

func TestStatedCapacityEndsGrowth(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n, file := growingNode(t, true, 0)
		n.give(assigned(state.PoolPrimary, 1, 1), ready)
		n.fill(file, 15)
		n.restart()
		n.fill(file, 15)
		n.wantSizeMB(16)
	})
}

func TestTasksRestartOnlyWhenAVolumeThatNeedsARemountIsNearlyFull(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n, file := growingNode(t, false, 64)
		n.running.Store(true)
		st := n.fill(file, 12)
		if st.CapacityMB != 64 || st.Problem != "" || n.restarts.Load() > 0 || n.GrowsAtNextStart(n.ctx, writer()) {
			t.Errorf("after %d restarts: %+v", n.restarts.Load(), st)
		}
		n.file(writer()) // another task starts
		n.wantSizeMB(16)

		n.fill(file, 15)
		if n.restarts.Load() != 1 || !n.GrowsAtNextStart(n.ctx, writer()) {
			t.Errorf("%d restarts when it is nearly full", n.restarts.Load())
		}
		if _, err := n.Mount(n.ctx, writer()); err == nil {
			t.Error("a task may start while another has the volume mounted")
		}

		n.running.Store(false)
		n.file(writer())
		n.wantSizeMB(64)

		n.running.Store(true)
		before := n.restarts.Load()
		time.Sleep(time.Minute)
		if info, err := os.Stat(file); err != nil || info.Size() != 15<<20 {
			t.Errorf("the file has changed: %v", err)
		}
		if st := n.fill(file, 63); n.restarts.Load() != before || st.GrowthRefused == "" {
			t.Errorf("a volume that cannot grow restarts its tasks: %+v", st)
		}
	})
}
