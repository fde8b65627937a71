package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// scalingTimeout limits each wait of the scaling benchmarks that is not measured. It allows for a busy host.
const scalingTimeout = 5 * time.Minute

// scalingPart is one measurement of the scaling benchmark. It gets a cluster of its own.
type scalingPart struct {
	name    string
	nodes   int
	measure func(*scalingBench, context.Context) error
}

// scalingBench measures a cluster that runs containers.
type scalingBench struct {
	*bench
	bed   *testbed.Testbed
	image string // path of the archive
}

func scalingFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	only := f.String("only", "", "take only this measurement: step, wake or usage")
	tasks := f.Int("tasks", 100, "number of idle tasks whose usage is collected")
	return func(ctx context.Context) error {
		parts := slices.DeleteFunc([]scalingPart{
			{"step", 3, (*scalingBench).measureLoadStep},
			{"wake", 3, (*scalingBench).measureWake},
			{"usage", 1, func(s *scalingBench, ctx context.Context) error { return s.measureCollection(ctx, *tasks) }},
		}, func(p scalingPart) bool { return *only != "" && p.name != *only })
		switch {
		case len(parts) == 0:
			return fmt.Errorf("unknown measurement %q: --only takes step, wake or usage", *only)
		case *tasks < 1:
			return errors.New("--tasks must be at least 1")
		case testbed.OuterUID() != 0:
			return errors.New("the scaling benchmark runs containers: run it as root")
		}
		image, err := testbed.WriteImage(b.hello, b.dir, "hello")
		if err != nil {
			return err
		}
		for _, p := range parts {
			if partErr := p.run(ctx, b, image); partErr != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", p.name, partErr))
			}
			if ctx.Err() != nil {
				break
			}
		}
		return err
	}
}

func (p scalingPart) run(ctx context.Context, b *bench, image string) error {
	o := testbed.Options{Dir: filepath.Join(b.dir, p.name), Drover: b.drover, Servers: p.nodes,
		Driver: testbed.DriverContainerd}
	return testbed.With(ctx, o, scalingTimeout, func(bed *testbed.Testbed) error {
		s := &scalingBench{bench: b, bed: bed, image: image}
		if err := s.loadImage(ctx); err != nil {
			return err
		}
		return p.measure(s, ctx)
	})
}

func (s *scalingBench) api() *api.Client { return s.bed.Nodes[0].API }

// ingresses returns the address of each node's ingress.
func (s *scalingBench) ingresses() (addrs []string) {
	for _, n := range s.bed.Nodes {
		addrs = append(addrs, n.IP.String())
	}
	return addrs
}

// helloJob is a job of the example program. Its verbs are the ID, the type, the group's blocks, the image and the value
// of HELLO_WORK.
const helloJob = `job %q {
  type = %q
  group "g" {
    update {
      min_healthy_time = "1s"
    }
    network {
      mode = "bridge"
      port "http" {}
    }
    %s
    task "hello" {
      driver = "docker"
      config {
        image = "file://%s"
      }
      env {
        HELLO_WORK = %q
      }
      resources {
        cpu    = 10
        memory = 64
      }
    }
  }
}`

// register registers a helloJob.
func (s *scalingBench) register(ctx context.Context, id, jobType, blocks, work string) error {
	return testbed.Register(ctx, s.api(), fmt.Sprintf(helloJob, id, jobType, blocks, s.image, work))
}

// loadImage runs a container on every node, so that no measurement includes unpacking the image.
func (s *scalingBench) loadImage(ctx context.Context) error {
	if err := s.register(ctx, "image", "system", "", ""); err != nil {
		return err
	}
	if err := s.waitProcesses(ctx, len(s.bed.Nodes)); err != nil {
		return err
	}
	return s.purge(ctx, "image")
}

// purge removes the only job, and waits until its processes have exited.
func (s *scalingBench) purge(ctx context.Context, id string) error {
	if _, err := s.api().StopJob(ctx, id, true, api.WriteOptions{}); err != nil {
		return err
	}
	return s.waitProcesses(ctx, 0)
}

// processes returns the number of processes of the example program on all nodes.
func (s *scalingBench) processes() (count int) {
	for _, n := range s.bed.Nodes {
		count += len(testbed.Named(n.Processes(), filepath.Base(s.hello)))
	}
	return count
}

func (s *scalingBench) waitProcesses(ctx context.Context, want int) error {
	return poll(ctx, func(context.Context) error {
		if got := s.processes(); got != want {
			return fmt.Errorf("%d tasks are running, want %d", got, want)
		}
		return nil
	})
}

// poll waits until check succeeds.
func poll(ctx context.Context, check func(context.Context) error) error {
	_, err := waitfor.Poll(ctx, scalingTimeout, 500*time.Millisecond, check)
	return err
}
