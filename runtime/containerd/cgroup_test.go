package containerd

import (
	"os"
	"path/filepath"
	"testing"
)

// TestRemoveCgroup uses plain directories, because only rmdir matters.
func TestRemoveCgroup(t *testing.T) {
	root := t.TempDir()
	const alloc = "/drover/node/alloc"
	for _, dir := range []string{"memory" + alloc + "/task/child", "memory" + alloc + "/other", "cpu" + alloc + "/task",
		"unified"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := removeCgroup(t.Context(), root, alloc+"/task", &creations{}); err != nil {
			t.Fatal(err)
		}
	}
	for dir, want := range map[string]bool{
		"memory" + alloc + "/task": false, "memory" + alloc + "/other": true,
		"cpu" + alloc: false, "cpu/drover/node": false, "cpu/drover": true, "unified": true,
	} {
		if _, err := os.Stat(filepath.Join(root, dir)); (err == nil) != want {
			t.Errorf("%s: exists = %v, want %v", dir, err == nil, want)
		}
	}
}

func TestRemoveCgroupV2(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "cgroup.controllers"), []byte("cpu memory\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(root, "drover/n/a/t"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := removeCgroup(t.Context(), root, "/drover/n/a/t", &creations{}); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(root, "drover/n")); err == nil {
		t.Error("the empty parent cgroup still exists")
	}
}

func TestHasSwapLimit(t *testing.T) {
	for file, want := range map[string]bool{
		"memory/memory.memsw.limit_in_bytes": true, "system.slice/memory.swap.max": true,
		"memory/memory.limit_in_bytes": false, "system.slice/memory.max": false,
	} {
		root := t.TempDir()
		writeTestFile(t, filepath.Join(root, file), "")
		if got := hasSwapLimit(root); got != want {
			t.Errorf("with %s: %v", file, got)
		}
	}
}

func TestRemoveCgroupRejectsForeignPaths(t *testing.T) {
	for _, path := range []string{"", "/", "/drover", "drover/a", "/drover/../a", "/a//b", "system.slice:x:y"} {
		if removeCgroup(t.Context(), t.TempDir(), path, &creations{}) == nil {
			t.Errorf("%q was removed", path)
		}
	}
}

func TestRemoveCgroupDuringCreation(t *testing.T) {
	root := t.TempDir()
	var creating creations
	defer creating.begin("id", "/drover/n/hanging/new")()

	for alloc, kept := range map[string]bool{"/drover/n/hanging": true, "/drover/n/other": false} {
		if err := os.MkdirAll(filepath.Join(root, "cpu", alloc, "old"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := removeCgroup(t.Context(), root, alloc+"/old", &creating); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(root, "cpu", alloc)); (err == nil) != kept {
			t.Errorf("%s: exists = %v, want %v", alloc, err == nil, kept)
		}
	}
}
