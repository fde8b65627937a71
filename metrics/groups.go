package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

type group = api.GroupSummary

func groupLabels() []string { return []string{"namespace", "job_id", "job_type", "task_group"} }

func groupSeries() []series[group] {
	return []series[group]{
		gauge("drover_group_desired_allocations", "", "Allocations that the task group should have.",
			func(g *group) float64 { return float64(g.Wanted) }),
		gauge("drover_group_queued_allocations", "", "Allocations that cannot be placed.",
			func(g *group) float64 { return float64(g.Queued) }),
		gauge("drover_group_starting_allocations", "", "Allocations that are placed but not running yet.",
			func(g *group) float64 { return float64(g.Starting) }),
		gauge("drover_group_running_allocations", "", "Running allocations, including canaries and stopping ones.",
			func(g *group) float64 { return float64(g.Running) }),
		gauge("drover_group_ready_allocations", "", "Running allocations whose checks pass, without canaries.",
			func(g *group) float64 { return float64(g.Ready) }),
	}
}

// Raft counts the servers, and those that respond to the leader.
type Raft struct{ Servers, Responding, Voters, RespondingVoters int }

// Leader registers the metrics of jobs. read returns no snapshot unless this server is the leader, so that a sum over
// all servers counts each job once. summarize counts the allocations of a job by task group.
func (r *Registry) Leader(
	read func() (*state.Snapshot, Raft), summarize func(*state.Snapshot, *state.Job) api.JobSummary,
) {
	groups, nomad := newEmitter(groupSeries(), groupLabels()), r.nomadLeader()
	r.MustRegister(collectFunc(func(ch chan<- prometheus.Metric) {
		snap, raft := read()
		if snap == nil {
			return
		}
		totals := jobTotals{raft: raft}
		for j := range snap.Jobs() {
			status := snap.JobStatus(j)
			totals.add(j, status)
			// A service that has failed permanently is dead too, but still lacks its allocations.
			ended := j.StartsRuns() || status == state.JobStatusDead && (j.Stop || isBatch(j))
			if ended && nomad == nil {
				continue
			}
			for name, g := range summarize(snap, j).Summary {
				if !ended && (j.Group(name) != nil || g.Starting+g.Running > 0) {
					groups.emit(ch, &g, j.Namespace, j.ID, j.Type, name)
				}
				nomad.emitGroup(ch, j, name, &g)
			}
		}
		nomad.emitTotals(ch, snap, &totals)
	}))
}

func isBatch(j *state.Job) bool {
	return j.Type == state.JobTypeBatch || j.Type == state.JobTypeSysBatch
}
