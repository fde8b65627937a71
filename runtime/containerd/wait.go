package containerd

import (
	"context"
	"fmt"
	"syscall"
	"time"

	v1 "github.com/containerd/cgroups/v3/cgroup1/stats"
	v2 "github.com/containerd/cgroups/v3/cgroup2/stats"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

const (
	reattachInitial  = 50 * time.Millisecond
	reattachMax      = 2 * time.Second
	signalTimeout    = 30 * time.Second
	metricTimeout    = 5 * time.Second
	exitNoteAttempts = 10 // the daemon may see an exit before the shim has recorded it
	exitNoteDelay    = 50 * time.Millisecond
)

// Wait blocks until the task has exited. If the daemon becomes unavailable, Wait retries until it is back.
func (d *Driver) Wait(ctx context.Context, id runtime.TaskID) (runtime.Exit, error) {
	backoff := pause.Backoff{Initial: reattachInitial, Max: reattachMax}
	for {
		start := time.Now()
		exit, err := d.waitOnce(ctx, id)
		if ctx.Err() != nil {
			return runtime.Exit{}, ctx.Err()
		}
		if exit.Code != 0 {
			d.checks.taskFailed(containerID(id))
		}
		if err == nil || isNotFound(err) {
			return exit, err
		}
		if time.Since(start) > reattachMax { // the connection had worked, so start again with short delays
			backoff.Reset()
		}
		d.log.Debug("cannot wait for container, retrying", "container", containerID(id), "error", err)
		if err := backoff.Wait(ctx); err != nil {
			return runtime.Exit{}, err
		}
	}
}

// waitOnce waits until the task exits or the daemon becomes unavailable. Any error but ErrNotFound means that the
// task's state is unknown.
func (d *Driver) waitOnce(ctx context.Context, id runtime.TaskID) (runtime.Exit, error) {
	name := containerID(id)
	s, ctx, err := d.session(ctx)
	if err != nil {
		return runtime.Exit{}, err
	}
	cc, err := s.LoadContainer(ctx, name)
	if errdefs.IsNotFound(err) {
		return runtime.Exit{}, fmt.Errorf("wait for container %s: %w", name, runtime.ErrNotFound)
	}
	if err != nil {
		return runtime.Exit{}, images.WrapDaemonError(err, "look up container %s", name)
	}
	task, err := d.taskOf(ctx, s, cc)
	if errdefs.IsNotFound(err) {
		return d.exitWithoutTask(ctx, s, cc)
	}
	if err != nil {
		return runtime.Exit{}, images.WrapDaemonError(err, "look up task of container %s", name)
	}
	ch, err := task.Wait(ctx)
	if err != nil {
		return runtime.Exit{}, images.WrapDaemonError(err, "wait for container %s", name)
	}

	d.hold(s, name)
	d.output.checkTask(ctx, s, name)
	select {
	case <-ctx.Done():
		return runtime.Exit{}, ctx.Err()
	case st := <-ch:
		code, at, err := st.Result()
		if err != nil { // the daemon became unavailable, and the client made up the code 255
			return runtime.Exit{}, images.WrapDaemonError(err, "wait for container %s", name)
		}
		exit := exitOf(code, at)
		exit.OOM = s.notedOOM(name) || d.wasOOMKilled(ctx, task)
		d.output.checkTask(ctx, s, name)
		return exit, nil
	}
}

// exitWithoutTask returns the outcome of a container that has no task. Either the node was rebooted, or the container
// exited while the daemon was down. containerd 2.x then loses the exit code, unless the built-in shim recorded it.
func (d *Driver) exitWithoutTask(ctx context.Context, s *session, cc client.Container) (runtime.Exit, error) {
	labels, err := cc.Labels(ctx)
	if err != nil {
		return runtime.Exit{}, images.WrapDaemonError(err, "read labels of container %s", cc.ID())
	}
	if labels[labelBoot] != d.bootID {
		return runtime.Exit{}, fmt.Errorf("wait for container %s, which ran before the node was rebooted: %w", cc.ID(),
			runtime.ErrNotFound)
	}
	if !s.embedded {
		return runtime.Exit{Unknown: true, At: time.Now()}, nil
	}
	for range exitNoteAttempts {
		note, ok, err := shim.ReadExitNote(exitsDir(s.address), cc.ID())
		if err != nil {
			d.log.Warn("cannot read the exit note of a container", "error", err)
		}
		if ok {
			exit := exitOf(note.Code, note.At)
			exit.OOM = note.OOM
			return exit, nil
		}
		if err := pause.For(ctx, exitNoteDelay); err != nil {
			return runtime.Exit{}, err
		}
	}
	return runtime.Exit{Unknown: true, At: time.Now()}, nil
}

// exitOf converts an exit code, treating 128+n as signal n like a shell. A process that exits with such a code itself
// is indistinguishable.
func exitOf(code uint32, at time.Time) runtime.Exit {
	e := runtime.Exit{Code: int(code), At: at}
	if at.IsZero() || at.Unix() <= 0 {
		e.At = time.Now()
	}
	if code == shim.UnknownCode {
		return runtime.Exit{Unknown: true, At: e.At}
	}
	if code > 128 && code <= 128+64 {
		e.Signal = int(code - 128)
	}
	return e
}

// notedOOM reports whether the built-in shim has recorded an OOM kill, which it does before it reports the exit. Unlike
// wasOOMKilled, it needs no response from a daemon that has just run short of memory.
func (s *session) notedOOM(container string) bool {
	note, _, _ := shim.ReadExitNote(exitsDir(s.address), container) // without a note, the caller asks the daemon
	return s.embedded && note.OOM
}

// wasOOMKilled reports whether the kernel OOM-killed a process of the task. It reads the cgroup, which exists until the
// task is deleted, because exit code 137 alone is not conclusive.
func (d *Driver) wasOOMKilled(ctx context.Context, task client.Task) bool {
	ctx, cancel := context.WithTimeout(ctx, metricTimeout)
	defer cancel()
	m, err := task.Metrics(ctx)
	if err != nil {
		d.log.Debug("cannot read metrics of an exited container", "container", task.ID(), "error", err)
		return false
	}
	v, err := typeurl.UnmarshalAny(m.Data)
	if err != nil {
		d.log.Warn("cannot decode metrics", "container", task.ID(), "error", err)
		return false
	}
	switch m := v.(type) {
	case *v1.Metrics:
		return m.GetMemoryOomControl().GetOomKill() > 0
	case *v2.Metrics:
		return m.GetMemoryEvents().GetOomKill() > 0
	}
	return false
}

// StopSignal returns the image's STOPSIGNAL, or 0 if it is unset or invalid.
func (d *Driver) StopSignal(ctx context.Context, id runtime.TaskID) (syscall.Signal, error) {
	defer d.keepDaemon()()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	name := containerID(id)
	c, err := s.ContainerService().Get(ctx, name)
	if errdefs.IsNotFound(err) {
		return 0, fmt.Errorf("look up container %s: %w", name, runtime.ErrNotFound)
	}
	if err != nil {
		return 0, images.WrapDaemonError(err, "look up container %s", name)
	}
	text := c.Labels[client.StopSignalLabel]
	if text == "" {
		return 0, nil
	}
	sig, err := runtime.ParseSignal(text)
	if err != nil {
		d.log.Warn("the image's STOPSIGNAL is ignored", "container", name, "error", err)
		return 0, nil
	}
	return sig, nil
}

// Signal sends a signal to the container's main process.
func (d *Driver) Signal(ctx context.Context, id runtime.TaskID, sig syscall.Signal) error {
	defer d.keepDaemon()()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, signalTimeout)
	defer cancel()
	name := containerID(id)
	task, err := d.task(ctx, s, name)
	if err == nil {
		err = task.Kill(ctx, sig)
	}
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("send %s to container %s: %w", sig, name, runtime.ErrNotFound)
	}
	return images.WrapDaemonError(err, "send %s to container %s", sig, name)
}
