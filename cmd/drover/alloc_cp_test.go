package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCopyKeepsDirectoryModes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("job", "run", h.file("web.hcl", jobSpec("web", "service", 1, "")))
		from, to := filepath.Join(h.tmp, "keys"), filepath.Join(h.tmp, "copy")
		if err := os.MkdirAll(filepath.Join(from, "ssh"), 0o700); err != nil {
			t.Fatal(err)
		}

		h.must("alloc", "cp", from, "web:alloc/data")
		h.must("alloc", "cp", "web:alloc/data/keys", to)
		for _, dir := range []string{to, filepath.Join(to, "ssh")} {
			if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
				t.Errorf("%s is %v (%v), want mode 700", dir, info, err)
			}
		}
	})
}
