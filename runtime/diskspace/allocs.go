package diskspace

import "slices"

// Phase determines how the files of an allocation are accounted for.
type Phase int

// The phases of an allocation.
const (
	Running  Phase = iota // it holds its reservation
	Sticky                // it has finished, and its replacement inherits the files
	Finished              // its files may be deleted
	Deleting              // its files will be gone shortly
	Retained              // it has finished, and nothing more can be deleted now
)

// Alloc is the disk usage of an allocation.
type Alloc struct {
	ID       string
	Slot     string // the same for an allocation and its replacements
	Phase    Phase
	Reserved int64 // bytes of its ephemeral_disk
	Dir      Size
	Layers   int64 // bytes in the writable layers of its containers
	// Unmeasured is set if it may have had files for some time, but their size is not known yet.
	Unmeasured bool
	Scanning   bool // a slow measurement is in progress, so the sizes may be outdated
}

// usedReservation returns the bytes of a reservation that are already written. A sticky disk counts, so that the
// replacement fits on the node that has its data.
func (a Alloc) usedReservation() int64 {
	switch {
	case a.Phase != Running && a.Phase != Sticky:
		return 0
	case a.Unmeasured:
		return a.Reserved
	}
	return min(a.Reserved, a.Dir.Bytes+a.Layers)
}

// Capacity returns the bytes that a node offers. The scheduler subtracts all reservations, which leaves the free space
// less what running allocations have reserved but not written.
func (c *Config) Capacity(s Space, allocs []Alloc) int64 {
	if s.Exhausted() {
		return 0
	}

	capacity := s.Free.Bytes - c.Reserved
	for _, a := range allocs {
		capacity += a.usedReservation()
	}
	return max(0, capacity)
}

// Fits reports whether the node has space for another allocation that reserves the given bytes.
func (c *Config) Fits(s Space, allocs []Alloc, bytes int64) bool {
	for _, a := range allocs {
		if a.Phase == Running {
			bytes += a.Reserved
		}
	}
	return bytes <= c.Capacity(s, allocs)
}

// NextToDelete returns the index of the finished allocation whose files should be deleted, or -1. allocs must be in the
// order in which they finished.
func (c *Config) NextToDelete(s Space, allocs []Alloc) int {
	var unwritten int64
	for _, a := range allocs {
		switch a.Phase {
		case Running:
			unwritten += a.Reserved - a.usedReservation()
		case Deleting:
			s.Free.add(a.Dir)
		}
	}

	freePercent := int64(100-c.GCPercent) % 100
	minBytes := min(4<<20, s.Total.Bytes/1000)
	for _, g := range []goal{
		{of: bytesOf, free: c.Reserved + unwritten + nextRun(allocs), minSize: minBytes},
		{of: bytesOf, free: s.Total.Bytes / 100 * freePercent, minSize: minBytes},
		{of: inodesOf, free: s.Total.Inodes / 100 * freePercent, minSize: 100},
	} {
		if i := g.next(s, allocs); i >= 0 {
			return i
		}
	}
	return -1
}

// nextRun returns the bytes that any of the finished allocations needs to run again.
func nextRun(allocs []Alloc) (need int64) {
	replaced := map[string]bool{}
	for _, a := range allocs {
		if a.Phase == Running {
			replaced[a.Slot] = true
		}
	}

	var largest int64
	for _, a := range allocs {
		if !replaced[a.Slot] {
			need = max(need, a.Reserved-a.usedReservation())
		}
		if a.Phase == Finished { // more than the reservation is expected only if two allocations have written that much
			need, largest = max(need, min(largest, a.Dir.Bytes)), max(largest, a.Dir.Bytes)
		}
	}
	return need
}

func bytesOf(s Size) int64  { return s.Bytes }
func inodesOf(s Size) int64 { return s.Inodes }

// goal is an amount of bytes or inodes to keep free.
type goal struct {
	of      func(Size) int64
	free    int64
	minSize int64 // smaller allocations are not worth deleting
}

// next returns the oldest of the large finished allocations, or -1 if the goal is met or deleting would hardly help.
func (g goal) next(s Space, allocs []Alloc) int {
	deletable := func(a Alloc) bool { return a.Phase == Finished && g.of(a.Dir) >= g.minSize }
	var sum, largest int64
	for _, a := range allocs {
		if deletable(a) {
			sum, largest = sum+g.of(a.Dir), max(largest, g.of(a.Dir))
		}
	}

	free := g.of(s.Free)
	helps := free+sum >= g.free || sum >= free/10
	if free >= g.free || !helps {
		return -1
	}
	return slices.IndexFunc(allocs, func(a Alloc) bool { return deletable(a) && g.of(a.Dir) >= largest/2 })
}
