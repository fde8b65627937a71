package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// Bounds of plain jobs and those with a constraint, on a fleet of boundNodes.
const (
	boundNodes  = 5000
	boundSingle = 150 // µs of processor time for each allocation of jobs of one
	boundLarge  = 8   // the same, of jobs of 100 and more
	boundFit    = 0.2 // percentage points between how it packs and the best fit for each allocation
)

// schedFlags measures the planner as the leader runs it: from the snapshot that the last plan led to, moved forward by
// what changed. What applies the plans in between is not counted.
func schedFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.repeated(f)
	nodes := f.Int("nodes", boundNodes, "nodes")
	only := f.String("shape", strings.Join(shapes, ","), "what jobs ask for")
	counts := f.String("count", "1,100,1000", fmt.Sprintf("allocations of each job; there are %d in all", placements))
	return func(ctx context.Context) error {
		if *nodes < 1 {
			return errors.New("--nodes wants 1 or more")
		}
		for _, shape := range strings.Split(*only, ",") {
			if !slices.Contains(shapes, shape) {
				return fmt.Errorf("there is no shape %q; there are %s", shape, strings.Join(shapes, ", "))
			}
			for _, text := range strings.Split(*counts, ",") {
				count, err := strconv.Atoi(text)
				if err != nil || count < 1 || count > placements {
					return fmt.Errorf("--count wants numbers from 1 to %d, not %q", placements, text)
				}
				if err := measureRow(ctx, b, *nodes, shape, count); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// measureRow measures one shape and size of jobs.
func measureRow(ctx context.Context, b *bench, nodes int, shape string, count int) error {
	name := fmt.Sprintf("%s-%d", shape, count)
	cpu := b.figure(name, "µs")
	simple := shape == "plain" || shape == "constraint"
	switch {
	case !simple || nodes != boundNodes:
	case count == 1:
		cpu.sense, cpu.bound = atMost, boundSingle
	case count >= 100:
		cpu.sense, cpu.bound = atMost, boundLarge
	}
	var fit *figure
	if simple {
		fit = b.bound(name+"-packing", "points from best fit", atMost, boundFit)
	}
	for range b.runs {
		if err := ctx.Err(); err != nil {
			return err
		}
		used, points := measurePlanner(nodes, shape, placements/count, count)
		cpu.add(float64(used.Nanoseconds()) / 1000 / float64(placements/count*count))
		if simple {
			fit.add(math.Abs(points))
		}
	}
	say("%s: %v µs for each allocation", name, cpu.value())
	return nil
}

// measurePlanner places jobs, and answers the processor time and how many percentage points fuller the nodes in use are
// than after an exhaustive search for the best fit.
func measurePlanner(nodes int, shape string, jobs, count int) (cpu time.Duration, points float64) {
	w := newWorld(nodes)
	// A term's first look at the fleet is not counted.
	_, cur, _ := sched.Reconcile(w.store.Snapshot(), sched.NewCursor(sched.Options{}), w.now)
	best := placesOf(w.store.Snapshot(), nodes)
	w.submit(shape, jobs, count)
	runtime.LockOSThread() // its processor time is counted
	defer runtime.UnlockOSThread()
	perByte := collectorCost()
	var allocated uint64
	for placed := 0; placed < jobs*count; {
		before := allocatedBytes()
		began := processor(unix.CLOCK_THREAD_CPUTIME_ID)
		cmds, next, _ := sched.Reconcile(w.store.Snapshot(), cur, w.now)
		cpu += processor(unix.CLOCK_THREAD_CPUTIME_ID) - began
		allocated += allocatedBytes() - before
		cur = next
		if len(cmds) == 0 {
			panic(fmt.Sprintf("%d of %d allocations were placed", placed, jobs*count))
		}
		result := w.apply(cmds[0].(state.ApplyPlan)).(state.PlanResult)
		if len(result.Dropped) > 0 {
			panic(fmt.Sprintf("an allocation was refused: %+v", result.Dropped[0]))
		}
		placed += result.Placed
	}
	cpu += time.Duration(perByte * float64(allocated))
	if shape == "plain" || shape == "constraint" {
		exhaust(best, shape == "constraint", jobs, count)
		points = packing(placesOf(w.store.Snapshot(), nodes)) - packing(best)
	}
	return cpu, points
}

// collectorCost is what each byte that is allocated costs the collector: it goes through all that lives each time that
// as much was allocated.
func collectorCost() (perByte float64) {
	runtime.GC() // also ends what is under way
	before := processor(unix.CLOCK_PROCESS_CPUTIME_ID)
	runtime.GC()
	used := processor(unix.CLOCK_PROCESS_CPUTIME_ID) - before
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(used) / float64(m.HeapAlloc)
}

func allocatedBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// processor is the processor time of this process or thread.
func processor(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(err) // the clocks are Linux's own
	}
	return time.Duration(t.Nano())
}
