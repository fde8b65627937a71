package nomad

import (
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// job is a job with the additional fields that Nomad's clients expect to be present.
type job struct {
	*state.Job
	Status            string
	StatusDescription string
	ParentID          string
	Dispatched        bool
	Periodic          *periodic
	Stable            bool // always false
}

// periodic is a schedule with the SpecType field that Nomad requires.
type periodic struct {
	*state.Periodic
	SpecType string
}

func jobOf(v api.JobView) job {
	j := storedJob(v.Job)
	j.Status = v.Status
	j.StatusDescription = v.StatusDescription
	return j
}

func parsedOf(r api.JobParseResponse) job { return storedJob(r.Job) }

func storedJob(j *state.Job) job {
	out := job{Job: j, ParentID: j.ParentID, Dispatched: j.Dispatched()}
	if j.Periodic != nil {
		out.Periodic = &periodic{j.Periodic, "cron"}
	}
	return out
}

// registration translates the response to a job update. EvalID is empty because there is no evaluation to wait for.
func registration(r api.JobRegisterResponse) any {
	return struct {
		api.JobRegisterResponse
		EvalID   string
		Warnings string
	}{r, "", strings.Join(r.Warnings, "\n")}
}

func versionsOf(v api.JobVersionsResponse) any {
	var out struct {
		Versions []job
		Diffs    []jobDiff
	}
	var groups []string
	for _, j := range v.Versions {
		out.Versions = append(out.Versions, storedJob(j))
		groups = append(groups, groupsOf(j)...)
	}
	for i, lines := range v.Diffs {
		out.Diffs = append(out.Diffs, diffOf(v.Versions[i].ID, lines, groups))
	}
	return out
}

func groupsOf(j *state.Job) []string {
	var names []string
	for i := range j.TaskGroups {
		names = append(names, j.TaskGroups[i].Name)
	}
	return names
}

// updates counts the planned changes to a group's allocations.
type updates struct{ Ignore, Place, Stop, InPlaceUpdate, DestructiveUpdate, Preemptions int }

// preempted is an allocation of another job that the plan would preempt.
type preempted struct {
	ID, Name, Namespace, JobID, JobType, TaskGroup, NodeID, NodeName string
}

// plan is a job plan in Nomad's format.
type plan struct {
	JobModifyIndex uint64
	Diff           jobDiff
	Annotations    struct {
		DesiredTGUpdates map[string]updates
		PreemptedAllocs  []preempted
	}
	FailedTGAllocs map[string]failure `json:",omitempty"`
	Warnings       string

	NextPeriodicLaunch time.Time
}

func planOf(p api.JobPlanResponse) plan {
	out := plan{JobModifyIndex: p.JobModifyIndex, Warnings: strings.Join(p.Warnings, "\n")}
	if len(p.NextRuns) > 0 {
		out.NextPeriodicLaunch = time.Unix(0, p.NextRuns[0]).UTC()
	}
	out.Annotations.DesiredTGUpdates = map[string]updates{}
	var names []string
	for _, g := range p.Groups {
		names = append(names, g.TaskGroup)
		out.Annotations.DesiredTGUpdates[g.TaskGroup] = updates{Ignore: g.Ignore, Place: g.Place, Stop: g.Stop,
			InPlaceUpdate:     g.InPlace,
			DestructiveUpdate: g.Replace, Preemptions: g.Preempt}
	}
	for _, c := range p.Preemptions {
		out.Annotations.PreemptedAllocs = append(out.Annotations.PreemptedAllocs, preempted{
			ID: c.AllocID, Name: c.Name, Namespace: c.Namespace, JobID: c.JobID, JobType: c.JobType,
			TaskGroup: c.TaskGroup, NodeID: c.NodeID, NodeName: c.NodeName,
		})
	}
	out.Diff = diffOf("", p.Diff, names)
	if p.JobModifyIndex == 0 {
		out.Diff.Type = diffAdded
	}
	if p.Explanation == nil {
		return out
	}
	out.FailedTGAllocs = map[string]failure{}
	for _, g := range p.Explanation.Groups {
		if g.Unplaced > 0 {
			out.FailedTGAllocs[g.TaskGroup] = failureOf(g)
		}
	}
	return out
}

// failure explains why allocations cannot be placed.
type failure struct {
	NodesEvaluated     int
	NodesFiltered      int
	NodesExhausted     int
	ConstraintFiltered map[string]int // node count by reason
	DimensionExhausted map[string]int
	CoalescedFailures  int // failures in addition to the first
}

func failureOf(g state.GroupExplanation) failure {
	f := failure{NodesEvaluated: g.NodesEvaluated, CoalescedFailures: g.Unplaced - 1,
		ConstraintFiltered: map[string]int{}, DimensionExhausted: map[string]int{}}
	for _, r := range g.Reasons {
		switch r.Filter {
		case "memory", "cpu", "cores", "device", "disk", "port":
			f.DimensionExhausted[r.Detail] += r.Nodes
			f.NodesExhausted += r.Nodes
		default:
			f.ConstraintFiltered[r.Detail] += r.Nodes
			f.NodesFiltered += r.Nodes
		}
	}
	return f
}
