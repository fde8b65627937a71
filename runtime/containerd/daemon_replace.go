package containerd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
)

// shimProbeTimeout limits each request that precedes the replacement of the daemon.
const shimProbeTimeout = 3 * time.Second

// idleWait is how long one call of Maintain waits for the daemon to be idle.
const idleWait = 2 * time.Second

// Maintain follows a move of the agent's binary, rotates the log of the built-in daemon, and replaces that daemon if
// it runs another binary. Containers keep running. Call it every few seconds.
func (d *Driver) Maintain(ctx context.Context) error {
	err := d.followBinary()
	if d.cfg.Address != "" || d.cfg.DataDir == "" {
		return err
	}

	daemon := NewDaemon(DaemonConfig{Dir: d.cfg.dir()})
	if p, outdated := d.outdatedDaemon(daemon); outdated && err == nil {
		if err = d.replaceDaemon(ctx, p); err != nil {
			err = fmt.Errorf("replace process %d, which runs another version: %w", p.pid, err)
		}
	}
	return errors.Join(err, atomicfile.RotateLog(daemon.LogFile(), maxDaemonLog))
}

// outdatedDaemon reports whether the daemon runs another binary than the agent, and a new daemon would not. A binary
// that was installed while the agent runs is left to the next agent.
func (d *Driver) outdatedDaemon(daemon *Daemon) (p processID, outdated bool) {
	pid, exe := daemon.PID(), d.selfExe()
	start, _, err := processStart(pid)
	if err != nil || !sameFile(exe, d.binary.procPath()) {
		return p, false
	}
	return processID{pid, start}, !sameFile(exe, fmt.Sprintf("/proc/%d/exe", pid))
}

func (d *Driver) replaceDaemon(ctx context.Context, old processID) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	s, ctx, err := d.session(ctx)
	if err != nil || !s.embedded {
		return err
	}
	if err := probeShims(ctx, s); err != nil {
		return err
	}

	if err := d.lockIdleDaemon(ctx); err != nil {
		return err
	}
	defer d.daemonUse.Unlock()
	if err := d.Daemon().retire(ctx, old); err != nil {
		return err
	}
	_, _, err = d.session(ctx)
	return err
}

// keepDaemon postpones the replacement of the daemon until done is called. Calls may be nested.
func (d *Driver) keepDaemon() (done func()) {
	d.daemonUse.RLock()
	return d.daemonUse.RUnlock
}

// lockIdleDaemon locks daemonUse. It polls, because a waiting writer would block all work behind one long command.
func (d *Driver) lockIdleDaemon(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, idleWait)
	defer cancel()
	for !d.daemonUse.TryLock() {
		if pause.For(ctx, 10*time.Millisecond) != nil {
			return errors.New("waiting for commands such as `drover exec`, image transfers and task starts to end")
		}
	}
	return nil
}

// probeShims returns an error if a shim does not respond. A starting daemon would kill its containers.
func probeShims(ctx context.Context, s *session) error {
	listCtx, cancel := context.WithTimeout(ctx, shimProbeTimeout)
	defer cancel()
	ids, err := containerIDs(listCtx, s)
	if err != nil {
		return err
	}

	for _, id := range ids {
		ctx, cancel := context.WithTimeout(ctx, shimProbeTimeout)
		task, err := s.TaskService().Get(ctx, &tasks.GetRequest{ContainerID: id})
		cancel()

		// containerd reports its own timeout as a status, and not as an error.
		if err == nil && task.Process.GetStatus() == tasktypes.Status_UNKNOWN {
			err = errors.New("its status is unknown")
		}
		if err != nil && !errdefs.IsNotFound(errgrpc.ToNative(err)) {
			return fmt.Errorf("the shim of allocation %.8s does not respond: %w", id, err)
		}
	}
	return nil
}

// retire kills a process of the daemon, once the files for its successor are in place. Ensure starts the successor.
func (d *Daemon) retire(ctx context.Context, old processID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.writeFiles(); err != nil {
		return err
	}

	d.cfg.Logger.Info("the built-in containerd runs another binary; replacing it, containers keep running",
		"pid", old.pid)
	return old.kill(ctx)
}
