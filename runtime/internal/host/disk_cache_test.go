package host

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDiskCache(t *testing.T) {
	dir := t.TempDir()
	var c DiskCache
	for i, step := range []struct {
		free    int64
		age     time.Duration
		current bool
	}{{1000, 0, true}, {995, 0, false}, {989, 0, true}, {1010, 0, true}, {1010, diskCacheMaxAge, true}} {
		if err := os.WriteFile(filepath.Join(dir, "file"), make([]byte, i<<16), 0o600); err != nil {
			t.Fatal(err)
		}
		c.at = c.at.Add(-step.age)
		if got := c.occupied(dir, step.free) == occupiedBytes(dir); got != step.current {
			t.Errorf("step %d: the result is current: %t, want %t", i, got, step.current)
		}
	}
}
