package speed

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// nominal is the time of the workload on the machine that limits are stated for. It spans several of the kernel's
	// time slices, because a shorter workload would often finish without waiting for a CPU.
	nominal = 20 * time.Millisecond
	// maxSlowdown keeps a limit finite when the code under test is what overloads the host.
	maxSlowdown = 20
)

// Check returns an error if took, a real time, exceeds the scaled limit.
func Check(took, limit time.Duration) error { return check(took, limit, maxSlowdown*limit, realTime) }

// CheckCapped is like Check, but never allows more than ceiling. With a ceiling below a timer of the code under test,
// it shows on any host that the code did not wait for that timer.
func CheckCapped(took, limit, ceiling time.Duration) error {
	return check(took, limit, ceiling, realTime)
}

// CheckCPU returns an error if took, a CPU time, exceeds the scaled limit.
func CheckCPU(took, limit time.Duration) error {
	return check(took, limit, maxSlowdown*limit, ReferenceCPU)
}

// Scale runs the workload, and returns a scaled real time. It is for timeouts that must be set in advance.
func Scale(limit time.Duration) time.Duration { return scale(limit, realTime()) }

// ScaleCPU runs the workload, and returns a scaled CPU time.
func ScaleCPU(limit time.Duration) time.Duration { return scale(limit, ReferenceCPU()) }

// ReferenceCPU returns the CPU time of the workload, as the median of five runs.
func ReferenceCPU() time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	times := make([]time.Duration, 5)
	for i := range times {
		times[i] = measure(unix.CLOCK_THREAD_CPUTIME_ID)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func realTime() time.Duration { return measure(unix.CLOCK_MONOTONIC) }

func check(took, limit, ceiling time.Duration, reference func() time.Duration) error {
	if took <= min(limit, ceiling) {
		return nil
	}

	if allowed := min(scale(limit, reference()), ceiling); took > allowed {
		return fmt.Errorf("took %s, want at most %s (%s before scaling to this host)", took, allowed, limit)
	}
	return nil
}

func scale(limit, reference time.Duration) time.Duration {
	slowdown := min(float64(reference)/float64(nominal), maxSlowdown)
	return max(limit, time.Duration(slowdown*float64(limit)).Round(time.Millisecond))
}

// measure times the workload, which sorts pseudorandom numbers. The race detector instruments that, unlike a hash
// function in assembly, and its cost does not depend on the size of the heap.
func measure(clock int32) time.Duration {
	numbers := rand.New(rand.NewPCG(1, 1)).Perm(140_000)

	start := read(clock)
	slices.Sort(numbers)
	return read(clock) - start
}

func read(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(err) // only an unknown clock fails
	}
	return time.Duration(t.Nano())
}
