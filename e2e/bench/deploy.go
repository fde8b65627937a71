package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// deployBlocks has no min_healthy_time, which is a wait that the user chooses.
const deployBlocks = `
update {
  max_parallel     = 1
  min_healthy_time = "0s"
}
service {
  name = "web"
  port = "http"
  ingress {
    hosts = ["` + pageHost + `"]
  }
  check {
    type     = "http"
    path     = "/"
    interval = "10s"
    timeout  = "2s"
  }
}`

// deployer runs containers of the example program.
type deployer interface {
	// deploy starts containers of a version, which replace those that are running. It returns when all respond.
	deploy(ctx context.Context, count int, version string) error
	// addr returns an address at which the first container responds.
	addr() string
	// remove removes all containers.
	remove(ctx context.Context) error
}

// deployBench measures what people wait for, on a secure cluster of three servers and one worker. Drover and the
// baseline use the worker's containerd, which already has the image.
type deployBench struct {
	*bench
	count   int
	verbose bool
	worker  *testbed.Node
	image   string // path of the archive
}

func deployFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	d := &deployBench{bench: b}
	f.IntVar(&d.count, "count", 20, "number of containers in the rolling update")
	f.BoolVar(&d.verbose, "verbose", false, "print the output of every deployment")
	baseline := addBaselineFlag(f, released.Level6)
	onlyRegistry := f.Bool("only-registry", false, "measure only the deployments from a registry")
	onlyEdit := f.Bool("only-edit", false, "measure only the deployment of a changed line")
	peers := f.String("peers", "bin/peers/bin", "directory with Docker's programs and docker-compose")

	return func(ctx context.Context) error {
		if d.count < 1 {
			return errors.New("--count must be at least 1")
		}
		containerd, err := exec.LookPath("containerd")
		if err != nil || testbed.OuterUID() != 0 {
			return errors.New("the deploy benchmark needs root and containerd, which `make deps-test` installs")
		}
		if !*onlyRegistry {
			if err := d.measureEdit(ctx, *peers); err != nil || *onlyEdit {
				return err
			}
		}
		if err := b.measureRegistry(ctx, *baseline); err != nil || *onlyRegistry {
			return err
		}

		if d.image, err = testbed.WriteImage(b.hello, b.dir, "hello"); err != nil {
			return err
		}

		o := testbed.Options{Dir: b.dir, Drover: b.drover, Servers: 3, Clients: 1, ServersOnly: true,
			Driver: testbed.DriverContainerd, Containerd: containerd}
		return testbed.With(ctx, o, stallTimeout, func(bed *testbed.Testbed) error {
			d.worker = bed.Nodes[o.Servers]
			return d.run(ctx, &jobDeployer{d, bed.Nodes[0]}, &ctrDeployer{deployBench: d})
		})
	}
}

func (d *deployBench) run(ctx context.Context, job *jobDeployer, plain *ctrDeployer) error {
	if err := plain.ctr(ctx, "images", "import", d.image); err != nil {
		return err
	}
	if err := errors.Join(job.deploy(ctx, 1, "0"), job.remove(ctx)); err != nil { // imports the image
		return err
	}

	if err := d.compare(ctx, "first response", firstResponse, job, plain); err != nil {
		return err
	}
	return d.compare(ctx, fmt.Sprintf("update of %d containers", d.count), d.rollingUpdate, job, plain)
}

// compare takes a measurement with Drover and with plain containerd in turn.
func (d *deployBench) compare(ctx context.Context, name string,
	measure func(context.Context, deployer) (time.Duration, error), job, plain deployer) error {
	times := map[deployer]*result{job: d.newResult(name+", Drover", "s"), plain: d.newResult(name+", containerd", "s")}
	for run := range d.runs {
		logf("%s: run %d of %d", name, run+1, d.runs)
		for _, with := range []deployer{job, plain} {
			took, err := measure(ctx, with)
			if err := errors.Join(err, with.remove(ctx)); err != nil {
				return fmt.Errorf("%s: %w", times[with].name, err)
			}
			times[with].add(took.Seconds())
		}
	}

	d.newRatio(name+", Drover ÷ containerd", times[job], times[plain], "", 0)
	return nil
}

// firstResponse measures the time from the start of a deployment until its container responds.
func firstResponse(ctx context.Context, with deployer) (time.Duration, error) {
	deploying, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	deploying.Go(func() error { return with.deploy(ctx, 1, "1") })

	err := awaitVersion(ctx, with.addr(), "1")
	took := time.Since(start)
	return took, errors.Join(deploying.Wait(), err)
}

// rollingUpdate measures the time to replace running containers.
func (d *deployBench) rollingUpdate(ctx context.Context, with deployer) (time.Duration, error) {
	if err := with.deploy(ctx, d.count, "1"); err != nil {
		return 0, err
	}

	start := time.Now()
	if err := with.deploy(ctx, d.count, "2"); err != nil {
		return 0, err
	}
	took := time.Since(start)
	return took, awaitVersion(ctx, with.addr(), "2")
}

// awaitVersion waits until a version of the example program responds at an address.
func awaitVersion(ctx context.Context, addr, version string) error {
	_, err := waitfor.Poll(ctx, stallTimeout, 5*time.Millisecond, func(ctx context.Context) error {
		reply, err := testbed.Get(ctx, addr, pageHost)
		if err == nil && reply.Version != version {
			err = fmt.Errorf("version %s responds at %s, want %s", reply.Version, addr, version)
		}
		return err
	})
	return err
}

// jobDeployer deploys with `drover job run`. Its containers have their own network, and are reached through the
// ingress once their check passes.
type jobDeployer struct {
	*deployBench
	server *testbed.Node
}

func (j *jobDeployer) addr() string { return j.worker.IP.String() }

func (j *jobDeployer) deploy(ctx context.Context, count int, version string) error {
	job := testbed.Job{ID: "web", Count: count, Image: j.image, Env: map[string]string{"HELLO_VERSION": version},
		CPU: 10, MemoryMB: 32, Network: testbed.PodNetwork, Group: deployBlocks}
	file := filepath.Join(j.dir, "web.nomad.hcl")
	if err := os.WriteFile(file, []byte(job.String()), 0o644); err != nil {
		return err
	}

	output, err := j.server.Drover(ctx, "job", "run", file)
	if err != nil || j.verbose {
		logf("%s", output)
	}
	return err
}

func (j *jobDeployer) remove(ctx context.Context) error {
	if err := j.server.Do(ctx, "job", "stop", "--purge", "web"); err != nil {
		return err
	}

	return poll(ctx, func(context.Context) error {
		if n := len(testbed.Tasks(j.worker)); n > 0 {
			return fmt.Errorf("%d tasks are still running", n)
		}
		return nil
	})
}
