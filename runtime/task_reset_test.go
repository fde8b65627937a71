package runtime_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// layerDriver counts the calls that keep a task's files, and those that delete them.
type layerDriver struct {
	runtime.Driver
	resets, removals atomic.Int32
}

func (d *layerDriver) Reset(ctx context.Context, id runtime.TaskID) error {
	d.resets.Add(1)
	return d.Driver.Remove(ctx, id)
}

func (d *layerDriver) Remove(ctx context.Context, id runtime.TaskID) error {
	d.removals.Add(1)
	return d.Driver.Remove(ctx, id)
}

func TestFilesOfAComposeContainerLastAsLongAsTheAllocation(t *testing.T) {
	for _, compose := range []bool{true, false} {
		withHarness(t, func(t *testing.T, h *harness) {
			d := &layerDriver{}
			h.configure = func(c *runtime.Config) {
				d.Driver, c.Drivers = h.driver, map[string]runtime.Driver{"containerd": d}
			}
			h.reopen()

			config := conf{"docker_defaults": compose, "run_for": "1m"}
			h.run(service(state.Task{Name: "t", Driver: "docker", Config: config}))
			h.sleep(90 * time.Second)
			resets, removals := d.resets.Load(), d.removals.Load()
			if (resets == 1) != compose || resets+removals != 1 {
				t.Errorf("docker_defaults = %v: a restart took %d resets and %d removals", compose, resets, removals)
			}

			h.stop(allocID)
			h.sleep(time.Minute)
			if d.removals.Load() == 0 {
				t.Errorf("docker_defaults = %v: the files outlast the allocation", compose)
			}
		})
	}
}
