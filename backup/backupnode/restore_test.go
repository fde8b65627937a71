package backupnode

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes/pool"
)

// restoringUnit is a oneUnit whose assignments name a restore.
type restoringUnit struct {
	oneUnit
	restore uint64
}

func (u restoringUnit) WithPrimary(id string, _ uint64, do func(api.PoolAssignment) error) error {
	return do(api.PoolAssignment{ID: id, Restore: u.restore})
}

// newRestore returns a Manager whose volume "a" has the contents "new" and a snapshot of "old", and the request for it.
func newRestore(t *testing.T) (*Manager, *api.VolumeDataRequest) {
	m := newManager(t)
	p := m.Pools.Pool()
	m.Pools = restoringUnit{oneUnit{p}, 7}

	writeContents(t, p, "old")
	s, err := p.Snapshot(t.Context(), "a", pool.Snapshot{Name: "s"})
	must(t, err)
	writeContents(t, p, "new")
	return m, &api.VolumeDataRequest{Key: "a", PoolID: "a", Action: api.VolumeRestoreSnapshot, Snapshot: "s",
		SnapshotID: s.ID, KeepAs: "before-restore-1", Restore: 7}
}

func writeContents(t *testing.T, p *pool.Pool, text string) {
	dir, err := p.Mount(t.Context(), "a")
	must(t, err)
	must(t, errors.Join(os.WriteFile(filepath.Join(dir, "f"), []byte(text), 0o644), p.Unmount(t.Context(), "a")))
}

func wantContents(t *testing.T, p *pool.Pool, snapshot, want string) {
	t.Helper()
	dir, err := p.MountSnapshot(t.Context(), "a", snapshot, "test")
	must(t, err)
	if got, _ := os.ReadFile(filepath.Join(dir, "f")); string(got) != want {
		t.Errorf("snapshot %q has %q, want %q", snapshot, got, want)
	}
	must(t, p.UnmountSnapshot(t.Context(), "a", "test"))
}

func TestRepeatedRestoreKeepsTheFormerContents(t *testing.T) {
	for _, crashedAfterKeeping := range []bool{false, true} {
		m, req := newRestore(t)
		p := m.Pools.Pool()
		if crashedAfterKeeping {
			_, err := p.Snapshot(t.Context(), "a", pool.Snapshot{Name: req.KeepAs})
			must(t, err)
		}

		for range 2 {
			_, err := m.Snapshots(t.Context(), req)
			must(t, err)
			wantContents(t, p, "", "old")
			wantContents(t, p, req.KeepAs, "new")
		}
		wantSnapshots(t, m, "a", 2)
	}
}

func TestLateRestoreIsRefused(t *testing.T) {
	m, req := newRestore(t)
	_, err := m.Snapshots(t.Context(), req)
	must(t, err)

	p := m.Pools.Pool()
	m.Pools = restoringUnit{oneUnit{p}, 0}
	writeContents(t, p, "later")
	if _, err := m.Snapshots(t.Context(), req); err == nil {
		t.Error("the request has succeeded")
	}
	wantContents(t, p, "", "later")
}

func TestOnlyAnUntouchedVolumeIsUnrestorable(t *testing.T) {
	m, req := newRestore(t)
	causeOf := func(action string) cause.Code {
		other := *req
		other.Action, other.SnapshotID = action, "other contents under the same name"
		_, err := m.Snapshots(t.Context(), &other)
		refusal, ok := errors.AsType[*api.Error](err)
		if !ok || refusal.Code != api.CodeNotFound {
			t.Fatalf("%s: got %v", action, err)
		}
		return refusal.Cause
	}

	for _, action := range []string{api.VolumeCheckRestore, api.VolumeRestoreSnapshot} {
		if got := causeOf(action); got != cause.Unrestorable {
			t.Errorf("%s: the cause is %q", action, got)
		}
	}
	_, err := m.Snapshots(t.Context(), req)
	must(t, err)
	if got := causeOf(api.VolumeRestoreSnapshot); got != "" {
		t.Errorf("after a restore, the cause is %q", got)
	}
}
