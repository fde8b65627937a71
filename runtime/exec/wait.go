package exec

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime"
)

// Wait blocks until the task has exited, even if an earlier agent started it.
func (d *Driver) Wait(ctx context.Context, id runtime.TaskID) (runtime.Exit, error) {
	name, err := taskName(id)
	if err != nil {
		return runtime.Exit{}, fmt.Errorf("wait for task: %w", err)
	}
	t, err := d.load(name)
	if err != nil {
		return runtime.Exit{}, fmt.Errorf("wait for task %s: %w", name, err)
	}
	if p := t.process(); p != nil {
		defer p.close()
		// Wait for init rather than for the exit file, because init exits only after all of the command's descendants.
		if err := p.wait(ctx); err != nil {
			return runtime.Exit{}, fmt.Errorf("wait for task %s: %w", name, err)
		}
	}
	x, ok := t.exit()
	switch {
	case t.rec.PID == 0 || x.Aborted:
		return runtime.Exit{}, fmt.Errorf("wait for task %s: the task was never started: %w", name, runtime.ErrNotFound)
	case ok:
		return exitResult(x, d.groups.oomKills(t.rec.Cgroup) > 0), nil
	}
	if _, err := os.Stat(t.dir); errors.Is(err, fs.ErrNotExist) {
		return runtime.Exit{}, fmt.Errorf("wait for task %s: the task was removed: %w", name, runtime.ErrNotFound)
	}
	return runtime.Exit{Code: -1, Unknown: true, OOM: d.groups.oomKills(t.rec.Cgroup) > 0, At: time.Now()}, nil
}

// Remove kills the task if it is still running and deletes all of its resources.
func (d *Driver) Remove(ctx context.Context, id runtime.TaskID) error {
	name, err := taskName(id)
	if err != nil {
		return fmt.Errorf("remove task: %w", err)
	}
	defer d.locks.Lock(name)()
	if err := d.destroy(ctx, name); err != nil {
		return fmt.Errorf("remove task %s: %w", name, err)
	}
	return nil
}

// destroy implements Remove. The caller holds the task's lock. The record outlasts the processes and the cgroup, so
// that a failed removal can be retried.
func (d *Driver) destroy(ctx context.Context, name string) error {
	t, err := d.load(name)
	switch {
	case errors.Is(err, runtime.ErrNotFound): // no record from this boot, so no process can remain
		return os.RemoveAll(d.dir(name))
	case err != nil:
		return err
	}
	if !t.rec.Namespaces { // without namespaces kill walks /proc, which takes many seconds under a fork bomb
		d.groups.halt(t.rec.Cgroup)
	}
	if err := t.kill(ctx, name); err != nil {
		return err
	}
	if err := d.groups.destroy(ctx, t.rec.Cgroup); err != nil {
		return err
	}
	// Before the other files: a record without its exit file would turn an aborted start into a lost exit code.
	if err := os.RemoveAll(filepath.Join(t.dir, recordFile)); err != nil {
		return err
	}
	return os.RemoveAll(t.dir)
}

// kill kills the init process and all of its descendants that can be identified without a cgroup.
func (t *task) kill(ctx context.Context, name string) error {
	p := t.process()
	if p != nil {
		defer p.close()
		if !t.rec.Namespaces {
			proc.KillDescendants(t.rec.PID)
		}
		if err := p.signal(syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
		if err := p.wait(ctx); err != nil {
			return fmt.Errorf("process %d did not exit: %w", t.rec.PID, err)
		}
	}
	if t.rec.Namespaces {
		return nil // the kernel kills the whole namespace before init's exit is reported
	}
	return killMarked(ctx, marker(name))
}

// killMarked kills the processes whose environment has the task's marker until none remain. This finds orphans whose
// init was killed. It requires three empty scans, because a process briefly has no environment during exec.
func killMarked(ctx context.Context, entry string) error {
	emptyScans := 0
	return retry(ctx, func() error {
		pids := processesWithEnv(entry)
		emptyScans++
		if len(pids) > 0 {
			emptyScans = 0
		}
		for _, pid := range pids {
			if st, err := proc.ReadStat(pid); err == nil {
				if p := openProcess(pid, st.Start); p != nil {
					_ = p.signal(syscall.SIGKILL)
					p.close()
				}
			}
		}
		if emptyScans < 3 {
			return fmt.Errorf("processes %v did not exit", pids)
		}
		return nil
	})
}

// retry calls f with backoff until it succeeds. It returns f's error when ctx is canceled or after cleanupTimeout: a
// process that cannot be killed is blocked in the kernel, and the caller will try again later.
func retry(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	backoff := pause.Backoff{Initial: time.Millisecond, Max: 100 * time.Millisecond}
	for {
		err := f()
		if err == nil {
			return nil
		}
		if backoff.Wait(ctx) != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}
