package containerd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

const (
	adoptionTimeout = time.Minute
	// maxAdoptionFailures does not count the attempts that find the daemon still cleaning up after the dead shim.
	maxAdoptionFailures = 3
)

// heldContainers are the containers that outlive their built-in shim, because the driver has copies of its handles.
// A container's record outlives the agent, and then means that the container may be running without a task.
type heldContainers struct {
	locks   keylock.Set
	handles sync.Map // *shim.Handles by container ID
}

func heldFile(s *session, id string) string {
	return filepath.Join(filepath.Dir(s.address), shim.HeldDir, id)
}

// hold copies the handles of a started container, if its shim offers them.
func (d *Driver) hold(s *session, id string) {
	defer d.held.locks.Lock(id)()
	if _, held := d.held.handles.Load(id); held || !s.embedded {
		return
	}

	h, err := shim.CopyHandles(d.bundleDir(s, id) + shim.HandlesFile)
	if err == nil {
		d.held.handles.Store(id, h)
		err = errors.Join(os.MkdirAll(heldFile(s, ""), 0o700), h.Offer(heldFile(s, id)))
	}
	if err != nil {
		d.held.release(id)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errors.ErrUnsupported) {
		d.log.Warn("a container will be killed if its shim dies", "container", id, "error", err)
	}
}

func (c *heldContainers) release(id string) {
	if h, held := c.handles.LoadAndDelete(id); held {
		h.(*shim.Handles).Close()
	}
}

// prevent waits for a running adoption of a container, and prevents the next one.
func (c *heldContainers) prevent(id string) {
	defer c.locks.Lock(id)()
	c.release(id)
}

func (c *heldContainers) close() {
	for id := range c.handles.Range {
		c.release(id.(string))
	}
}

// forgetHeld removes the record of a container that has been killed, and runc's state, which no shim may have deleted.
func (d *Driver) forgetHeld(s *session, id string) error {
	defer d.held.locks.Lock(id)()
	d.held.release(id)

	if !wasHeld(s, id) {
		return nil
	}
	if err := os.RemoveAll(d.runcStateDir(id)); err != nil {
		return err
	}
	return os.RemoveAll(heldFile(s, id))
}

func wasHeld(s *session, id string) bool {
	_, err := os.Lstat(heldFile(s, id))
	return s.embedded && err == nil
}

// task returns a container's task. The error satisfies errdefs.IsNotFound if the container or its task does not exist.
// If the shim of a held container has died, a new one adopts it. If that is impossible, the container is killed first.
func (d *Driver) task(ctx context.Context, s *session, id string) (client.Task, error) {
	cc, err := s.LoadContainer(ctx, id)
	if err != nil {
		return nil, err
	}
	return d.taskOf(ctx, s, cc)
}

func (d *Driver) taskOf(ctx context.Context, s *session, cc client.Container) (client.Task, error) {
	task, err := cc.Task(ctx, nil)
	if !errdefs.IsNotFound(err) {
		return task, err
	}
	defer d.held.locks.Lock(cc.ID())()
	if !wasHeld(s, cc.ID()) {
		return nil, err
	}

	spec, err := cc.Spec(ctx)
	if err != nil {
		return nil, err
	}
	if task, err = d.adopt(ctx, s, cc, spec.Linux.CgroupsPath); !errdefs.IsNotFound(err) {
		return task, err
	}

	d.held.release(cc.ID())
	if err := removeCgroup(ctx, cgroupRoot, spec.Linux.CgroupsPath, &d.creating); err != nil {
		return nil, err
	}
	return nil, err
}

// adopt returns a new task for a held container. The error satisfies errdefs.IsNotFound if there will be none.
func (d *Driver) adopt(ctx context.Context, s *session, cc client.Container, cgroup string) (client.Task, error) {
	id := cc.ID()
	defer d.creating.begin(id, cgroup)()

	// A caller that gives up must not interrupt the daemon, which would then forget a shim that has the container.
	request, cancel := context.WithTimeout(context.WithoutCancel(ctx), adoptionTimeout)
	defer cancel()

	backoff := pause.Backoff{Initial: 20 * time.Millisecond, Max: reattachMax}
	for failures := 0; ; {
		task, err := cc.Task(ctx, nil)
		_, held := d.held.handles.Load(id)
		_, exited, _ := shim.ReadExitNote(exitsDir(s.address), id) // exitWithoutTask reports the error
		if !errdefs.IsNotFound(err) || !held || exited || failures == maxAdoptionFailures || request.Err() != nil {
			return task, err
		}

		// A request without a root file system cannot create a second container.
		_, err = s.TaskService().Create(request, &tasks.CreateTaskRequest{ContainerID: id})
		if err == nil {
			d.log.Warn("the shim of a container died; a new shim has adopted the container", "container", id)
			continue
		}
		if !isNameInUse(errgrpc.ToNative(err), id) && !images.IsDaemonUnavailable(err) {
			d.log.Warn("cannot replace the dead shim of a container", "container", id, "error", err)
			failures++
		}
		if err := backoff.Wait(ctx); err != nil {
			return nil, err
		}
	}
}
