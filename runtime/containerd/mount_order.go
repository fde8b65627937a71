package containerd

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// withJobMounts adds the job's mounts. It must come after all options that change the default mounts.
func withJobMounts(requested []specs.Mount) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		s.Mounts = mergeMounts(s.Mounts, requested)
		return nil
	}
}

// mergeMounts merges the job's mounts with the default ones, outermost first. A job's mount replaces a default mount at
// the same path. In /dev and /sys it also replaces those below it, because the host's /dev has its own /dev/pts.
// Elsewhere they stay, so that /etc/hosts still works with a volume at /etc.
func mergeMounts(defaults, requested []specs.Mount) []specs.Mount {
	var all []specs.Mount
	for _, m := range defaults {
		at := path.Clean(m.Destination)
		if !slices.ContainsFunc(requested, func(a specs.Mount) bool { return replacesMount(a, at) }) {
			all = append(all, m)
		}
	}
	all = append(all, requested...)
	slices.SortStableFunc(all, func(a, b specs.Mount) int { return cmp.Compare(depth(a), depth(b)) })
	return all
}

func replacesMount(requested specs.Mount, at string) bool {
	to := requested.Destination
	switch {
	case to == at:
		return true
	case !taskconfig.IsBelow(at, to):
		return false
	}
	// runc cannot create a mount point inside a read-only mount.
	return taskconfig.IsOrBelow(to, "/dev") || taskconfig.IsOrBelow(to, "/sys") ||
		slices.Contains(requested.Options, "ro")
}

func depth(m specs.Mount) int { return strings.Count(path.Clean(m.Destination), "/") }
