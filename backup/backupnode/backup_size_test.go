package backupnode

import (
	"context"
	"crypto/rand"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/restic"
)

func TestSizeLimit(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 1<<20)
	rand.Read(data)
	must(t, os.WriteFile(dir+"/f", data, 0o600))
	link := t.TempDir() + "/moved"
	must(t, os.Symlink(dir, link))

	for name, c := range map[string]struct {
		running  time.Duration
		apparent int64
		allowed  bool
	}{
		"unchanged files are skipped quickly": {0, 8 << 40, true},
		"in proportion to the data":           {time.Hour, sizeAllowance + 90<<20, true},
		"out of proportion":                   {time.Hour, sizeAllowance + 1<<30, false},
	} {
		limit := sizeLimit{dir: link, started: time.Now().Add(-c.running)}
		if err := limit.check(t.Context(), c.apparent); (err == nil) != c.allowed {
			t.Errorf("%s: got %v, want allowed = %t", name, err, c.allowed)
		}
	}
}

func TestSparseFileEndsItsBackup(t *testing.T) {
	run := &transfer{size: &sizeLimit{dir: t.TempDir()}, check: func() error { return nil },
		progress: func(api.NodeBackupProgress) {}}
	var err error
	run.server, err = api.New(api.Config{Addr: "unix://" + t.TempDir() + "/none"})
	must(t, err)

	err = run.run(t.Context(), t.TempDir(), func(ctx context.Context, _ *restic.Repository) error {
		run.advance(0, 8<<40)
		<-ctx.Done()
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "8192 GiB would have to be read") {
		t.Errorf("got %v, want an error about the size", err)
	}
}

func TestAllocatedBytesOmitHolesAndLinks(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 1<<20)
	rand.Read(data)
	must(t, os.WriteFile(dir+"/f", data, 0o600))
	must(t, os.Truncate(dir+"/f", 1<<30))
	must(t, os.Link(dir+"/f", dir+"/link"))

	if got := allocatedBytes(t.Context(), dir) >> 20; got != 1 {
		t.Errorf("got %d MiB, want 1", got)
	}
}

func TestDenseLimit(t *testing.T) {
	for name, c := range map[string]struct {
		allocatedMB, freeMB int64
		sparse              bool
		wantMB              int64
	}{
		"unknown size":       {0, 1000, false, 900},
		"restic fills holes": {100, 1000, false, 111},
		"restic keeps holes": {100, 1000, true, 900},
		"full volume":        {100, 101, false, 100},
	} {
		if got := denseLimit(c.allocatedMB<<20, c.freeMB<<20, c.sparse) >> 20; got != c.wantMB {
			t.Errorf("%s: got %d MiB, want %d", name, got, c.wantMB)
		}
	}
}

func TestSparseFileThatResticCannotArchive(t *testing.T) {
	n := newBackupNode(t).withRepository()
	n.sh("mkdir -p named/a; truncate -s 3M named/a/f; echo end >>named/a/f")
	if err := syscall.Setxattr(n.dir+"/named/a/f", "user.a=b", []byte("c"), 0); err != nil {
		t.Skip(err)
	}

	saved, err := n.backUp(namedVolume("a"))
	must(t, err)
	_, err = n.restore(namedVolume("b"), saved[0], false)
	must(t, err)
	n.sh("cmp named/a/f named/b/f")
}
