package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/internal/pause"
)

const (
	wakeHost = "wake.example.com"
	// wakeDelay lets the nodes finish removing the previous allocation.
	wakeDelay = 3 * time.Second
)

const wakeBlocks = `
    scaling {
      min = 0
      max = 1
      policy {
        requests = 50
        idle     = "2s"
      }
    }
    service {
      name = "wake"
      port = "http"
      ingress {
        hosts = ["` + wakeHost + `"]
      }
      check {
        type     = "http"
        path     = "/"
        interval = "10s"
        timeout  = "2s"
      }
    }`

// measureWake measures the latency of a request to a service that has scaled to zero. Each run uses the next node's
// ingress.
func (s *scalingBench) measureWake(ctx context.Context) error {
	latency := s.newTarget("first-response", "s", atMost, 1.5)
	if err := s.register(ctx, "wake", "service", wakeBlocks, ""); err != nil {
		return err
	}
	for run := range s.runs {
		logf("waiting for the service to scale to zero")
		if err := s.waitAsleep(ctx); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, scalingTimeout)
		r := caller.Get(limited, s.ingresses()[run%len(s.bed.Nodes)], wakeHost)
		cancel()
		if r.Err != nil {
			return fmt.Errorf("the request that wakes the service failed: %w", r.Err)
		}
		latency.add(r.Latency.Seconds())
	}
	return nil
}

// waitAsleep waits until the service is sleeping and has no process.
func (s *scalingBench) waitAsleep(ctx context.Context) error {
	if err := poll(ctx, func(ctx context.Context) error {
		job, _, err := s.api().Job(ctx, "wake", api.QueryOptions{})
		if err == nil && (!job.JobSummary.Summary["g"].Sleeping || s.processes() > 0) {
			err = errors.New("the service is awake")
		}
		return err
	}); err != nil {
		return err
	}
	return pause.For(ctx, wakeDelay)
}
