package runtime

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// TestMountSecrets checks that a secrets directory is in memory and is removed with the allocation, and that the files
// of a task started by an older agent stay in place.
func TestMountSecrets(t *testing.T) {
	need.Root(t)
	dir := t.TempDir()
	tasks := []state.Task{{Name: "new"}, {Name: "old"}}
	t.Cleanup(func() {
		if err := removeSecrets(dir, tasks); err != nil {
			t.Error(err)
		}
	})
	if err := makeTaskDirs(dir, tasks); err != nil {
		t.Fatal(err)
	}
	secrets := func(task, name string) string { return filepath.Join(dir, task, secretsName, name) }
	if err := os.WriteFile(secrets("old", "token"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 { // as before each start
		for _, task := range tasks {
			if err := mountSecrets(dir, task.Name); err != nil {
				t.Fatal(err)
			}
		}
	}
	if mounts, err := safefs.MountsBelow(dir); err != nil || len(mounts) != 1 || mounts[0] != secrets("new", "") {
		t.Errorf("mounted: %q, %v", mounts, err)
	}
	if _, err := os.Stat(secrets("old", "token")); err != nil {
		t.Error(err)
	}
	// Artifacts are moved in from the disk.
	from, err := safefs.Openat(unix.AT_FDCWD, dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(from)
	to, err := safefs.Openat(unix.AT_FDCWD, secrets("new", ""), unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"file", "dir/file"} {
		if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"file", "dir"} {
		if err := renameOrCopy(from, name, to, name); err != nil {
			t.Error(err)
		}
	}
	unix.Close(to)
	if text, err := os.ReadFile(secrets("new", "dir/file")); err != nil || string(text) != "dir/file" {
		t.Errorf("%q, %v", text, err)
	}
	if info, err := os.Stat(secrets("new", "file")); err != nil || info.Mode() != 0o640 {
		t.Errorf("%v, %v", info, err)
	}
	if err := removeSecrets(dir, tasks); err != nil {
		t.Fatal(err)
	}
	if mounts, err := safefs.MountsBelow(dir); err != nil || len(mounts) != 0 {
		t.Errorf("still mounted: %q, %v", mounts, err)
	}
}
