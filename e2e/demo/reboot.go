package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// shopHost is the host name of the service with a health check.
const shopHost = "shop.example.com"

// shopJob is a service with a health check that runs on one node.
const shopJob = `job "shop" {
  constraint {
    attribute = "${node.unique.name}"
    value     = %q
  }

  group "web" {
    update {
      min_healthy_time = "1s"
    }

    restart {
      delay = "1s"
    }

    network {
      port "http" {}
    }

    service {
      name = "shop"
      port = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "1s"
      }

      ingress {
        hosts = [%q]
      }
    }

    task "shop" {
      %s

      env {
        HELLO_NODE = "${node.unique.name}"
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
`

// rebootNode powers the failed node on, runs a service with a health check on it, and reboots it. The service must
// receive traffic again.
func (d *demo) rebootNode(ctx context.Context) error {
	node, other := d.failedNode, d.bed.RunningNodes()[0]
	d.printStep("Powering %s back on and running a service with a health check on it.", node.Name)
	if err := node.PowerOn(); err != nil {
		return err
	}
	if _, err := d.bed.WaitReady(ctx, time.Minute); err != nil {
		return err
	}
	driver, err := d.driverConfig()
	if err != nil {
		return err
	}
	file := filepath.Join(d.dir, "shop.nomad.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, shopJob, node.Name, shopHost, driver), 0o644); err != nil {
		return err
	}
	if err := d.runCommand(ctx, other, "job", "run", file); err != nil {
		return err
	}
	before, err := d.waitShopReady(ctx, other, 0)
	if err != nil {
		return err
	}

	d.printStep("Rebooting %s: its agent and the service's only allocation are killed.", node.Name)
	start := time.Now()
	if err := node.Reboot(); err != nil {
		return err
	}
	after, err := d.waitShopReady(ctx, other, before.started)
	if err != nil {
		return fmt.Errorf("after the reboot of %s: %w", node.Name, err)
	}
	d.printStep("After %.1f s, the health check passes and the service receives traffic again: allocation %s on %s "+
		"responds.",
		time.Since(start).Seconds(), after.Alloc[:8], after.Node)
	return d.runCommand(ctx, other, "service", "info", "shop")
}

// shopRun is one run of the service's task.
type shopRun struct {
	testbed.Reply
	started int64
}

// waitShopReady waits until a run of the task that started after the given time is ready and responds. If the nodes
// have an ingress, the request goes through the ingress of via.
func (d *demo) waitShopReady(ctx context.Context, via *testbed.Node, after int64) (run shopRun, err error) {
	_, err = waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := via.API.JobAllocations(ctx, "shop", api.QueryOptions{})
		if err != nil {
			return err
		}
		for _, a := range allocs {
			run.started = max(run.started, a.TaskStates["shop"].StartedAt)
		}
		if run.started <= after {
			return errors.New("the task has not started")
		}
		ready, _, err := via.API.Service(ctx, "shop", false, api.QueryOptions{})
		if err != nil {
			return err
		}
		if len(ready) == 0 {
			return errors.New("the service has no ready allocation")
		}
		addr := fmt.Sprintf("%s:%d", ready[0].Address, ready[0].Port)
		if d.hasIngress() {
			addr = via.IP.String()
		}
		if run.Reply, err = testbed.Get(ctx, addr, shopHost); err == nil && run.Alloc != ready[0].AllocID {
			err = fmt.Errorf("allocation %q responds, want %s", run.Alloc, ready[0].AllocID)
		}
		return err
	})
	return run, err
}
