package cgroup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSetMemoryV2(t *testing.T) {
	for current, want := range map[string]uint64{"1000": 2000, "3000": 5000} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"memory.current": current, "memory.max": "5000", "memory.high": "1900", "memory.low": "700",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := SetMemory(true, dir, 2000, 0)
		high, _ := os.ReadFile(filepath.Join(dir, "memory.high"))
		if got := readNumber(dir, "memory.max"); got != want || (err == nil) != (want == 2000) ||
			string(high) != "max" {
			t.Errorf("with %s bytes in use, memory.max is %d and memory.high is %s (%v), want %d and max", current, got,
				high, err, want)
		}
	}
}
