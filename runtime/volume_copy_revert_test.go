package runtime

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestRevertRepairsInterruptedCopy(t *testing.T) {
	root := t.TempDir()
	in := func(name string) string { return filepath.Join(root, name) }
	update := func(text string, names ...string) error {
		dir, files := t.TempDir(), map[string]TaskFile{}
		for _, name := range names {
			files[name] = TaskFile{Root: dir, Path: name, UID: -1, GID: -1}
			if err := files[name].write([]byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return (&volumeCopier{root: root, mounted: "."}).update(files)
	}

	if err := errors.Join(update("old", "edited", "removed"), os.WriteFile(in("file"), nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	if update("new", "edited", "added", "file/below") == nil {
		t.Fatal("the update was not interrupted")
	}

	// Files are copied in any order, so these are set to what a crash could leave.
	err := errors.Join(os.WriteFile(in("edited"), []byte("nld"), 0o644),
		os.WriteFile(in("added"), []byte("new"), 0o644))
	if err := errors.Join(err, update("old", "edited", "removed")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"edited": "old", "removed": "old", "added": ""} {
		if got, err := os.ReadFile(in(name)); string(got) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
		}
	}
}
