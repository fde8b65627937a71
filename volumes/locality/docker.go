package locality

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// FollowsDocker reports whether a group has a task with docker_defaults, as Compose services do. Such a group was
// written for one machine. A job that runs on every node has no node to choose.
func FollowsDocker(job *state.Job, g *state.TaskGroup) bool {
	return imagevolume.PassedOn(job, g)
}

// Residents returns the allocations whose nodes and image volumes the next ones of a group take over, by index. It
// returns nil unless the group follows Docker.
func Residents(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	if !FollowsDocker(job, g) {
		return nil
	}
	return imagevolume.Residents(snap, job, g.Name)
}

// ImageVolumeHolders returns the allocations of a group that may have its image volumes: the residents, and their
// newest successors on the same nodes, which may have taken the volumes over and then failed to start.
func ImageVolumeHolders(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) []*state.Alloc {
	residents := Residents(snap, job, g)
	maps.DeleteFunc(residents, func(index int, _ *state.Alloc) bool { return index >= max(1, g.MaxCount()) })
	if len(residents) == 0 {
		return nil
	}

	newest := maps.Clone(residents)
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		last := newest[a.Index]
		if last != nil && a.TaskGroup == g.Name && a.NodeID == last.NodeID && order.Newer(a, last) {
			newest[a.Index] = a
		}
	}
	return slices.AppendSeq(slices.Collect(maps.Values(residents)), maps.Values(newest))
}

// NodePaths returns the paths on its node in which a group that follows Docker keeps data. Other jobs are written for
// a cluster, and may rely on a path being the same file system on all nodes.
func NodePaths(job *state.Job, g *state.TaskGroup) []string { return mountedPaths(job, g, true) }

func mountedPaths(job *state.Job, g *state.TaskGroup, onlyWritable bool) (paths []string) {
	if !FollowsDocker(job, g) {
		return nil
	}

	for _, t := range g.Tasks {
		for _, mount := range slices.Concat(list(t.Config["volumes"]), list(t.Config["mount"])) {
			source, writable := sourceOf(mount)
			if source = path.Clean(source); holdsData(source) && (writable || !onlyWritable) {
				paths = append(paths, source)
			}
		}
	}
	return paths
}

// list returns the entries of a driver option. A single block is a list of one.
func list(option any) []any {
	if entries, ok := option.([]any); ok || option == nil {
		return entries
	}
	return []any{option}
}

// sourceOf returns the source of an entry of volumes or of a mount block.
func sourceOf(mount any) (source string, writable bool) {
	switch m := mount.(type) {
	case string:
		parts := strings.Split(m, ":")
		return parts[0], len(parts) < 3 || !slices.Contains(strings.Split(parts[2], ","), "ro")
	case map[string]any:
		source, _ = m["source"].(string)
		return source, m["readonly"] != true
	}
	return "", false
}

// holdsData reports whether the source of a mount is a path on the node, other than a socket or the kernel's files.
func holdsData(source string) bool {
	volatile := []string{"/dev", "/proc", "/run", "/sys", "/var/run"}
	isVolatile := slices.ContainsFunc(volatile, func(dir string) bool { return isOrBelow(source, dir) })
	return path.IsAbs(source) && !isVolatile && path.Ext(source) != ".sock"
}

func isOrBelow(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func overlap(a, b string) bool { return isOrBelow(a, b) || isOrBelow(b, a) }
