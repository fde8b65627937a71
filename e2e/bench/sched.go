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

// Targets for jobs of the shapes plain and constraint on targetNodes nodes.
const (
	targetNodes  = 5000
	targetSingle = 150 // µs of CPU time per allocation, for jobs with one allocation
	targetLarge  = 8   // the same, for jobs with 100 or more
	targetFit    = 0.2 // percentage points between the scheduler's packing and an exhaustive best fit
)

// schedFlags sets up the benchmark of the scheduler, which runs it as the leader does: incrementally, from the snapshot
// that the previous plan produced. The time to apply the plans is not counted.
func schedFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	nodes := f.Int("nodes", targetNodes, "nodes")
	only := f.String("shape", strings.Join(shapes, ","), "placement rules of the jobs, separated by commas")
	counts := f.String("count", "1,100,1000",
		fmt.Sprintf("numbers of allocations per job, separated by commas; each case places %d in total", placements))
	return func(ctx context.Context) error {
		if *nodes < 1 {
			return errors.New("--nodes must be at least 1")
		}
		for _, shape := range strings.Split(*only, ",") {
			if !slices.Contains(shapes, shape) {
				return fmt.Errorf("unknown shape %q; choose from %s", shape, strings.Join(shapes, ", "))
			}
			for _, text := range strings.Split(*counts, ",") {
				count, err := strconv.Atoi(text)
				if err != nil || count < 1 || count > placements {
					return fmt.Errorf("--count must list numbers from 1 to %d, got %q", placements, text)
				}
				if err := measureRow(ctx, b, *nodes, shape, count); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// measureRow measures jobs of one shape and size.
func measureRow(ctx context.Context, b *bench, nodes int, shape string, count int) error {
	name := fmt.Sprintf("%s-%d", shape, count)
	cpu := b.newResult(name, "µs")
	simple := shape == "plain" || shape == "constraint"
	switch {
	case !simple || nodes != targetNodes:
	case count == 1:
		cpu.direction, cpu.target = atMost, targetSingle
	case count >= 100:
		cpu.direction, cpu.target = atMost, targetLarge
	}
	var fit *result
	if simple {
		fit = b.newTarget(name+"-packing", "points from best fit", atMost, targetFit)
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
	logf("%s: %v µs per allocation", name, cpu.value())
	return nil
}

// measurePlanner places jobs. It returns the CPU time, and by how many percentage points the used nodes are fuller than
// after an exhaustive search for the best fit.
func measurePlanner(nodes int, shape string, jobs, count int) (cpu time.Duration, points float64) {
	fx := newFixture(nodes)
	// The first pass over the nodes in a leader's term is not counted.
	_, cur, _ := sched.Reconcile(fx.store.Snapshot(), sched.NewCursor(sched.Options{}), fx.now)
	best := binsOf(fx.store.Snapshot(), nodes)
	fx.submit(shape, jobs, count)
	runtime.LockOSThread() // the CPU time is measured per thread
	defer runtime.UnlockOSThread()
	perByte := gcCost()
	var allocated uint64
	for placed := 0; placed < jobs*count; {
		before := allocatedBytes()
		begin := cpuTime(unix.CLOCK_THREAD_CPUTIME_ID)
		cmds, next, _ := sched.Reconcile(fx.store.Snapshot(), cur, fx.now)
		cpu += cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - begin
		allocated += allocatedBytes() - before
		cur = next
		if len(cmds) == 0 {
			panic(fmt.Sprintf("%d of %d allocations were placed", placed, jobs*count))
		}
		result := fx.apply(cmds[0].(state.ApplyPlan)).(state.PlanResult)
		if len(result.Dropped) > 0 {
			panic(fmt.Sprintf("a placement was rejected: %+v", result.Dropped[0]))
		}
		placed += result.Placed
	}
	cpu += time.Duration(perByte * float64(allocated))
	if shape == "plain" || shape == "constraint" {
		exhaustiveFit(best, shape == "constraint", jobs, count)
		points = packing(binsOf(fx.store.Snapshot(), nodes)) - packing(best)
	}
	return cpu, points
}

// gcCost returns the garbage collector's cost per allocated byte, in nanoseconds. The collector scans the live heap
// each time that the same amount has been allocated.
func gcCost() (perByte float64) {
	runtime.GC() // finishes any cycle in progress
	before := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
	runtime.GC()
	used := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID) - before
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(used) / float64(m.HeapAlloc)
}

func allocatedBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// cpuTime returns the CPU time of this process or thread.
func cpuTime(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(err) // Linux always has these clocks
	}
	return time.Duration(t.Nano())
}
