package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// noLimit is the smallest memory limit that means unlimited. Cgroup v1 reports the largest multiple of the page size.
const noLimit = math.MaxInt64 &^ 0xFFFF

// Usage is the resource usage of a cgroup. It converts to runtime.Usage, which documents the fields.
type Usage struct {
	CPUNanos    uint64
	MemoryBytes uint64
	MemoryRSS   uint64
	MemoryCache uint64
	MemoryLimit uint64
	Pids        uint64

	ThrottledPeriods uint64
	ThrottledNanos   uint64

	DiskRead, DiskWritten uint64
}

// ReadUsage returns the resource usage of a cgroup. at returns the cgroup's directory for a controller, which is ""
// with cgroup v2. Values that cannot be read are 0.
func ReadUsage(v2 bool, at func(controller string) string) Usage {
	if v2 {
		dir := at("")
		cpu := readPairs(dir, "cpu.stat")
		memory := readPairs(dir, "memory.stat")
		current := readNumber(dir, "memory.current")
		u := Usage{
			CPUNanos: cpu["usage_usec"] * 1000, ThrottledPeriods: cpu["nr_throttled"],
			ThrottledNanos: cpu["throttled_usec"] * 1000,
			MemoryBytes:    current - min(current, memory["inactive_file"]), MemoryRSS: memory["anon"],
			MemoryCache: memory["file"],
			MemoryLimit: readNumber(dir, "memory.max"), Pids: readNumber(dir, "pids.current"),
		}
		u.DiskRead, u.DiskWritten = diskBytes(dir, "io.stat")
		return u
	}
	cpu := readPairs(at("cpu"), "cpu.stat")
	memory := readPairs(at("memory"), "memory.stat")
	current := readNumber(at("memory"), "memory.usage_in_bytes")
	u := Usage{
		CPUNanos: readNumber(at("cpuacct"), "cpuacct.usage"), ThrottledPeriods: cpu["nr_throttled"],
		ThrottledNanos: cpu["throttled_time"],
		MemoryBytes:    current - min(current, memory["total_inactive_file"]), MemoryRSS: memory["total_rss"],
		MemoryCache: memory["total_cache"],
		MemoryLimit: readNumber(at("memory"), "memory.limit_in_bytes"), Pids: readNumber(at("pids"), "pids.current"),
	}
	if u.MemoryLimit >= noLimit {
		u.MemoryLimit = 0
	}
	u.DiskRead, u.DiskWritten = diskBytes(at("blkio"), "blkio.throttle.io_service_bytes_recursive")
	return u
}

// readNumber returns the number in a file, or 0 if the file is unreadable or contains "max".
func readNumber(dir, file string) uint64 {
	data, _ := os.ReadFile(filepath.Join(dir, file)) // removed when the task exits
	n, _ := strconv.ParseUint(strings.TrimSpace(string(data)), 10, 64)
	return n
}

// readPairs reads a file of "name number" lines.
func readPairs(dir, file string) map[string]uint64 {
	data, _ := os.ReadFile(filepath.Join(dir, file)) // removed when the task exits
	out := map[string]uint64{}
	for line := range strings.Lines(string(data)) {
		if f := strings.Fields(line); len(f) == 2 {
			out[f[0]], _ = strconv.ParseUint(f[1], 10, 64)
		}
	}
	return out
}

// diskBytes returns the bytes read and written across all disks. It parses both "8:0 rbytes=1 wbytes=2 …" and "8:0 Read
// 1".
func diskBytes(dir, file string) (read, written uint64) {
	data, _ := os.ReadFile(filepath.Join(dir, file)) // removed when the task exits
	for line := range strings.Lines(strings.ReplaceAll(string(data), "=", " ")) {
		f := strings.Fields(line)
		for i := 1; i+1 < len(f); i++ {
			n, err := strconv.ParseUint(f[i+1], 10, 64)
			switch {
			case err != nil:
			case f[i] == "rbytes" || f[i] == "Read":
				read += n
			case f[i] == "wbytes" || f[i] == "Write":
				written += n
			}
		}
	}
	return read, written
}
