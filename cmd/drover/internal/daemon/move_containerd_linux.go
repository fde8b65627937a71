package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
)

// runMoveContainerd runs `drover agent move-containerd`.
func runMoveContainerd(a *cli.App, cmd *cobra.Command, files []string, discardImages bool) error {
	cfg, err := doctorConfig(a, files, changedConfigFlags(cmd.Flags()))
	if err != nil {
		return err
	}
	log := hclog.New(&hclog.LoggerOptions{Output: a.Err, DisableTime: true})
	driver, err := driverConfig(cfg, log)
	if err != nil {
		return err
	}

	if discardImages {
		err = abandonHostContainerd(driver)
	} else {
		err = moveContainerd(cmd.Context(), a, cfg, driver)
	}
	if errors.Is(err, containerd.ErrBuiltIn) {
		_, err = fmt.Fprintln(a.Out, "Nothing to move: this node does not use the host's containerd.")
		return err
	}
	if err != nil {
		return err
	}

	fmt.Fprintln(a.Out, "This node now uses the built-in containerd.")
	if driver.Address != "" {
		fmt.Fprintln(a.Out, "First remove drivers.containerd.address from its configuration.")
	}
	_, err = fmt.Fprintln(a.Out, "Start the agent again: systemctl start drover, or drover up")
	return err
}

// driverConfig returns the configuration of the containerd driver of an existing node.
func driverConfig(cfg config.Config, log hclog.Logger) (driver containerd.Config, err error) {
	id, err := os.ReadFile(filepath.Join(cfg.DataDir, "node-id"))
	switch {
	case errors.Is(err, os.ErrPermission):
		return driver, fmt.Errorf("%w\n  Run it as root: sudo drover agent move-containerd", err)
	case err != nil:
		return driver, fmt.Errorf("%w\n  Specify the agent's data directory with --data-dir", err)
	}

	dir, err := filepath.EvalSymlinks(cfg.DataDir) // the agent names the daemon's socket after the real path
	if err != nil {
		return driver, err
	}

	exe, err := os.Executable()
	return containerd.Config{Address: cfg.Drivers.ContainerdAddress, NodeID: strings.TrimSpace(string(id)),
		DataDir: dir, SelfExe: exe, RuncPath: cfg.Drivers.RuncPath, Logger: log}, err
}

func moveContainerd(ctx context.Context, a *cli.App, cfg config.Config, driver containerd.Config) error {
	var locked *agent.DataDir
	count, err := containerd.MoveToBuiltIn(ctx, driver, func() (err error) {
		if err = agent.Shutdown(ctx, cfg, driver.Logger); err == nil {
			locked, err = agent.OpenDataDir(driver.DataDir)
		}
		return err
	})
	if locked != nil {
		defer locked.Close()
	}

	switch {
	case err != nil && locked != nil:
		return fmt.Errorf("%w\n  The node still uses the host's containerd, and its agent is stopped: try again, or "+
			"start the agent", err)
	case errors.Is(err, runtime.ErrUnavailable):
		return fmt.Errorf("%w\n  Start containerd, or install it again. If its data is deleted, stop the agent and "+
			"add --discard-images", err)
	case err != nil:
		return err
	}
	_, err = fmt.Fprintf(a.Out, "Copied %s.\n", cli.Plural(count, "image"))
	return err
}

func abandonHostContainerd(driver containerd.Config) error {
	if err := agent.Unused(driver.DataDir); err != nil {
		return err
	}
	return containerd.AbandonHost(driver)
}
