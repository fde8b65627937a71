package footprint

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// A process is idle if it allocates less than idleBytes in an interval.
	interval  = 4 * time.Second
	idleBytes = 2 << 20
	// restIntervals limits the CPU time that is spent on freeing small amounts.
	restIntervals = 8
	// idleRestIntervals applies instead if the process has stayed idle. The runtime would collect after two minutes.
	idleRestIntervals = 28
)

// Minimize frees the garbage of this process whenever it is idle and has grown. The first time, it also unmaps the
// pages of the binary, most of which only startup needed. It never returns.
func Minimize() {
	unmapOnce := sync.OnceFunc(unmapBinary)
	var h history
	for {
		time.Sleep(pause.Align(interval))
		if !h.shouldFree(readUsage()) {
			continue
		}

		if h.wasBusy {
			runtime.GC() // a sync.Pool keeps its buffers for one more collection
		}
		debug.FreeOSMemory()
		unmapOnce()

		u := readUsage()
		h = history{allocated: u.allocated, lowest: u.held}
	}
}

// usage is the memory usage of the Go runtime in bytes.
type usage struct {
	allocated uint64 // since the process started
	held      uint64 // mapped and not returned to the kernel
}

func readUsage() usage {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	return usage{allocated: s[0].Value.Uint64(), held: s[1].Value.Uint64() - s[2].Value.Uint64()}
}

// history summarizes the usage since memory was last freed.
type history struct {
	allocated uint64 // at the last observation
	lowest    uint64 // the fewest bytes held; 0 before memory is first freed
	intervals int
	wasBusy   bool
}

// shouldFree records the usage after an interval, and reports whether to free memory now. The growth that it requires
// is relative, because the cost of a collection is proportional to the heap.
func (h *history) shouldFree(u usage) bool {
	recent := u.allocated - h.allocated
	h.allocated, h.lowest = u.allocated, min(h.lowest, u.held)
	h.intervals++

	// The periodic scans of an idle server allocate in proportion to its state, and must not shorten the rest.
	busy := recent >= idleBytes
	if busy && recent >= h.lowest/8 {
		h.wasBusy = true
	}

	rest := idleRestIntervals
	if h.wasBusy {
		rest = restIntervals
	}

	growth := h.lowest / 8
	if h.intervals < rest {
		growth = h.lowest / 2
	}
	return !busy && u.held > h.lowest+growth
}
