package daemon

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"strings"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/preflight"
)

// Inspector examines the machine for the preflight checks and for `uninstall`.
type Inspector struct {
	Facts  func(context.Context, preflight.Spec) preflight.Facts
	Traces func(context.Context, config.Config) ([]agent.Trace, func() error, error)
}

// inspector returns the Inspector of the real machine, unless a test has set another.
func inspector(a *cli.App) Inspector {
	if a.Inspector != nil {
		return a.Inspector.(Inspector)
	}
	return Inspector{Facts: preflight.Gather, Traces: agent.Traces}
}

// configureService saves flags as configuration for the service, which starts without flags.
func configureService(m cli.Machine, flags []config.Flag) (written []string, err error) {
	if len(flags) == 0 {
		return nil, nil
	}
	text, err := config.FileOf(flags)
	if err != nil {
		return nil, err
	}
	return []string{cli.FlagsFile}, m.WriteFile(cli.FlagsFile, bytes.NewReader(text), 0o644)
}

// enroll makes the machine a cluster member unless it already is one, and reports whether it bootstraps a new
// cluster.
func enroll(ctx context.Context, a *cli.App, membership *agent.Membership) (bootstraps bool, err error) {
	cfg, err := serviceConfig(a.Machine, "")
	if err != nil {
		return false, err
	}
	if missing := missingData(a, cfg, membership); missing != nil {
		return false, missing
	}

	bootstraps = membership.Token+membership.Restore == ""
	if bootstraps && trust.Has(cfg.DataDir) {
		return false, nil
	}
	if err := agent.Enrol(ctx, cfg, agent.Options{Membership: membership}); err != nil {
		return false, err
	}

	saveEnrollment(a, cfg, false)
	return bootstraps, nil
}

// serviceConfig loads the configuration of the service.
func serviceConfig(m cli.Machine, dataDir string) (config.Config, error) {
	src := config.Sources{Flags: []config.Flag{{Name: "client", Value: "true"}}}
	if m.Exists(cli.ConfigDir) {
		src.Files = []string{m.Path(cli.ConfigDir)}
	}
	cfg, _, err := config.Load(src)
	if err != nil {
		cfg = config.Default()
	}
	cfg.DataDir = cmp.Or(dataDir, cmp.Or(cfg.DataDir, m.Path(cli.DefaultDataDir)))
	return cfg, err
}

// StartHint returns instructions for starting the agent, or "" if the machine has not joined a cluster.
func StartHint(m cli.Machine) string {
	cfg, _ := serviceConfig(m, "") // the data directory is set even if a file is invalid
	if missing := systemEnrollment(m, cfg.DataDir).Check(true); missing != nil {
		return missing.Reason + ". " + strings.TrimSuffix(missing.Advice, ".")
	}

	if _, err := os.Lstat(m.Path(cli.EnabledUnit)); err == nil {
		return "start it with `systemctl start drover`; `journalctl -u drover` shows why it stopped"
	}
	if trust.Has(cfg.DataDir) {
		return "start it with `drover up`"
	}
	return ""
}
