package images

import (
	"errors"
	"os"
	"testing"
)

func TestRepairLayer(t *testing.T) {
	dir, fresh, outside := t.TempDir(), t.TempDir(), t.TempDir()
	write := func(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }
	names := []string{"/intact", "/empty", "/altered", "/missing", "/link/file"}

	err := errors.Join(write(dir+"/intact", "good"), write(dir+"/empty", ""), write(dir+"/altered", "gold"),
		os.Symlink(outside, dir+"/link"), os.Mkdir(fresh+"/link", 0o700))
	for _, name := range names {
		err = errors.Join(err, write(fresh+name, "good"))
	}
	if err != nil {
		t.Fatal(err)
	}

	if repaired, err := RepairLayer(t.Context(), dir, fresh); repaired != 4 || err != nil {
		t.Errorf("repaired %d files, want 4: %v", repaired, err)
	}
	for _, name := range names {
		if text, err := os.ReadFile(dir + name); string(text) != "good" {
			t.Errorf("%s has %q: %v", name, text, err)
		}
	}
	if entries, _ := os.ReadDir(outside); len(entries) > 0 {
		t.Error("the repair followed a link")
	}
}
