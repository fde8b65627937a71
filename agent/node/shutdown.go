package node

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/runtime"
)

// finalReportWait limits the wait for the leader to learn that the tasks have stopped. There may be no leader, because
// the servers may be shutting down too.
const finalReportWait = 3 * time.Second

// StopTasks stops all tasks because the machine is shutting down. See runtime.Runner.Shutdown.
func (c *Client) StopTasks(ctx context.Context) error {
	err := c.runner.Shutdown(ctx)
	ctx, cancel := context.WithTimeout(ctx, finalReportWait)
	defer cancel()
	c.runner.AwaitReported(ctx)
	return err
}

// StopTasks stops the tasks of a node whose agent is not running, and returns how many there were.
func (c Config) StopTasks(ctx context.Context) (int, error) {
	client := &Client{cfg: c, log: c.Logger}
	if err := client.openDrivers(nil); err != nil {
		return 0, errors.Join(err, client.Close())
	}
	cfg := c.shutdownConfig()
	cfg.Drivers = client.drivers
	n, err := runtime.StopTasks(ctx, cfg)
	return n, errors.Join(err, client.Close())
}

// ShutdownTimeout returns how long the node's agent may take to stop its tasks.
func (c Config) ShutdownTimeout() time.Duration { return runtime.ShutdownTimeout(c.shutdownConfig()) }

// shutdownConfig returns the part of the runner's configuration that is needed to stop tasks.
func (c Config) shutdownConfig() runtime.Config {
	cfg := runtime.DefaultConfig()
	cfg.NodeID = c.NodeID
	cfg.BootID = c.BootID
	cfg.Logger = c.Logger
	cfg.Dir = filepath.Join(c.DataDir, "client")
	cfg.MaxKillTimeout = c.Client.MaxKillTimeout
	return cfg
}
