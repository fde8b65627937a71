package apiserver

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/drover-io/drover/state"
)

// What a container gets in a namespace with a quota, if it has no memory limit or reserves no CPU.
const (
	quotaMemoryMB = 512
	quotaCPU      = 100 // MHz
)

// reserveMemoryLimits makes the containers with docker_defaults reserve all memory that they may use, if their
// namespace has a quota. It would otherwise refuse most Compose projects.
func reserveMemoryLimits(snap *state.Snapshot, job *state.Job) (warnings []string) {
	if n := snap.Namespace(job.Namespace); n == nil || n.Quota == "" {
		return nil
	}

	for k := range job.TaskGroups {
		g := &job.TaskGroups[k]
		reserveDefaults(g)
		for i := range g.Tasks {
			if t := &g.Tasks[i]; reserveMemoryLimit(t) {
				warnings = append(warnings, fmt.Sprintf("task %q reserves and is limited to %d MiB, because namespace "+
					"%q has a quota; to choose the amount, set mem_limit in Compose, or memory_hard_limit",
					t.Name, t.Resources.MemoryMB, job.Namespace))
			}
		}
	}
	return warnings
}

// reserveDefaults gives a group the CPU and disk that it has not reserved, which its quota would otherwise not count.
func reserveDefaults(g *state.TaskGroup) {
	g.EphemeralDisk.SizeMB = cmp.Or(g.EphemeralDisk.SizeMB, state.DefaultDiskMB)
	for i := range g.Tasks {
		if t := &g.Tasks[i]; t.Config["docker_defaults"] == true && t.Resources.CPU == state.LeastCPU {
			t.Resources.CPU = quotaCPU
		}
	}
}

// reserveMemoryLimit reports whether it has changed the task.
func reserveMemoryLimit(t *state.Task) bool {
	limit, err := strconv.ParseFloat(fmt.Sprint(t.Config["memory_hard_limit"]), 64)

	switch r := &t.Resources; {
	case err != nil, t.Config["docker_defaults"] != true, r.MemoryMaxMB != 0:
		return false
	case limit < 0:
		r.MemoryMB = max(r.MemoryMB, quotaMemoryMB)
	case int(limit) > r.MemoryMB:
		r.MemoryMB = int(limit)
	default:
		return false
	}

	delete(t.Config, "memory_hard_limit")
	return true
}
