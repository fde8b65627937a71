package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/e2e/caller"
)

const (
	baseRate, stepRate = 20, 200 // requests per second
	baseLength         = 6 * time.Second
	stepLength         = 30 * time.Second
	// Latency is normal in a second if at most maxSlowShare of its requests fail or take longer than normalLatency.
	normalLatency = 500 * time.Millisecond
	maxSlowShare  = 0.05
	// minNormalLength is how long latency must have been normal at the end of a run.
	minNormalLength = 5 * time.Second
)

// stepWork gives an allocation a capacity of 20 requests per second. The target in stepBlocks is 60% of that.
const stepWork = "50ms"

// stepBlocks has a TCP check, because an HTTP check would wait in the queue of an overloaded allocation.
const stepBlocks = `
    scaling {
      min = 2
      max = 30
      policy {
        requests = 12
      }
    }
    service {
      name = %q
      port = "http"
      ingress {
        hosts = [%q]
      }
      check {
        type     = "tcp"
        interval = "1s"
        timeout  = "1s"
      }
    }`

// measureLoadStep measures how long latency takes to return to normal after the load has risen tenfold.
func (s *scalingBench) measureLoadStep(ctx context.Context) error {
	recovery := s.newTarget("load-step", "s", atMost, 15)
	allocs := s.newResult("load-step-allocations", "allocations")
	for run := range s.runs {
		id := fmt.Sprintf("step-%d", run+1)
		host := id + ".example.com"
		if err := s.register(ctx, id, "service", fmt.Sprintf(stepBlocks, id, host), stepWork); err != nil {
			return err
		}
		if err := poll(ctx, func(ctx context.Context) error {
			if slow := slowUntil(s.sendLoad(ctx, host, baseRate, baseLength)); slow > 0 {
				return fmt.Errorf("latency is not normal at %d requests per second", baseRate)
			}
			return ctx.Err()
		}); err != nil {
			return err
		}
		if err := s.waitProcesses(ctx, 2); err != nil {
			return err
		}
		logf("raising the load from %d to %d requests per second for %s", baseRate, stepRate, stepLength)
		start, results := s.sendLoad(ctx, host, stepRate, stepLength)
		if err := ctx.Err(); err != nil {
			return err
		}
		recordStep(recovery, start, results)
		allocs.add(float64(s.processes()))
		if err := s.purge(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// recordStep adds a run to recovery. A service that stays slow misses the target, and one that keeps failing is wrong.
func recordStep(recovery *result, start time.Time, results []caller.Result) {
	const deadline = stepLength - minNormalLength
	failedLate := func(r caller.Result) bool { return r.Err != nil && r.Sent.Sub(start) >= deadline }

	slow := slowUntil(start, results)
	recovery.add(slow.Seconds())

	switch {
	case slow == 0:
		recovery.failure = "the load did not overload the service"
	case slow > deadline && slices.ContainsFunc(results, failedLate):
		recovery.failure = fmt.Sprintf("requests still failed after %s", deadline)
	case slow > deadline:
		logf("latency did not return to normal within %s", deadline)
	}
}

// sendLoad sends requests for the given time, and returns when it started and their results.
func (s *scalingBench) sendLoad(
	ctx context.Context, host string, perSecond int, length time.Duration,
) (start time.Time, results []caller.Result) {
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	start = time.Now()
	caller.Load(ctx, s.ingresses(), host, perSecond, func(r caller.Result) { results = append(results, r) })
	return start, results
}

// slowUntil groups requests by the second after start in which they were sent. It returns the end of the last second
// whose latency was not normal, or 0 if there is none.
func slowUntil(start time.Time, results []caller.Result) (end time.Duration) {
	sent, slow := map[time.Duration]float64{}, map[time.Duration]float64{}
	for _, r := range results {
		second := r.Sent.Sub(start).Truncate(time.Second)
		sent[second]++
		if r.Err != nil || r.Latency > normalLatency {
			slow[second]++
		}
	}
	for second, n := range slow {
		if n > maxSlowShare*sent[second] {
			end = max(end, second+time.Second)
		}
	}
	return end
}
