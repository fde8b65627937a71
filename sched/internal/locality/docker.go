package locality

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/order"
	"github.com/drover-io/drover/state"
)

// FollowsDocker reports whether a group has a task with docker_defaults, as Compose services do. Such a group was
// written for one machine. A job that runs on every node has no node to choose.
func FollowsDocker(job *state.Job, g *state.TaskGroup) bool {
	asks := func(t state.Task) bool { return t.Config["docker_defaults"] == true }
	return job.Type == state.JobTypeService && slices.ContainsFunc(g.Tasks, asks)
}

// Residents returns the allocations whose nodes and image volumes the next ones of a group take over, by index. It
// returns nil unless the group follows Docker.
func Residents(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) map[int]*state.Alloc {
	if !FollowsDocker(job, g) {
		return nil
	}
	return lastStarted(snap, job, g)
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
func NodePaths(job *state.Job, g *state.TaskGroup) (paths []string) {
	if !FollowsDocker(job, g) {
		return nil
	}

	for _, t := range g.Tasks {
		for _, mount := range slices.Concat(list(t.Config["volumes"]), list(t.Config["mount"])) {
			if source := path.Clean(writableSource(mount)); holdsData(source) {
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

// writableSource returns the source of an entry of volumes or of a mount block, or "" if it is read-only.
func writableSource(mount any) string {
	switch m := mount.(type) {
	case string:
		if parts := strings.Split(m, ":"); len(parts) < 3 || !slices.Contains(strings.Split(parts[2], ","), "ro") {
			return parts[0]
		}
	case map[string]any:
		if source, ok := m["source"].(string); ok && m["readonly"] != true {
			return source
		}
	}
	return ""
}

// holdsData reports whether the source of a mount is a path on the node, other than a socket or the kernel's files.
func holdsData(source string) bool {
	volatile := []string{"/dev", "/proc", "/run", "/sys", "/var/run"}
	isVolatile := slices.ContainsFunc(volatile, func(dir string) bool { return isOrBelow(source, dir) })
	return path.IsAbs(source) && !isVolatile && path.Ext(source) != ".sock"
}

func isOrBelow(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func overlap(a, b string) bool { return isOrBelow(a, b) || isOrBelow(b, a) }
