package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/drover-io/drover/e2e/testbed"
)

// ctrDeployer deploys with containerd's own client, and does the least that is possible: its containers use the
// worker's network, and are killed without regard for their requests.
type ctrDeployer struct {
	*deployBench
	started int // containers that may exist
}

func (c *ctrDeployer) ctr(ctx context.Context, args ...string) error {
	command := []string{"ctr", "--address", testbed.ContainerdSocket, "--namespace", "baseline"}
	if output, err := c.worker.Run(ctx, append(command, args...)...); err != nil {
		return fmt.Errorf("ctr %v: %w\n%s", args, err, output)
	}
	return nil
}

// id returns the name of a container and of its cgroup, which must be unique on the host.
func (c *ctrDeployer) id(n int) string { return fmt.Sprintf("%s-%d", filepath.Base(c.dir), n) }

func (c *ctrDeployer) addrOf(n int) string { return fmt.Sprintf("%s:%d", c.worker.IP, 10_000+n) }

func (c *ctrDeployer) addr() string { return c.addrOf(0) }

func (c *ctrDeployer) deploy(ctx context.Context, count int, version string) error {
	for n := range count {
		if n < c.started {
			if err := c.kill(ctx, n); err != nil {
				return err
			}
		}

		c.started = max(c.started, n+1)
		if err := c.ctr(ctx, "run", "--detach", "--null-io", "--net-host", "--cgroup", "/"+c.id(n), "--env",
			"HELLO_VERSION="+version, "--env", "HELLO_ADDR="+c.addrOf(n), "example.test/hello:1", c.id(n)); err != nil {
			return err
		}
		if err := awaitVersion(ctx, c.addrOf(n), version); err != nil {
			return err
		}
	}
	return nil
}

func (c *ctrDeployer) kill(ctx context.Context, n int) error {
	return errors.Join(c.ctr(ctx, "tasks", "delete", "--force", c.id(n)), c.ctr(ctx, "containers", "delete", c.id(n)))
}

// remove continues after an interrupt, because the testbed does not know the cgroups of these containers.
func (c *ctrDeployer) remove(ctx context.Context) (err error) {
	for ; c.started > 0; c.started-- {
		err = errors.Join(err, c.kill(context.WithoutCancel(ctx), c.started-1))
	}
	return err
}
