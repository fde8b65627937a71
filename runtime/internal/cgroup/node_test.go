package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestLimitNodeKillsNoTask(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		limit string // the file that must contain the limit; "" if LimitNode must refuse
	}{
		"v2": {map[string]string{"cgroup.controllers": "", "n/memory.max": "max", "n/memory.high": "max",
			"n/memory.current": "500"}, "n/memory.max"},
		"v2, too full": {map[string]string{"cgroup.controllers": "", "n/memory.max": "max", "n/memory.high": "max",
			"n/memory.current": "990"}, ""},
		"v1, with cache": {map[string]string{"memory/n/memory.limit_in_bytes": "9999",
			"memory/n/memory.usage_in_bytes": "2000", "memory/n/memory.stat": "total_inactive_file 1500\n"},
			"memory/n/memory.limit_in_bytes"},
		"v1, too full": {map[string]string{"memory/n/memory.limit_in_bytes": "9999",
			"memory/n/memory.usage_in_bytes": "2000"}, ""},
	} {
		mount := t.TempDir()
		for file, text := range c.files {
			path := filepath.Join(mount, file)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
			if err != nil {
				t.Fatal(err)
			}
		}

		err := LimitNode(mount, "/n", 1000)
		if (err != nil) != (c.limit == "") || (err == nil && readNumber(mount, c.limit) != 1000) {
			t.Errorf("%s: the limit is %d (%v)", name, readNumber(mount, c.limit), err)
		}
		if err := LimitNode(mount, "/other", 1000); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: without the cgroup: %v", name, err)
		}
	}
}
