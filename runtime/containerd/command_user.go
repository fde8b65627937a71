package containerd

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// lookUpUser resolves the user of a command like that of a task. It reads the container's root file system without its
// mounts, so that a link cannot lead the agent to the kernel's files.
func (d *Driver) lookUpUser(ctx context.Context, s *session, spec runtime.TaskSpec, c *command) (*specs.User, error) {
	o, err := taskconfig.Decode(spec.Config)
	if err != nil {
		return nil, err
	}
	cc, err := s.ContainerService().Get(ctx, c.name)
	if err != nil {
		return nil, images.WrapDaemonError(err, "look up container %s", c.name)
	}
	mounts, err := s.SnapshotService(cc.Snapshotter).Mounts(ctx, cc.SnapshotKey)
	if err != nil {
		return nil, images.WrapDaemonError(err, "look up the files of container %s", c.name)
	}

	// The lookups of a container share one mount point, which its removal cleans up.
	defer d.userLookups.Lock(c.name)()

	var p specs.Process
	err = d.withRootFS(c.name, mounts, false, func(root string) error {
		return setUser(ctx, &p, root, filepath.Join(d.filesDir(c.name), accountsName), c.User, o)
	})
	if err != nil {
		return nil, fmt.Errorf("look up user %q in the container: %w: %w", c.User, err, runtime.ErrNotRetryable)
	}
	return &p.User, nil
}
