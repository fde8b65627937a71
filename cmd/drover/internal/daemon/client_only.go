//go:build !linux

package daemon

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/preflight"
)

// This file replaces the _linux.go files on systems that cannot run an agent.

func runForeground(_ *cli.App, cmd *cobra.Command, _ config.Sources) error {
	return cli.NeedsLinux(cmd)
}

func runUp(_ *cli.App, cmd *cobra.Command, _ []string, _ *restoreFlags) error {
	return cli.NeedsLinux(cmd)
}

func runJoin(_ *cli.App, cmd *cobra.Command, _ []string, _ joinFlags) error {
	return cli.NeedsLinux(cmd)
}

func runShutdown(_ *cli.App, cmd *cobra.Command, _ string) error { return cli.NeedsLinux(cmd) }

func runMoveContainerd(_ *cli.App, cmd *cobra.Command, _ []string, _ bool) error {
	return cli.NeedsLinux(cmd)
}

func (*uninstallOptions) run(_ context.Context, a *cli.App) error { return cli.NeedsLinux(a.Cmd) }

func runConfigValidate(_ *cli.App, cmd *cobra.Command, _ []string, _ bool) error {
	return cli.NeedsLinux(cmd)
}

// StartHint returns "", because this machine cannot be a member of a cluster.
func StartHint(cli.Machine) string { return "" }

// diagnoseWithoutAgent records why the agent returned no diagnosis.
func diagnoseWithoutAgent(_ context.Context, a *cli.App, r *doctorReport, _ localSetup, cause error) {
	message, fix, _ := strings.Cut(cli.FormatError(a, cause), "\n  ")
	f := api.Finding{Check: preflight.NameAgent, Status: api.FindingFailed, Message: message, Fix: fix}

	r.Findings = append(r.Findings, f)
	r.skip("", "machine", "checking this machine needs Linux; run `drover doctor` on a node")
}
