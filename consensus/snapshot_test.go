package consensus

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestFailedSnapshotIsNotStored(t *testing.T) {
	for want, result := range []error{io.ErrShortWrite, nil} {
		dir := t.TempDir()
		save := func(w io.Writer) error { return errors.Join(snapshotOf("state")(w), result) }
		files, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
		must(t, err)

		seedErr := Seed(dir, Server{ID: "a", Addr: "a:1"}, 1, save)
		sink, err := files.Create(raft.SnapshotVersionMax, 2, 1, raft.Configuration{}, 1, nil)
		must(t, err)
		persistErr := (&fsmSnapshot{save: save, growth: new(logGrowth)}).Persist(sink)

		if !errors.Is(seedErr, result) || !errors.Is(persistErr, result) {
			t.Errorf("Seed returns %v and Persist %v, want %v", seedErr, persistErr, result)
		}
		if stored, err := files.List(); len(stored) != 2*want {
			t.Errorf("with the result %v, %d snapshots are stored (%v)", result, len(stored), err)
		}
	}
}

func TestOnlyIncompleteSnapshotsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	must(t, os.MkdirAll(dir+"/snapshots/1-5-1", 0o700), os.MkdirAll(dir+"/snapshots/1-9-2.tmp", 0o700))

	must(t, removeIncompleteSnapshots(dir))
	if left, err := os.ReadDir(dir + "/snapshots"); len(left) != 1 || left[0].Name() != "1-5-1" {
		t.Errorf("%v remain (%v)", left, err)
	}
}

func TestFailedRestoreKeepsTheAppliedIndex(t *testing.T) {
	m := &fsmAdapter{fsm: new(journal)}
	err := m.Restore(&indexedSource{io.NopCloser(iotest.ErrReader(syscall.EIO)), 9})
	if err == nil || m.applied.Load() != 0 {
		t.Errorf("got %v, and the applied index %d", err, m.applied.Load())
	}
}

// Recovery chooses the server with the most recent log.
func TestStandingIncludesTheSnapshot(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := newCluster(t, func(cfg *Config) {
			must(t, Seed(cfg.Dir, Server{ID: "other", Addr: "other:1"}, 9, snapshotOf("a\n")))
		})
		if got := cl.open("s1", "10.0.0.1").Standing(); got.LastIndex != 9 || got.LastTerm != 1 {
			t.Errorf("got %+v", got)
		}
	})
}
