package gauge

import (
	"fmt"
	"os"
	"strings"
)

// Memory is the proportional set size (PSS) of processes, in bytes. A page that n processes map counts 1/n for each.
type Memory struct {
	Total     int64
	Anonymous int64 // the part of Total that no file backs: heap, stacks and modified data
}

// ReadMemory reads the memory of a process from /proc/PID/smaps_rollup.
func ReadMemory(pid int) (Memory, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return Memory{}, err
	}
	var m Memory
	for key, value := range map[string]*int64{"Pss": &m.Total, "Pss_Anon": &m.Anonymous} {
		_, rest, _ := strings.Cut(string(text), "\n"+key+":")
		if _, err := fmt.Sscanf(rest, "%d kB", value); err != nil {
			return Memory{}, fmt.Errorf("read %s in /proc/%d/smaps_rollup: %w", key, pid, err)
		}
		*value *= 1024
	}
	return m, nil
}
