package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/subprocess"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
	"github.com/drover-io/drover/upgrade/upgradenode"
)

const (
	validationTimeout  = time.Minute
	maxValidationBytes = 1 << 20
)

// validationRequest is the input of `config validate --for-upgrade`, and validationResult its output. The running agent
// and the binary that replaces it have different versions, so fields may only be added.
type (
	validationRequest struct {
		Files  []string
		Flags  []config.Flag
		Member bool // the agent was started by `drover up` or `drover join`
	}
	validationResult struct {
		Version string
		Level   int // the highest feature level that the binary supports
	}
)

// openInstaller returns the installer of an agent with the given configuration.
func openInstaller(dataDir string, src config.Sources, member bool, log hclog.Logger) (*upgradenode.Installer, error) {
	req := validationRequest{Files: src.Files, Flags: src.Flags, Member: member}
	return upgradenode.Open(upgradenode.Config{
		DataDir: dataDir, Args: req.restartArgs(), Validate: req.validateWith, Logger: log.Named("upgrade"),
	})
}

// restartArgs returns the command line that restarts the agent. A member must not repeat its join or its restore.
func (r validationRequest) restartArgs() []string {
	args := []string{os.Args[0], "agent"}
	if r.Member {
		args[1] = "up"
	}

	for _, file := range r.Files {
		args = append(args, "--config="+file)
	}
	for _, f := range r.Flags {
		if !r.Member || !slices.Contains(membershipFlags(), f.Name) {
			args = append(args, "--"+f.Name+"="+f.Value)
		}
	}
	return args
}

// validateWith has another binary validate the configuration.
func (r validationRequest) validateWith(ctx context.Context, binary string) (version string, level int, err error) {
	input, err := json.Marshal(r)
	if err != nil {
		return "", 0, err
	}

	ctx, cancel := context.WithTimeout(ctx, validationTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "config", "validate", "--"+forUpgradeFlag, "-")
	cmd.Args[0], cmd.WaitDelay = "drover", time.Second
	out, err := subprocess.Run(cmd, subprocess.Options{Stdin: input, MaxStdout: maxValidationBytes, MaxStderr: 600})

	var result validationResult
	switch {
	case !out.Started:
		return "", 0, fmt.Errorf("the binary cannot run on this machine: %w", err)
	case err != nil:
		return "", 0, fmt.Errorf("the binary failed to validate the node's configuration (%w): %s", err,
			cmp.Or(strings.Join(strings.Fields(string(out.Stderr)), " "), "it printed no error"))
	case json.Unmarshal(out.Stdout, &result) != nil || result.Version == "":
		return "", 0, fmt.Errorf("the binary is not Drover 0.5.0 or newer: it printed %.100q", out.Stdout)
	}
	return result.Version, result.Level, nil
}

// validateForUpgrade runs `drover config validate --for-upgrade`.
func validateForUpgrade(a *cli.App) error {
	var req validationRequest
	if err := json.NewDecoder(io.LimitReader(a.In, maxValidationBytes)).Decode(&req); err != nil {
		return fmt.Errorf("read the agent's configuration from standard input: %w", err)
	}

	// Warnings would displace the error in the part of the output that the agent reports.
	quiet := cli.NewApp(a.In, io.Discard, io.Discard)
	src := config.Sources{Files: req.Files, Flags: req.Flags, Env: a.Getenv}
	cfg, err := loadConfig(quiet, src, req.Member)
	if err != nil {
		return err
	}
	cfg.DataDir = cmp.Or(cfg.DataDir, a.Machine.Path(cli.DefaultDataDir))
	if err := checkUpgradedCluster(cfg, req.Member); err != nil {
		return err
	}

	version, _ := cli.BuildVersion()
	return json.NewEncoder(a.Out).Encode(validationResult{Version: version, Level: state.MaxLevel})
}

// checkUpgradedCluster returns why the cluster of a server cannot be upgraded to this binary. Older agents do not say
// what they upgrade from, but servers have just saved their state, and no node restarts unless every server accepts.
func checkUpgradedCluster(cfg config.Config, member bool) error {
	isServer := cfg.Server.Enabled
	if member {
		keys, err := trust.Load(cfg.DataDir)
		if err != nil {
			return err
		}
		isServer = keys != nil && keys.Server
	}
	if !isServer { // it may have an outdated file from its time as one
		return nil
	}

	path := filepath.Join(cfg.DataDir, upgrade.SnapshotFile)
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // a rollback saves none
		return nil
	} else if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read

	snap, err := state.ReadSnapshot(file)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return upgrade.CheckCluster(snap)
}
