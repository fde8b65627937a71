package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// fullDisk fails with ENOSPC until the reserve has shrunk to a given size.
type fullDisk struct {
	logStore
	reserve string
	until   int64
	saved   int
}

func (f *fullDisk) SetUint64([]byte, uint64) error {
	if info, err := os.Stat(f.reserve); err != nil || info.Size() > f.until {
		return &os.PathError{Op: "write", Path: "raft.db", Err: syscall.ENOSPC}
	}
	f.saved++
	return nil
}

// On a full disk, terms are saved until the reserve is exhausted. Reopening the log refills the reserve.
func TestReserveOnFullDisk(t *testing.T) {
	dir := t.TempDir()
	r, err := openReserve(dir)
	if err != nil {
		t.Fatal(err)
	}
	if r.size != reserveBytes {
		t.Skip("this machine's disk is nearly full")
	}
	disk := &fullDisk{reserve: filepath.Join(dir, reserveFile), until: reserveBytes - 3*reserveStep}
	var stallErr error
	w := &watchedStore{logStore: disk, limit: time.Second, reserve: r, onStall: func(err error) { stallErr = err }}
	save := func() error { return w.SetUint64([]byte("CurrentTerm"), 2) }
	if err := save(); err != nil || disk.saved != 1 || stallErr != nil {
		t.Fatalf("save with a reserve: %v; saved %d times, onStall got %v", err, disk.saved, stallErr)
	}
	if want := int64(reserveBytes - 3*reserveStep); r.size != want {
		t.Errorf("%d bytes are left, want %d", r.size, want)
	}
	disk.until = -1
	if err := save(); !errors.Is(err, syscall.ENOSPC) || !errors.Is(stallErr, syscall.ENOSPC) || r.size != 0 {
		t.Errorf("save without a reserve: %v; onStall got %v, %d bytes left", err, stallErr, r.size)
	}
	if _, err := os.Stat(r.path); err == nil {
		t.Error("the exhausted reserve keeps its inode")
	}
	if again, err := openReserve(dir); err != nil || again.size != reserveBytes {
		t.Errorf("reopen with free disk space: %+v, %v", again, err)
	}
}
