package footprint

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// unmapBinary removes the code and constants of this process from its page tables. The pages stay in the page cache,
// from which the kernel maps those that are used again. It reclaims the others sooner than mapped pages.
func unmapBinary() {
	exe, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}

	smaps, _ := os.ReadFile("/proc/self/smaps") // after any failure, the pages just stay mapped
	for _, m := range cleanMappings(string(smaps), exe) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED)
	}
}

// mapping is a range of addresses.
type mapping struct{ start, end uintptr }

// cleanMappings returns the read-only mappings of a file that have no modified pages. Unmapping a modified page would
// discard the loader's relocations or a debugger's breakpoints.
func cleanMappings(smaps, file string) []mapping {
	var clean []mapping
	var m mapping
	candidate := false

	for line := range strings.Lines(smaps) {
		key, value, _ := strings.Cut(line, " ")
		switch {
		case strings.HasSuffix(line, " "+file+"\n"):
			_, err := fmt.Sscanf(key, "%x-%x", &m.start, &m.end)
			candidate = err == nil && strings.HasPrefix(value, "r-")
		case key == "Anonymous:", key == "Swap:":
			candidate = candidate && strings.TrimSpace(value) == "0 kB"
		case key == "VmFlags:" && candidate: // the last line of a mapping
			clean, candidate = append(clean, m), false
		}
	}
	return clean
}
