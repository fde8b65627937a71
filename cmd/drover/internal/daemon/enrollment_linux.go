package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/nodes/machineid"
)

const (
	// dataDirPoll is how often a waiting agent checks its data directory.
	dataDirPoll = 500 * time.Millisecond
	// dataDirNotice is how often it repeats what it is waiting for.
	dataDirNotice = time.Minute
)

// systemEnrollment returns the record of a data directory whose agent runs as root.
func systemEnrollment(m cli.Machine, dataDir string) machineid.EnrollmentFile {
	return machineid.EnrollmentFileOf(m.Path(machineid.EnrollmentDir), dataDir)
}

// enrollmentOf returns the record of this user's agent. ok is false if it has none: a temporary directory is expected
// to disappear, unless the service uses it.
func enrollmentOf(a *cli.App, cfg config.Config) (f machineid.EnrollmentFile, ok bool) {
	service, _ := serviceConfig(a.Machine, "") // the data directory is set even if a file is invalid
	isService := filepath.Clean(service.DataDir) == filepath.Clean(cfg.DataDir)
	if cfg.Dev || (isTemporary(cfg.DataDir) && !isService) {
		return f, false
	}
	if a.Machine.UID == 0 {
		return systemEnrollment(a.Machine, cfg.DataDir), true
	}

	stateHome := a.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(stateHome) {
		stateHome = filepath.Join(a.Getenv("HOME"), ".local", "state")
	}
	dir := a.Machine.Path(filepath.Join(stateHome, "drover-nodes"))
	return machineid.EnrollmentFileOf(dir, cfg.DataDir), filepath.IsAbs(stateHome)
}

func isTemporary(dir string) bool {
	return slices.ContainsFunc([]string{"/tmp", "/var/tmp", "/dev/shm", os.TempDir()}, func(temp string) bool {
		return strings.HasPrefix(filepath.Clean(dir), filepath.Clean(temp)+"/")
	})
}

// saveEnrollment records the node in the data directory. A machine with a read-only /etc must still run its agent.
func saveEnrollment(a *cli.App, cfg config.Config, left bool) {
	f, ok := enrollmentOf(a, cfg)
	if !ok {
		return
	}

	if err := f.Save(left); err != nil {
		fmt.Fprintf(a.Err, "Warning: cannot record that this machine is a node, so its agent will start as a new one "+
			"if %s is ever missing: %v\n", cfg.DataDir, err)
	}
}

// missingData returns what keeps an agent from starting as the node that this machine was, or nil.
func missingData(a *cli.App, cfg config.Config, membership *agent.Membership) *machineid.Missing {
	f, ok := enrollmentOf(a, cfg)
	replacesNode := membership != nil && membership.Token+membership.Restore != ""
	if !ok || replacesNode {
		return nil
	}
	return f.Check(membership != nil || (cfg.Server.Enabled && cfg.Server.BootstrapExpect > 0))
}

// awaitDataDir waits until missingData returns nil, and reports false if ctx is canceled first. It writes nothing to
// the data directory.
func awaitDataDir(ctx context.Context, a *cli.App, src config.Sources, membership *agent.Membership) bool {
	cfg, _, err := config.Load(src)
	if err != nil {
		return true // the caller reports it
	}
	log := hclog.New(&hclog.LoggerOptions{Name: "drover", JSONFormat: cfg.LogJSON, Output: a.Err})
	manager := newNotifier(a.Getenv, log)

	var noticed time.Time
	for {
		missing := missingData(a, cfg, membership)
		if missing == nil {
			return true
		}

		if time.Since(noticed) >= dataDirNotice {
			noticed = time.Now()
			log.Error("waiting for the node's data: " + missing.Reason + ". " + missing.Advice)
			manager.waiting(missing.Reason)
		}
		if pause.For(ctx, dataDirPoll) != nil {
			return false
		}
	}
}
