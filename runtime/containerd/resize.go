package containerd

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/containerd/cgroups/v3"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/internal/cgroup"
)

var _ runtime.Resizer = (*Driver)(nil)

// Resize changes the CPU and memory limits of a running container.
func (d *Driver) Resize(ctx context.Context, spec runtime.TaskSpec) error {
	o, err := taskconfig.Decode(spec.Config)
	if err != nil {
		return err
	}
	env := nodeEnv{swap: hasSwapLimit(cgroupRoot), cgroup2: cgroups.Mode() == cgroups.Unified}
	resources, err := resizedResources(ctx, spec, o, env)
	if err != nil {
		return err
	}
	if m := resources.Memory; m != nil && m.Limit != nil {
		if err := d.prepareMemoryLimit(ctx, spec, *m.Limit, env); err != nil {
			return err
		}
	}
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	id := containerID(spec.ID)
	task, err := d.task(ctx, s, id)
	if err == nil {
		err = task.Update(ctx, client.WithResources(resources))
	}
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("resize container %s: %w", id, runtime.ErrNotFound)
	}
	if err != nil {
		return images.WrapDaemonError(err, "resize container %s", id)
	}
	return nil
}

// prepareMemoryLimit returns an error unless the container can get a memory limit without being killed.
func (d *Driver) prepareMemoryLimit(ctx context.Context, spec runtime.TaskSpec, limit int64, env nodeEnv) error {
	u, err := d.Stats(ctx, spec.ID)
	if err == nil {
		err = runtime.CheckMemoryLimit(u, uint64(limit))
	}
	if err == nil && env.cgroup2 && spec.Cgroup != "" { // runc's own check counts the page cache
		err = cgroup.Reclaim(filepath.Join(cgroupRoot, spec.Cgroup), limit)
	}
	return err
}

// resizedResources returns the CPU and memory settings that a new container of the task would get, as an update.
func resizedResources(
	ctx context.Context, spec runtime.TaskSpec, o taskconfig.Options, env nodeEnv,
) (*specs.LinuxResources, error) {
	spec.Devices, spec.Limits.Cores = nil, nil // unchanged; the agent pins running tasks itself
	s := &oci.Spec{Process: &specs.Process{}, Linux: &specs.Linux{Resources: &specs.LinuxResources{}}}
	o.Ulimit, o.ShmSize = nil, 0
	for _, opt := range limitOpts(spec, o, env) {
		if err := opt(ctx, nil, nil, s); err != nil {
			return nil, fmt.Errorf("compute the limits: %w", err)
		}
	}
	r := &specs.LinuxResources{Memory: s.Linux.Resources.Memory, CPU: s.Linux.Resources.CPU}
	r.Unified = s.Linux.Resources.Unified
	if r.Memory == nil {
		return r, nil
	}
	r.Memory.CheckBeforeUpdate = new(true)
	// An omitted soft limit would stay as it is.
	switch {
	case r.Memory.Reservation != nil:
	case !env.cgroup2:
		r.Memory.Reservation = new(int64(-1))
	case r.Unified == nil:
		r.Unified = map[string]string{"memory.low": "0"}
	default:
		r.Unified["memory.low"] = "0"
	}
	return r, nil
}
