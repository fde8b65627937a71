package apiserver

import (
	"fmt"
	"strconv"

	"github.com/drover-io/drover/state"
)

// quotaMemoryMB is the least memory that a container without a limit gets in a namespace with a quota.
const quotaMemoryMB = 512

// reserveMemoryLimits makes the containers with docker_defaults reserve all memory that they may use, if their
// namespace has a quota. It would otherwise refuse most Compose projects.
func reserveMemoryLimits(snap *state.Snapshot, job *state.Job) (warnings []string) {
	if n := snap.Namespace(job.Namespace); n == nil || n.Quota == "" {
		return nil
	}

	for _, g := range job.TaskGroups {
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
