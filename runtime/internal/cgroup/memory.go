package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
)

// Peak is how a cgroup's highest memory usage compares with its own limit.
type Peak int

// The results of MemoryPeak.
const (
	UnknownPeak Peak = iota // the cgroup does not exist
	BelowLimit              // an OOM kill in it was caused by the limit of an ancestor, or by a full machine
	AtLimit
)

// MemoryPeak reports whether a cgroup has ever run out of memory at its own limit. The count of OOM kills does not show
// that, because the kernel adds a kill to the victim's cgroup whichever limit was reached.
func MemoryPeak(mount, path string) Peak {
	const slack = 1 << 20 // the charge that fails is not part of the peak

	var known, reached bool
	if dir, v2 := memoryDir(mount, path); v2 {
		// Since Linux 5.2, memory.events includes the cgroup's descendants.
		events := cmp.Or(ReadFile(dir+"/memory.events.local"), ReadFile(dir+"/memory.events"))
		known, reached = events != "", pairs("\n"+events).get("oom") > 0
	} else {
		// cgroup v1 has no such counter. Its peak includes the page cache, so only BelowLimit is certain.
		peak := max(readNumber(dir, "memory.max_usage_in_bytes"), readNumber(dir, "memory.memsw.max_usage_in_bytes"))
		known, reached = peak > 0, peak+slack >= readNumber(dir, "memory.limit_in_bytes")
	}

	switch {
	case !known:
		return UnknownPeak
	case reached:
		return AtLimit
	}
	return BelowLimit
}

// Reclaim prepares a cgroup v2 for a memory limit in bytes. It makes the kernel evict page cache down to the limit, and
// returns an error if that is not enough: lowering memory.max would then invoke the OOM killer.
func Reclaim(dir string, limit int64) error {
	high := filepath.Join(dir, "memory.high")
	var err error
	if readNumber(dir, "memory.current") >= uint64(limit) {
		// memory.high reclaims like memory.max, but never kills.
		err = writeControl(high, strconv.FormatInt(limit/100*95, 10))
	}
	current := readNumber(dir, "memory.current")
	// Reset it in any case, because an agent may have died after setting it.
	if err = errors.Join(err, writeControl(high, "max")); err == nil && current >= uint64(limit) {
		err = fmt.Errorf("it still uses %d MiB after its page cache was reclaimed", current>>20)
	}
	return err
}

// SetMemory changes the hard and the soft memory limit of a cgroup that has processes. The limits are in bytes, and a
// soft limit of 0 means none.
func SetMemory(v2 bool, dir string, limit, soft int64) error {
	set := func(name string, value int64) error {
		return writeControl(filepath.Join(dir, name), strconv.FormatInt(value, 10))
	}
	if v2 {
		if err := Reclaim(dir, limit); err != nil {
			return err
		}
		return errors.Join(set("memory.max", limit), set("memory.low", soft))
	}
	// The limit on memory and swap must never be below the limit on memory.
	files := []string{"memory.limit_in_bytes", "memory.memsw.limit_in_bytes"}
	if uint64(limit) > readNumber(dir, files[0]) {
		files[0], files[1] = files[1], files[0]
	}
	for _, name := range files {
		// The memsw file exists only if the kernel accounts for swap.
		if err := set(name, limit); err != nil && (name == "memory.limit_in_bytes" || !errors.Is(err, fs.ErrNotExist)) {
			return err
		}
	}
	if soft == 0 {
		soft = -1
	}
	return set("memory.soft_limit_in_bytes", soft)
}
