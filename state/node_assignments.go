package state

import (
	"strconv"

	"github.com/cespare/xxhash/v2"
)

// Digest summarizes a set of allocations as their count and the sum of their ID hashes. It is independent of order, so
// the server and the node can each update theirs incrementally. The hash is not cryptographic. The zero value is the
// digest of the empty set.
type Digest struct {
	Count int
	Sum   uint64
}

// With returns the digest with an allocation added.
func (d Digest) With(allocID string) Digest {
	return Digest{Count: d.Count + 1, Sum: d.Sum + xxhash.Sum64String(allocID)}
}

// Without returns the digest with an allocation removed.
func (d Digest) Without(allocID string) Digest {
	return Digest{Count: d.Count - 1, Sum: d.Sum - xxhash.Sum64String(allocID)}
}

// Orders summarizes a node's assignments. Like Held, it is derived from the rows. Its indexes are local to this server
// and are neither saved nor compared.
type Orders struct {
	Run     Digest // the allocations that should run, see Alloc.IsToRun
	At      uint64 // Raft index of the last change that must be sent to the node
	Stopped uint64 // Raft index at which an allocation was last stopped
	// Ended is the Raft index at which the node last reported a member of Run as terminal. That change need not be sent
	// to the node immediately.
	Ended uint64
	Moved uint64 // Raft index of the last in-place update of a member of Run
}

// IsToRun reports whether the allocation should be running: its desired status is run and it is not terminal.
func (a *Alloc) IsToRun() bool { return a.DesiredStatus == DesiredRun && !a.TerminalClient() }

// skipsShutdownDelay reports whether the allocation is stopping without its shutdown_delay.
func (a *Alloc) skipsShutdownDelay() bool {
	return a != nil && a.NoShutdownDelay && !a.IsToRun() && !a.TerminalClient()
}

// OrdersOf returns the summary of a node's assignments, even if the node is down.
func (s *Snapshot) OrdersOf(nodeID string) Orders { return s.HeldOn(nodeID).Orders }

// afterChange returns the summary after row replaces old. Either may be nil.
func (o Orders) afterChange(index uint64, old, row *Alloc) Orders {
	ran := old != nil && old.IsToRun()
	runs := row != nil && row.IsToRun()
	if runs {
		o.Moved = max(o.Moved, row.InPlace)
	}
	switch {
	case runs && !ran:
		o.Run, o.At = o.Run.With(row.ID), index
	case runs && row.InPlace > old.InPlace:
		o.At = index
	case ran && !runs:
		o.Run = o.Run.Without(old.ID)
		if row != nil && row.DesiredStatus == DesiredRun {
			o.Ended = index
		} else {
			o.At, o.Stopped = index, index
		}
	case row.skipsShutdownDelay() && !old.skipsShutdownDelay(): // even if it was already stopping
		o.At, o.Stopped = index, index
	}
	return o
}

// CopyName returns the name of the allocation with the given index in a job's group.
func CopyName(jobID, group string, index int) string {
	return jobID + "." + group + "[" + strconv.Itoa(index) + "]"
}
