package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// singletonWarnings returns the limits of the guarantee that a job's singleton groups get.
func singletonWarnings(job *state.Job) (out []string) {
	for i := range job.TaskGroups {
		if g := &job.TaskGroups[i]; g.Singleton {
			out = append(out, fmt.Sprintf("group %q is a singleton: its tasks are killed if their node cannot reach "+
				"the leader for %s, as when the servers lose quorum or the agent is stopped. A paused virtual "+
				"machine, a process stuck in the kernel or a request already sent can outlast that, so external "+
				"systems should check DROVER_FENCE_TOKEN", g.Name, state.LeaseKillAfter))
		}
	}
	return out
}

// singletonFilter excludes the nodes that cannot enforce the lease of a singleton.
type singletonFilter struct{}

func (singletonFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if spec.group.Singleton && n.node.Attributes[state.AttrNoFencing] != "" {
		return []reason{noFencing{n.node.Attributes[state.AttrNoFencing]}}
	}
	return nil
}

type noFencing struct{ cause string }

func (noFencing) filter() string           { return filterSingleton }
func (r noFencing) text(*groupSpec) string { return "node cannot enforce leases: " + r.cause }
func (noFencing) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "run a current agent as root, with writable cgroups, on nodes", len(nodes)
}
