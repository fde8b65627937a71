package cgroup

import (
	"math"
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

	SystemNanos uint64
}

// ReadUsage returns the resource usage of a cgroup. at returns the cgroup's directory for a controller, which is ""
// with cgroup v2. Values that cannot be read are 0.
func ReadUsage(v2 bool, at func(controller string) string) Usage {
	return readUsage(v2, func(controller, file string) string { return ReadFile(filepath.Join(at(controller), file)) })
}

// readFunc returns the contents of a cgroup's file, or "" if it cannot be read.
type readFunc func(controller, file string) string

func readUsage(v2 bool, read readFunc) Usage {
	if v2 {
		cpu := read.pairs("", "cpu.stat")
		memory := read.pairs("", "memory.stat")
		current := read.number("", "memory.current")
		u := Usage{
			CPUNanos: cpu.get("usage_usec") * 1000, ThrottledPeriods: cpu.get("nr_throttled"),
			ThrottledNanos: cpu.get("throttled_usec") * 1000, SystemNanos: cpu.get("system_usec") * 1000,
			MemoryBytes: current - min(current, memory.get("inactive_file")), MemoryRSS: memory.get("anon"),
			MemoryCache: memory.get("file"),
			MemoryLimit: read.number("", "memory.max"), Pids: read.number("", "pids.current"),
		}
		u.DiskRead, u.DiskWritten = diskBytes(read("", "io.stat"))
		return u
	}
	cpu := read.pairs("cpu", "cpu.stat")
	memory := read.pairs("memory", "memory.stat")
	current := read.number("memory", "memory.usage_in_bytes")
	u := Usage{
		CPUNanos: read.number("cpuacct", "cpuacct.usage"), ThrottledPeriods: cpu.get("nr_throttled"),
		ThrottledNanos: cpu.get("throttled_time"), SystemNanos: read.number("cpuacct", "cpuacct.usage_sys"),
		MemoryBytes: current - min(current, memory.get("total_inactive_file")), MemoryRSS: memory.get("total_rss"),
		MemoryCache: memory.get("total_cache"),
		MemoryLimit: read.number("memory", "memory.limit_in_bytes"), Pids: read.number("pids", "pids.current"),
	}
	if u.MemoryLimit >= noLimit {
		u.MemoryLimit = 0
	}
	u.DiskRead, u.DiskWritten = diskBytes(read("blkio", "blkio.throttle.io_service_bytes_recursive"))
	return u
}

// readNumber returns the number in a file, or 0 if the file is unreadable or contains "max".
func readNumber(dir, file string) uint64 { return parseNumber(ReadFile(filepath.Join(dir, file))) }

func (read readFunc) number(controller, file string) uint64 {
	return parseNumber(read(controller, file))
}

func parseNumber(text string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	return n
}

// pairs is the contents of a file of "name number" lines.
type pairs string

func (read readFunc) pairs(controller, file string) pairs {
	return pairs("\n" + read(controller, file))
}

// get returns the number with the given name, or 0 if there is none. Few of the lines are needed, so it parses only
// one.
func (p pairs) get(name string) uint64 {
	_, rest, _ := strings.Cut(string(p), "\n"+name+" ")
	number, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.ParseUint(number, 10, 64)
	return n
}

// diskBytes returns the bytes read and written across all disks. It parses both "8:0 rbytes=1 wbytes=2 …" and "8:0 Read
// 1".
func diskBytes(text string) (read, written uint64) {
	for line := range strings.Lines(strings.ReplaceAll(text, "=", " ")) {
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
