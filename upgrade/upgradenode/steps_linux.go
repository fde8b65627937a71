package upgradenode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
	"github.com/drover-io/drover/upgrade/internal/ospackage"
)

const (
	// checkInterval is how often an agent with an unfinished upgrade checks its progress.
	checkInterval = 250 * time.Millisecond
	// watchPeriod is how long an agent must run before its crashes no longer count against the upgrade.
	watchPeriod = 10 * time.Minute
	// retryPeriod is how long a download or a snapshot may keep failing.
	retryPeriod = time.Minute
	// packageRetryInterval is the time between two attempts to reinstall the previous package.
	packageRetryInterval = 30 * time.Second
)

// runner holds the state of Installer.Run.
type runner struct {
	*Installer
	agent upgrade.Agent

	started, readySince, packageTried time.Time
}

// Run implements upgrade.Installer.
func (in *Installer) Run(ctx context.Context, agent upgrade.Agent) error {
	run := &runner{Installer: in, agent: agent, started: time.Now()}

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { run.sendHeartbeats(ctx) })

	for {
		if err := run.step(ctx); err != nil {
			return err
		}

		var next <-chan time.Time
		if r := in.current(); r.Phase == starting || r.Watched || r.StalePackage {
			next = time.After(checkInterval)
		}
		select {
		case <-next:
		case <-in.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendHeartbeats shows the watchdog that the agent does not hang, for as long as it is watched.
func (in *runner) sendHeartbeats(ctx context.Context) {
	for in.current().Watched && pause.For(ctx, checkInterval) == nil {
		_ = in.agent.Ready() // blocks in a deadlock; an error may be the fault of another machine
		_ = os.Chtimes(in.dir.path(watchdogLock), time.Time{}, time.Now())
	}
}

// step does the next piece of work. Its only error is upgrade.ErrRestart.
func (in *runner) step(ctx context.Context) error {
	in.mu.Lock()
	order, r := in.order, in.record
	in.restarting = order.Step == api.UpgradeStepRestart && order.ID == r.ID && r.Phase == verified
	restarting := in.restarting
	in.mu.Unlock()

	switch {
	case r.Phase == starting:
		in.logError("record the progress of the upgrade", in.awaitReady(r))
	case restarting:
		err := in.install(ctx, r)
		if err == nil {
			return upgrade.ErrRestart
		}
		in.fail(ctx, order, err)
	case r.StalePackage && time.Since(in.packageTried) > packageRetryInterval:
		in.reinstallPackage(ctx, r)
	case order.Step == api.UpgradeStepVerify && order.ID != r.ID:
		in.fail(ctx, order, in.verify(ctx, order, r))
	case order.Step == api.UpgradeStepClean && !r.StalePackage:
		in.logError("delete the files of the upgrade", in.clean(order))
	case r.Watched && time.Since(in.started) > r.ReadyTimeout+watchPeriod:
		in.logError("stop the watchdog of the upgrade", in.change(func(r *record) error {
			r.Watched = false
			return nil
		}))
	}
	return nil
}

// fail records that an order has failed, unless err is nil or the agent is stopping.
func (in *runner) fail(ctx context.Context, order api.UpgradeOrder, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	in.cfg.Logger.Error("the upgrade has failed", "error", err)

	mark := func(r *record) error {
		if r.Origin != order.Origin {
			*r = record{StalePackage: r.StalePackage, Path: r.Path, Format: r.Format}
		}
		r.ID, r.Origin = order.ID, order.Origin
		r.Phase, r.Reason = failed, err.Error()
		return nil
	}
	in.logError("record the failure of the upgrade", in.change(mark))

	in.mu.Lock()
	defer in.mu.Unlock()
	in.restarting = false
	_ = mark(&in.record) // the leader must learn of the failure even if the disk is full
}

// verify prepares everything that a restart needs, and changes nothing outside the data directory.
func (in *runner) verify(ctx context.Context, order api.UpgradeOrder, old record) error {
	self, err := in.describe(ctx)
	if err != nil {
		return err
	}
	if old.StalePackage {
		return errors.New("the previous package is not reinstalled yet")
	}

	r := record{ID: order.ID, Origin: order.Origin, Phase: verified, ReadyTimeout: order.ReadyTimeout}
	r.Path, r.Format = in.path, self.Format
	repeated := !order.Rollback && old.Target == self.Digest && self.Runs(order.Files)
	if old.Origin == order.Origin || repeated {
		r.Previous = old.Previous
	}

	if order.Rollback {
		in.dir.targetPrevious(&r)
	} else if err := in.fetch(ctx, order, self, &r); err != nil {
		return err
	}

	if r.Target == "" || r.Target == self.Digest {
		r.Phase, r.Target, r.TargetVersion = done, self.Digest, ""
		r.Watched, r.Process, r.Crashes = old.Watched && r.Previous != "", old.Process, old.Crashes
	} else if err := in.validate(ctx, order, &r); err != nil {
		return err
	} else if err := in.savePrevious(ctx, self, &r); err != nil {
		return err
	}

	return in.change(func(stored *record) error {
		*stored = r
		return nil
	})
}

// fetch downloads the files of an upgrade and sets the record's target. A server gets all files, so that the upgrade
// does not depend on one machine, and saves a snapshot unless it already runs the target.
func (in *runner) fetch(ctx context.Context, order api.UpgradeOrder, self *api.UpgradeReport, r *record) error {
	files, err := self.Needs(order.Files)
	switch {
	case self.Runs(order.Files):
		files = nil
	case err != nil:
		return err
	default:
		r.Target, r.TargetFile = files[0].Digest, in.files.Path(files[0].Digest)
		r.TargetPackage = in.files.Path(files[len(files)-1].Digest)
	}
	if in.agent.Server {
		files = order.Files
	}

	if err := in.files.Prune(time.Now(), order.Files); err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(files), func(f state.UpgradeFile) bool { return in.files.Has(f.Digest) })
	if err := self.CheckSpace(missing); err != nil && len(files) > 0 {
		return err
	}
	for _, f := range missing {
		if err := retry(ctx, func() error { return in.agent.Download(ctx, f, in.servers()) }); err != nil {
			return err
		}
	}

	// A repeated upgrade must keep the snapshot that the previous version can read.
	if !in.agent.Server || self.Runs(order.Files) {
		return nil
	}
	if err := retry(ctx, in.agent.SaveSnapshot); err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	return nil
}

// servers returns the addresses in the latest order.
func (in *runner) servers() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.order.Servers
}

// retry repeats work until it succeeds or has kept failing for retryPeriod.
func retry(ctx context.Context, work func() error) error {
	err := work()
	for start := time.Now(); err != nil && time.Since(start) < retryPeriod && pause.For(ctx, time.Second) == nil; {
		err = work()
	}
	return err
}

// validate checks that the target runs on this machine and accepts the agent's configuration.
func (in *runner) validate(ctx context.Context, order api.UpgradeOrder, r *record) error {
	if digest, err := upgrade.DigestOf(r.TargetFile); err != nil || digest != r.Target {
		return fmt.Errorf("read %s: %w", r.TargetFile, errs.First(err, upgrade.ErrDigest))
	}

	version, level, err := in.cfg.Validate(ctx, r.TargetFile)
	switch {
	case err != nil:
		return err
	case level < order.Level:
		return fmt.Errorf("version %s supports feature level %d, but the cluster is at %d", version, level, order.Level)
	}

	r.TargetVersion = version
	if r.Format == "" {
		return nil
	}
	return ospackage.Check(ctx, r.Format, r.TargetPackage)
}

// savePrevious copies the running binary and its package, unless an earlier attempt of this upgrade has.
func (in *runner) savePrevious(ctx context.Context, self *api.UpgradeReport, r *record) error {
	if r.Previous != "" {
		return nil
	}

	// The files of an earlier upgrade are about to be replaced.
	err := in.change(func(stored *record) error {
		stored.Previous, stored.Watched = "", false
		return nil
	})
	if err == nil {
		err = copyBinary(runningBinary, in.dir.path(previousFile), self.Digest)
	}
	if err == nil && r.Format != "" {
		err = ospackage.Save(ctx, r.Format, in.dir.previousPackage(r.Format))
	}
	if err != nil {
		return fmt.Errorf("save the running version for a rollback: %w", err)
	}

	r.Previous = self.Digest
	return nil
}

// install installs the target, and starts the watchdog. On failure, the previous binary is installed.
func (in *runner) install(ctx context.Context, r record) error {
	// The configuration may have been edited since the node was verified.
	if _, _, err := in.cfg.Validate(ctx, r.TargetFile); err != nil {
		return err
	}
	if err := in.change(func(r *record) error {
		r.Phase, r.Process = installing, processOf(os.Getpid())
		return nil
	}); err != nil {
		return err
	}

	in.cfg.Logger.Info("installing another version", "version", r.TargetVersion, "path", r.Path)
	err := installTarget(ctx, r)
	if err == nil {
		err = in.change(in.beginStart)
	}
	if err == nil {
		return nil
	}

	err = fmt.Errorf("install version %s: %w", r.TargetVersion, err)
	return errors.Join(err, in.change(func(r *record) error { return in.dir.restore(r, err.Error()) }))
}

func installTarget(ctx context.Context, r record) error {
	if r.Format == "" {
		return copyBinary(r.TargetFile, r.Path, r.Target)
	}

	// An interrupted package manager would need an operator's repair.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), upgrade.InstallTimeout)
	defer cancel()
	if err := ospackage.Install(ctx, r.Format, r.TargetPackage); err != nil {
		return err
	}

	if r.Target == r.Previous { // the saved package may have had a binary that was never started
		return copyBinary(r.TargetFile, r.Path, r.Target)
	}
	if digest, err := upgrade.DigestOf(r.Path); err != nil || digest != r.Target {
		return errs.First(err, errors.New("the package has another binary than the one that was verified"))
	}
	return nil
}

// beginStart records that this process is about to execute the target.
func (in *runner) beginStart(r *record) error {
	r.Phase, r.Crashes = starting, 0
	r.NotReady, r.Failing = "", nil
	for _, c := range in.agent.Failing() {
		r.Failing = append(r.Failing, c.Code)
	}

	if r.Watched = r.Target != r.Previous; !r.Watched {
		return nil
	}
	r.Process = processOf(os.Getpid())
	in.dir.noteCrash("")
	return in.dir.startWatchdog(in.cfg.Args)
}

// awaitReady ends the start of the target once the agent has been ready for long enough.
func (in *runner) awaitReady(r record) error {
	problem := in.agent.Ready()
	for _, c := range in.agent.Failing() {
		if problem == nil && !slices.Contains(r.Failing, c.Code) {
			problem = fmt.Errorf("%s: %s", c.Code, c.Message)
		}
	}
	if problem != nil || in.readySince.IsZero() {
		in.readySince = time.Now()
	}

	return in.change(func(r *record) error {
		switch {
		case problem == nil && time.Since(in.readySince) >= upgrade.MinReadyTime:
			r.Phase = done
		case !r.Watched && time.Since(in.started) > r.ReadyTimeout:
			r.Phase, r.Reason = failed, fmt.Sprintf("it was not ready within %s: %s", r.ReadyTimeout, r.NotReady)
		case problem != nil:
			r.NotReady = problem.Error()
		}

		if !r.Watched {
			return nil
		}
		return in.dir.startWatchdog(in.cfg.Args) // in case it was killed
	})
}

// reinstallPackage makes the package database agree with a restored binary.
func (in *runner) reinstallPackage(ctx context.Context, r record) {
	in.dir.targetPrevious(&r)
	err := installTarget(ctx, r)
	if err == nil {
		err = in.change(func(r *record) error {
			r.StalePackage = false
			return nil
		})
	}
	in.logError("reinstall the previous package", err)

	in.mu.Lock()
	defer in.mu.Unlock()
	in.packageTried, in.packageErr = time.Now(), err
}

// clean deletes the files of an upgrade that has ended. Those that were uploaded for the next one stay.
func (in *runner) clean(order api.UpgradeOrder) error {
	format := in.current().Format
	if err := in.change(func(r *record) error {
		r.Watched, r.Previous = false, ""
		return nil
	}); err != nil {
		return err
	}

	paths := []string{in.dir.path(previousFile), in.dir.previousPackage(format)}
	for _, f := range order.Files {
		paths = append(paths, in.files.Path(f.Digest))
	}
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}

	return in.change(func(r *record) error {
		*r = record{}
		return nil
	})
}
