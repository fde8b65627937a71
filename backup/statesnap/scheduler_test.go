package statesnap

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// TestPruneBackups checks that the newest snapshots and unrelated files are kept, and that future-dated snapshots are
// removed first.
func TestPruneBackups(t *testing.T) {
	dir := t.TempDir()
	now := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	for _, name := range []string{
		"drover-20260504T090000Z-5.snap", "drover-20260504T100000Z-6.snap", "drover-20260504T110000Z-7.snap",
		"drover-20310101T000000Z-4.snap",
		"drover-20260504T100000Z-6.snap.old", "backup.snap", "drover-2026-1.snap",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := pruneBackups(dir, 2, now); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var have []string
	for _, e := range entries {
		have = append(have, e.Name())
	}
	want := []string{"backup.snap", "drover-2026-1.snap", "drover-20260504T100000Z-6.snap",
		"drover-20260504T100000Z-6.snap.old", "drover-20260504T110000Z-7.snap"}
	if !slices.Equal(have, want) {
		t.Errorf("left:\n%v\nwant:\n%v", have, want)
	}
}

// TestWriteBackup checks that a snapshot is written atomically and only once per state.
func TestWriteBackup(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	now := time.Now()
	snap := state.NewStore().Snapshot()
	first, created, err := writeBackup(dir, snap, now)
	if err != nil || !created || first.Bytes == 0 {
		t.Fatalf("%+v %v %v", first, created, err)
	}
	again, created, err := writeBackup(dir, snap, now.Add(time.Hour))
	if err != nil || created || again.Name != first.Name {
		t.Errorf("the same state again: %+v %v %v", again, created, err)
	}
	if files, err := listBackups(dir); err != nil || len(files) != 1 ||
		files[0].Confirmed < now.Add(59*time.Minute).UnixNano() {
		t.Errorf("%+v, %v", files, err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("%v, %v", entries, err)
	}
	// A corrupt newest file is not mistaken for the current state.
	if err := os.WriteFile(first.Path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if third, created, err := writeBackup(dir, snap, now.Add(2*time.Hour)); err != nil || !created ||
		third.Name == first.Name {
		t.Errorf("%+v %v %v", third, created, err)
	}
	if info, err := os.Stat(dir); err != nil || fmt.Sprint(info.Mode().Perm()) != "-rwx------" {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

func TestStartWithAWrongClockDisplacesNoSnapshot(t *testing.T) {
	for _, years := range []int{-1, 1} {
		cfg := config.Config{DataDir: t.TempDir()}
		cfg.Server.Snapshots.Interval, cfg.Server.Snapshots.Retain = time.Hour, 1
		s := Scheduler{Snapshot: state.NewStore().Snapshot, Log: hclog.NewNullLogger()}
		s.Writable = func() error { return nil }

		at := time.Now().AddDate(years, 0, 0)
		old, _, err := writeBackup(cfg.BackupDir(), s.Snapshot(), at)
		if err := errors.Join(err, os.Truncate(old.Path, 1), os.Chtimes(old.Path, at, at)); err != nil {
			t.Fatal(err)
		}

		for _, want := range []int{2, 1} {
			s.take(cfg)
			if files, err := listBackups(cfg.BackupDir()); len(files) != want {
				t.Errorf("%d years: got %v (%v), want %d files", years, files, err, want)
			}
		}
	}
}
