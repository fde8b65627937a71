package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// The autoscaled service and its load.
const (
	searchHost       = "search.example.com"
	requestsPerAlloc = 20
	searchRate       = 95 // requests per second
	searchAllocs     = 5  // what searchRate needs
)

// searchJob is a service that scales with its requests.
const searchJob = `job "search" {
  group "web" {
    scaling {
      min = 1
      max = 10

      policy {
        requests = %d
      }
    }

    update {
      min_healthy_time = "1s"
    }

    network {
      port "http" {}
    }

    service {
      name = "search"
      port = "http"

      ingress {
        hosts = [%q]
      }
    }

    task "search" {
      %s

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
`

// scaleUnderLoad runs a service with one allocation, and sends requests until the autoscaler has added the allocations
// that they need. No request may fail.
func (d *demo) scaleUnderLoad(ctx context.Context) error {
	if !d.hasIngress() {
		return nil
	}
	d.printStep("Running a service that scales automatically: one allocation for every %d requests per second.",
		requestsPerAlloc)
	ingresses, err := d.runSearchJob(ctx)
	if err != nil {
		return err
	}
	d.printStep("Clients start sending %d requests per second to its only allocation.", searchRate)
	loadCtx, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	start, requests, responding := time.Now(), 0, map[string]bool{}
	caller.Load(loadCtx, ingresses, searchHost, searchRate, func(r caller.Result) {
		requests++
		if r.Err == nil {
			responding[r.Alloc] = true
		} else if err == nil {
			err = fmt.Errorf("request %d for %s failed: %w", requests, searchHost, r.Err)
		}
		if err != nil || len(responding) >= searchAllocs {
			stop()
		}
	})
	if err != nil {
		return err
	}
	if len(responding) < searchAllocs {
		return fmt.Errorf("%d allocations have responded under load, want %d", len(responding), searchAllocs)
	}
	d.printStep("After %.1f s, the service has grown and %d allocations share the load. All %d requests succeeded.",
		time.Since(start).Seconds(), len(responding), requests)
	return d.runCommand(ctx, d.bed.Nodes[0], "job", "scaling-events", "search")
}

// runSearchJob runs the service, waits until every node's ingress serves it, and returns their addresses.
func (d *demo) runSearchJob(ctx context.Context) (ingresses []string, err error) {
	driver, err := d.driverConfig()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(d.dir, "search.nomad.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, searchJob, requestsPerAlloc, searchHost, driver), 0o644); err != nil {
		return nil, err
	}
	if err := d.runCommand(ctx, d.bed.Nodes[0], "job", "run", file); err != nil {
		return nil, err
	}
	for _, n := range d.bed.RunningNodes() {
		if _, err := waitfor.Poll(ctx, 20*time.Second, 200*time.Millisecond, func(ctx context.Context) error {
			return caller.Get(ctx, n.IP.String(), searchHost).Err
		}); err != nil {
			return nil, fmt.Errorf("send a request to %s for http://%s/: %w", n.Name, searchHost, err)
		}
		ingresses = append(ingresses, n.IP.String())
	}
	return ingresses, nil
}
