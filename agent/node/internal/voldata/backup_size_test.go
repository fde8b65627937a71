package voldata

import (
	"context"
	"crypto/rand"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/backup/restic"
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
