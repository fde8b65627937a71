package trash

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func mustOpen(t *testing.T, root string) *Bin {
	t.Helper()
	b, err := Open(filepath.Join(root, "bin"))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func put(t *testing.T, b *Bin, id string) {
	t.Helper()
	dir := filepath.Join(filepath.Dir(b.dir), "volume")
	err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "file"), []byte(id), 0o600))
	if err = errors.Join(err, b.Put(id, dir, []byte(`{}`), 10)); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyRunningTimeCounts(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		root := t.TempDir()
		b := mustOpen(t, root)
		put(t, b, "a")
		run := func(d time.Duration) {
			time.Sleep(d)
			if err := b.Expire(); err != nil {
				t.Fatal(err)
			}
		}

		run(Lifetime - time.Hour)
		time.Sleep(365 * 24 * time.Hour) // to an agent that starts, a wrong date looks the same
		b = mustOpen(t, root)
		run(time.Minute)
		if !b.Has("a") {
			t.Fatal("the entry expired early")
		}

		run(time.Hour)
		if _, err := os.Stat(b.dir); b.Has("a") || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the entry is kept after its lifetime: %v", err)
		}
	})
}

func TestOldestYieldsFirst(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		bins := Bins{mustOpen(t, t.TempDir()), nil, mustOpen(t, t.TempDir())}
		put(t, bins[2], "old")
		time.Sleep(time.Second)
		put(t, bins[0], "new")

		if err := bins.RemoveWhile(func() bool { return bins.Bytes() > 10 }); err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(t.TempDir(), "back")
		if err := bins[2].Take("old", to); !errors.Is(err, ErrGone) {
			t.Errorf("take the older entry: %v", err)
		}
		err := bins[0].Take("new", to)
		if data, _ := os.ReadFile(filepath.Join(to, "file")); err != nil || string(data) != "new" {
			t.Errorf("the newer entry has %q, %v", data, err)
		}
	})
}

func TestPartlyRemovedDataNeverReturns(t *testing.T) {
	root := t.TempDir()
	b := mustOpen(t, root)
	put(t, b, "a")
	if err := os.Rename(filepath.Join(b.dir, "a", dataFile), filepath.Join(b.dir, "a", removedFile)); err != nil {
		t.Fatal(err)
	}

	b = mustOpen(t, root)
	if err := b.Take("a", filepath.Join(root, "back")); !errors.Is(err, ErrGone) {
		t.Errorf("take: %v", err)
	}
	if err := b.Expire(); err != nil || b.Has("a") {
		t.Errorf("the rest is kept: %v", err)
	}
}
