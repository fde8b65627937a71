package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestPodLimitOnlyRises(t *testing.T) {
	for _, c := range []struct {
		before string
		want   uint64
	}{{"max", 200}, {"100", 200}, {"300", 300}} {
		mount := t.TempDir()
		dir := filepath.Join(mount, "a")
		err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(mount+"/cgroup.controllers", nil, 0o644),
			os.WriteFile(dir+"/memory.max", []byte(c.before), 0o644), LimitPod(mount, "/a", 200))
		if got := readNumber(dir, "memory.max"); err != nil || got != c.want {
			t.Errorf("from %s: got %d, %v, want %d", c.before, got, err, c.want)
		}

		if os.Remove(dir+"/memory.max") != nil || os.Remove(dir) == nil {
			t.Error("the cgroup can be removed with its last task")
		}
		if err := errors.Join(ReleasePod(mount, "/a"), ReleasePod(mount, "/a"), os.Mkdir(dir, 0o755)); err != nil {
			t.Errorf("the cgroup is not released: %v", err)
		}
	}
}
