package containerd

import (
	"fmt"
	"path"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// CheckDestination validates the path at which a volume is mounted in a container.
func CheckDestination(path string) error { return taskconfig.CheckDestination(path) }

// inContainer returns the container path of a path that is relative to the task directory.
func inContainer(p string) string { return path.Join("/", p) }

// volumeMounts returns the mounts of the node's volumes.
func volumeMounts(volumes []runtime.VolumeMount) ([]specs.Mount, error) {
	var list []specs.Mount
	for _, v := range volumes {
		if err := CheckDestination(v.Destination); err != nil {
			return nil, fmt.Errorf("mount volume %q: %w: %w", v.Name, err, runtime.ErrNotRetryable)
		}
		access, propagation := "rw", "rprivate"
		if v.ReadOnly {
			access = "ro"
		}
		switch v.Propagation {
		case state.PropagationToTask:
			propagation = "rslave"
		case state.PropagationBoth:
			propagation = "rshared"
		}
		list = append(list, bind(v.Source, inContainer(v.Destination), access, propagation))
	}
	return list, nil
}
