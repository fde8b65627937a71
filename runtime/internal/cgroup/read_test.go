package cgroup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cgroup.procs")
	for _, lines := range []int{0, 1, 1024, 3000} {
		want := strings.Repeat("123\n", lines)
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := ReadFile(path); got != want {
			t.Errorf("got %d bytes, want %d", len(got), len(want))
		}
	}
	for _, unreadable := range []string{dir, filepath.Join(dir, "missing")} {
		if got := ReadFile(unreadable); got != "" {
			t.Errorf("%s: got %q, want nothing", unreadable, got)
		}
	}
}
