package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// checkedService makes the watched job a service with a health check.
const checkedService = `update {
      max_parallel     = 3
      min_healthy_time = "1s"
    }
    shutdown_delay = "1s"
    service {
      name = "web"
      port = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "5s"
      }
    }`

// versionTemplate gives the task its version from a variable, and restarts it when that changes.
const versionTemplate = `template {
        destination = "secrets/app.env"
        env         = true
        data        = "{{ with nomadVar \"app/web\" }}HELLO_VERSION={{ .version }}{{ end }}"
      }`

// afterUpgrade is how long the service is watched after each agent's upgrade: a few check intervals.
const afterUpgrade = 3 * time.Second

// prepareServing runs a service with a check and a variable on released agents.
func prepareServing(ctx context.Context, r *rig) error {
	if err := errors.Join(prepareWrites(ctx, r), r.putVersion(ctx, "before")); err != nil {
		return err
	}
	w := testbed.Job{Count: 2 * len(r.bed.Nodes), Env: numberedLines(), Group: checkedService, Task: versionTemplate}
	if err := r.start(ctx, w); err != nil {
		return err
	}
	if err := r.bed.Nodes[0].Do(ctx, "job", "wait", "--for", "healthy", jobID); err != nil {
		return err
	}
	return r.waitServing(ctx, r.allocCount)
}

func (r *rig) putVersion(ctx context.Context, version string) error {
	return r.bed.Nodes[0].Do(ctx, "var", "put", "--force", "app/web", "version="+version)
}

// checkLevel returns an error unless the cluster has the given feature level.
func (r *rig) checkLevel(ctx context.Context, want int) error {
	leader, err := r.bed.Leader(ctx)
	if err != nil {
		return err
	}
	self, err := leader.API.AgentSelf(ctx)
	if err == nil && self.Stats["state"]["level"] != strconv.Itoa(want) {
		err = fmt.Errorf("the cluster is at feature level %q, want %d", self.Stats["state"]["level"], want)
	}
	return err
}

// upgradeServing runs upgrade while every node sends requests to the service. No request may fail, and no allocation
// may leave the service.
func upgradeServing(ctx context.Context, r *rig, run int) (took time.Duration, err error) {
	watching, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	fewest := r.allocCount
	wg.Go(func() {
		for i := 0; pause.For(watching, 50*time.Millisecond) == nil; i++ {
			n := r.bed.Nodes[i%len(r.bed.Nodes)]
			if s, err := n.API.FindService(watching, "web", api.QueryOptions{}); err == nil { // its agent may be down
				fewest = min(fewest, s.Serving)
			}
		}
	})
	err = r.withTraffic(ctx, r.bed.Nodes, func(ctx context.Context) (err error) {
		if took, err = upgrade(ctx, r, run); err != nil {
			return err
		}
		before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
		if err != nil {
			return err
		}
		return errors.Join(pause.For(ctx, afterUpgrade), r.checkTasksAndLogs(ctx, before))
	})
	stop()
	wg.Wait()
	if err == nil && fewest < r.allocCount {
		err = fmt.Errorf("at one moment only %d of %d allocations were ready", fewest, r.allocCount)
	}
	return took, err
}

// checkUpgradedServing checks that allocations started by the release get a new value of their variable without a
// failed request.
func checkUpgradedServing(ctx context.Context, r *rig) error {
	if err := checkUpgraded(ctx, r); err != nil { // kills a task
		return err
	}
	if err := r.waitServing(ctx, r.allocCount); err != nil {
		return err
	}
	return r.withTraffic(ctx, r.bed.Nodes, func(ctx context.Context) error {
		if err := r.putVersion(ctx, "after"); err != nil {
			return err
		}
		if _, err := waitfor.Poll(ctx, 2*time.Minute, 100*time.Millisecond, func(context.Context) error {
			updated := 0
			for _, n := range r.bed.Nodes {
				for _, p := range taskProcesses(n) {
					if p.Getenv("HELLO_VERSION") == "after" {
						updated++
					}
				}
			}
			if updated != r.allocCount {
				return fmt.Errorf("%d of %d tasks have the new value of the variable", updated, r.allocCount)
			}
			return nil
		}); err != nil {
			return err
		}
		return r.waitServing(ctx, r.allocCount)
	})
}
