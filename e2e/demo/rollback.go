package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/caller"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// requestsPerSecond is the load on the service during the failing deployment.
const requestsPerSecond = 200

// deployBrokenVersion updates the job to a version that crashes. No client request may fail, and all allocations of the
// old version must be running afterwards.
func (d *demo) deployBrokenVersion(ctx context.Context) error {
	via := d.bed.Nodes[0]
	if _, err := waitfor.Poll(ctx, 30*time.Second, 50*time.Millisecond, via.Deployed("hello")); err != nil {
		return err
	}
	d.printStep("All allocations are healthy. Updating the job to a version that crashes, while clients send %d "+
		"requests "+
		"per second.", requestsPerSecond)
	clients, err := caller.Start(ctx, via.API, "hello", requestsPerSecond)
	if err != nil {
		return err
	}
	defer clients.Stop()
	if err := d.runFailingCommand(ctx, "job", "run", "--var", "crash=2s", d.file); err != nil {
		return err
	}
	stats := clients.Stop()
	switch {
	case stats.Failed > 0:
		return fmt.Errorf("%d of %d requests failed; first error: %w", stats.Failed, stats.Requests, stats.FirstErr)
	case stats.Versions["good"] != stats.Requests || stats.Requests == 0:
		return fmt.Errorf("sent %d requests, but got these responses by version: %v", stats.Requests, stats.Versions)
	}
	if got, err := d.waitResponding(ctx, 20*time.Second); err != nil {
		return fmt.Errorf("only %d of %d allocations are running again: %w", len(got), allocations, err)
	}
	d.printStep("The deployment failed and was rolled back automatically. All %d requests succeeded.", stats.Requests)
	return d.runCommand(ctx, via, "job", "history", "hello")
}

// runFailingCommand is like runCommand for a command that must exit with code 1.
func (d *demo) runFailingCommand(ctx context.Context, args ...string) error {
	err := d.runCommand(ctx, d.bed.Nodes[0], args...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		return fmt.Errorf("drover %s: want exit code 1, got %w", strings.Join(args, " "), err)
	}
	quote("[exit code 1]")
	return nil
}
