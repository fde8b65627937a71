package upgradenode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
	"github.com/drover-io/drover/upgrade/internal/ospackage"
)

// diskReserve is the free space that an upgrade leaves to the agent.
const diskReserve = 64 << 20

// Config configures an Installer.
type Config struct {
	DataDir string
	// Args is the command line that restarts the agent, including the program's name.
	Args []string
	// Validate has a binary validate the agent's configuration, and returns its version and highest feature level.
	Validate func(ctx context.Context, binary string) (version string, level int, err error)
	Logger   hclog.Logger
}

// Installer implements upgrade.Installer for this process.
type Installer struct {
	cfg    Config
	dir    directory
	files  upgrade.Files
	path   string                 // of the binary when the process started
	digest func() (string, error) // of the running binary
	wake   chan struct{}          // capacity 1

	formatMu sync.Mutex
	format   *string // see packageFormat

	mu         sync.Mutex
	order      api.UpgradeOrder
	record     record // as stored, unless a failure could not be stored
	restarting bool   // Run has begun to carry out an order to restart
	packageErr error  // why the package of a restored binary is not installed
}

var _ upgrade.Installer = (*Installer)(nil)

// Open continues an upgrade that is in progress on this machine. It must be called before the process starts any
// child. If the running binary has failed, Open executes the previous one and does not return.
func Open(cfg Config) (*Installer, error) {
	path, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the drover executable: %w", err)
	}
	in := &Installer{
		cfg: cfg, dir: directoryOf(cfg.DataDir), files: upgrade.FilesOf(cfg.DataDir), path: path,
		digest: sync.OnceValues(func() (string, error) { return upgrade.DigestOf(runningBinary) }),
		wake:   make(chan struct{}, 1),
	}

	in.record, err = in.dir.read()
	if takeReexecMark() || in.record.ID != "" {
		reapInheritedChildren()
	}
	if err != nil || !in.record.inProgress() {
		in.logError("continue the upgrade", err) // the agent must start regardless
		return in, nil
	}

	restored := false
	in.logError("continue the upgrade", in.change(func(r *record) (err error) {
		restored, err = in.resume(r)
		return err
	}))
	if restored {
		cfg.Logger.Error("the upgrade has failed", "reason", in.record.Reason)
		return nil, in.Restart()
	}
	return in, nil
}

// inProgress reports whether a starting agent must check the record.
func (r *record) inProgress() bool { return r.Watched || r.Phase == installing || r.Phase == failed }

// resume registers this process as the watched agent. It reports whether the process runs a binary that has failed.
func (in *Installer) resume(r *record) (restored bool, err error) {
	self := processOf(os.Getpid())
	if r.Process != self && r.Process.running() {
		return false, nil // another agent has the data directory, and this one is about to fail
	}
	running, err := in.digest()
	if err != nil {
		return false, err
	}

	switch {
	case r.Phase == installing:
		if err := in.dir.restore(r, "the installation was interrupted"); err != nil {
			return false, err
		}
		r.Phase, r.Reason = verified, ""
		return running != r.Previous, nil
	case r.Watched && running != r.Target && r.Process != self:
		r.Watched, r.Process = false, process{} // an operator has installed another binary
		return false, nil
	case r.Watched && r.Process != self && r.Process != process{}:
		if err := in.dir.recordCrash(r); err != nil {
			return false, err
		}
	}

	if r.Watched {
		r.Process = self
		in.captureCrash()
		return false, in.dir.startWatchdog(in.cfg.Args)
	}

	// The watchdog may have restored the binary just after a service manager started this process.
	if running != r.Target || running == r.Previous {
		return false, nil
	}
	installed, err := upgrade.DigestOf(r.Path)
	return installed == r.Previous && in.path == r.Path, err
}

// captureCrash makes the Go runtime write a panic to crashFile.
func (in *Installer) captureCrash() {
	f, err := os.OpenFile(in.dir.path(crashFile), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err == nil {
		err = errors.Join(debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close())
	}
	in.logError("record crashes of the new agent", err)
}

// Close records how the agent has ended: with an error, or because it was stopped.
func (in *Installer) Close(err error) {
	if r := in.current(); !r.Watched || r.Process != processOf(os.Getpid()) {
		return
	}
	if err != nil {
		in.dir.noteCrash(err.Error())
		return
	}

	in.logError("record that the agent has stopped", in.change(func(r *record) error {
		r.Process = process{}
		return nil
	}))
}

// Restart executes the installed binary in this process. The agent must be closed. Restart returns only on failure, and
// the watchdog then restores the previous binary.
func (in *Installer) Restart() error {
	path := in.current().Path
	err := fmt.Errorf("execute %s: %w", path, unix.Exec(path, in.cfg.Args, os.Environ()))
	in.dir.noteCrash(err.Error())
	return err
}

func (in *Installer) current() record {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.record
}

// change updates the stored record.
func (in *Installer) change(change func(*record) error) error {
	r, err := in.dir.update(change)
	if err != nil {
		return err
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	in.record = r
	return nil
}

func (in *Installer) logError(work string, err error) {
	if err != nil {
		in.cfg.Logger.Error("cannot "+work, "error", err)
	}
}

// Sync implements upgrade.Installer.
func (in *Installer) Sync(ctx context.Context, order api.UpgradeOrder) (*api.UpgradeReport, error) {
	report, err := in.describe(ctx)
	if err != nil {
		return nil, err
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	age := cmp.Or(cmp.Compare(in.order.Generation, order.Generation), cmp.Compare(in.order.Index, order.Index))
	if order.ID != "" && age <= 0 {
		in.order = order
		select {
		case in.wake <- struct{}{}:
		default:
		}
	}

	r := in.record
	report.ID, report.NewVersion = r.ID, r.TargetVersion
	switch {
	case in.restarting || r.Phase == installing || r.Phase == starting:
		report.Status = state.UpgradeNodeRestarting
	case r.Phase == verified:
		report.Status = state.UpgradeNodeVerified
	case r.Phase == failed:
		report.Status, report.Reason = state.UpgradeNodeFailed, r.Reason
	case r.Phase == done && r.Target != report.Digest:
		report.Status, report.Reason = state.UpgradeNodeFailed, "its binary has been replaced since the upgrade"
	case r.Phase == done:
		report.Status = state.UpgradeNodeDone
	}

	if in.packageErr != nil {
		report.Reason += "; its package database still has the new version: " + in.packageErr.Error()
	}
	return report, nil
}

// describe returns the part of a report that does not depend on an order.
func (in *Installer) describe(ctx context.Context) (*api.UpgradeReport, error) {
	digest, err := in.digest()
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(runningBinary)
	if err != nil {
		return nil, err
	}

	r := &api.UpgradeReport{Digest: digest, Size: info.Size(), Arch: runtime.GOARCH}
	r.DataFree, r.InstallFree = freeSpace(in.cfg.DataDir), freeSpace(filepath.Dir(in.path))
	if err := unix.Access(filepath.Dir(in.path), unix.W_OK); err != nil {
		r.Refusal = fmt.Sprintf("its agent cannot replace %s: %v", in.path, err)
	}
	if _, err := os.Stat(in.path); errors.Is(err, os.ErrNotExist) {
		r.Refusal = fmt.Sprintf("its binary %s was moved or deleted; restart its agent from the new path", in.path)
	}

	r.Format, err = in.packageFormat(ctx)
	return r, err
}

// packageFormat returns the format of the package that the binary belongs to, or "". The query can take longer than a
// request, so it is completed and cached.
func (in *Installer) packageFormat(ctx context.Context) (string, error) {
	in.formatMu.Lock()
	defer in.formatMu.Unlock()
	if in.format != nil {
		return *in.format, nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), upgrade.InstallTimeout)
	defer cancel()
	format, err := ospackage.Owner(ctx, in.path)
	if err == nil {
		in.format = &format
	}
	return format, err
}

func freeSpace(dir string) int64 {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0
	}
	return max(int64(fs.Bavail)*int64(fs.Bsize)-diskReserve, 0)
}
