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

	"github.com/drover-io/drover/runtime/containerd/internal/taskconfig"
)

// withJobMounts adds the job's mounts. It comes after all options that change the default ones.
func withJobMounts(asked []specs.Mount) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, s *oci.Spec) error {
		s.Mounts = arrange(s.Mounts, asked)
		return nil
	}
}

// arrange puts the job's mounts among the default ones, outer ones first. At the same path the job's takes the place of
// a default one, and so it does for all below it in /dev and /sys: the node's /dev brings its own /dev/pts. Elsewhere
// those below it stay: with a volume at /etc, names are still found by /etc/hosts.
func arrange(defaults, asked []specs.Mount) []specs.Mount {
	var all []specs.Mount
	for _, m := range defaults {
		at := path.Clean(m.Destination)
		if !slices.ContainsFunc(asked, func(a specs.Mount) bool { return takesPlace(a, at) }) {
			all = append(all, m)
		}
	}
	all = append(all, asked...)
	slices.SortStableFunc(all, func(a, b specs.Mount) int { return cmp.Compare(depth(a), depth(b)) })
	return all
}

func takesPlace(asked specs.Mount, at string) bool {
	to := asked.Destination
	switch {
	case to == at:
		return true
	case !taskconfig.IsBelow(at, to):
		return false
	}
	// Into what is read-only runc cannot put the file that a mount needs to stand on.
	return taskconfig.IsOrBelow(to, "/dev") || taskconfig.IsOrBelow(to, "/sys") || slices.Contains(asked.Options, "ro")
}

func depth(m specs.Mount) int { return strings.Count(path.Clean(m.Destination), "/") }
