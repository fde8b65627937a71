package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// labelUnstarted is set from a container's creation until just before the request to start it. Without it, a container
// that has no task yet would look like one whose task the daemon has lost.
const labelUnstarted = "drover.unstarted"

var _ runtime.StateReader = (*Driver)(nil)

// State returns the state of the task's container. It fails while the shim does not report one, as during a start.
func (d *Driver) State(ctx context.Context, id runtime.TaskID) (runtime.RunState, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return runtime.RunAbsent, err
	}

	run, _, err := d.state(ctx, s, containerID(id))
	return run, err
}

// state returns the state of a container and, if it is running, its PID.
func (d *Driver) state(ctx context.Context, s *session, id string) (run runtime.RunState, pid int, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	c, err := s.ContainerService().Get(ctx, id)
	switch {
	case errdefs.IsNotFound(err):
		return runtime.RunAbsent, 0, nil
	case err != nil:
		return runtime.RunAbsent, 0, images.WrapDaemonError(err, "look up container %s", id)
	case c.Labels[labelUnstarted] != "":
		return runtime.RunCreated, 0, nil
	}

	var status client.Status
	task, err := d.task(ctx, s, id)
	if err == nil {
		status, err = task.Status(ctx)
	}
	if errdefs.IsNotFound(err) {
		return runtime.RunExited, 0, nil // see exitWithoutTask
	}
	if err == nil {
		run, err = runStateOf(status.Status, runcHasStarted(d.runcStateDir(id)))
	}
	if err != nil {
		return runtime.RunAbsent, 0, images.WrapDaemonError(err, "read status of container %s", id)
	}
	return run, int(task.Pid()), nil
}

// runStateOf converts the status that a shim reports. A shim misses the start if it kills runc after runc has started
// the program, which happens when the daemon dies during the request.
func runStateOf(status client.ProcessStatus, startedByRunc bool) (runtime.RunState, error) {
	switch status {
	case client.Created:
		if startedByRunc {
			return runtime.RunRunning, nil
		}
		return runtime.RunCreated, nil
	case client.Running, client.Paused, client.Pausing:
		return runtime.RunRunning, nil
	case client.Stopped:
		return runtime.RunExited, nil
	default:
		return runtime.RunAbsent, fmt.Errorf("containerd reports %q: %w", status, runtime.ErrUnavailable)
	}
}

// runcHasStarted reports whether dir holds runc's state of a container that has been started.
func runcHasStarted(dir string) bool {
	_, stateErr := os.Lstat(filepath.Join(dir, "state.json"))
	_, fifoErr := os.Lstat(filepath.Join(dir, "exec.fifo")) // exists until the start
	return stateErr == nil && errors.Is(fifoErr, fs.ErrNotExist)
}

var errStartUnknown = errors.New("containerd lost the task during its start, so the program may or may not have run")

// startResult finds the result of a start whose response was lost with the error lost. The Runner retries after that
// error, which must not run the program twice.
func (d *Driver) startResult(ctx context.Context, id runtime.TaskID, lost error) error {
	backoff := pause.Backoff{Initial: reattachInitial, Max: reattachMax}
	for backoff.Wait(ctx) == nil {
		switch run, err := d.State(ctx, id); {
		case err != nil: // not known yet
		case run == runtime.RunRunning:
			return nil
		case run == runtime.RunExited:
			if exit, err := d.Wait(ctx, id); err == nil && exit.Unknown {
				return errStartUnknown
			}
			return nil
		default:
			return lost
		}
	}
	return lost
}
