package nomad

import (
	"net/http"
	"net/url"
	"regexp"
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
	Stable            bool // all allocations of this version were healthy at some time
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

func jobItemOf(j api.JobListItem) api.JobListItem {
	j.JobSummary = summaryOf(j.JobSummary)
	return j
}

// summaryOf counts the allocations that have exceeded max_run_duration as complete, as Nomad does.
func summaryOf(s api.JobSummary) api.JobSummary {
	for name, g := range s.Summary {
		g.Complete, g.Failed, g.OutOfTime = g.Complete+g.OutOfTime, g.Failed-g.OutOfTime, 0
		s.Summary[name] = g
	}
	return s
}

func parsedOf(r api.JobParseResponse) job { return storedJob(r.Job) }

func storedJob(j *state.Job) job {
	out := job{Job: j, ParentID: j.ParentID, Dispatched: j.Dispatched()}
	if r := j.Rollout; r != nil {
		out.Stable = r.Status == state.RolloutSuccessful || r.Proven
	}
	if j.Periodic != nil {
		out.Periodic = &periodic{j.Periodic, "cron"}
	}
	return out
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

// planOf translates the plan of a job. stopped is set if the stored job is stopped.
func planOf(id string, p api.JobPlanResponse, stopped bool) plan {
	out := plan{JobModifyIndex: p.JobModifyIndex, Warnings: strings.Join(p.Warnings, "\n")}
	if len(p.NextRuns) > 0 {
		out.NextPeriodicLaunch = time.Unix(0, p.NextRuns[0]).UTC()
	}
	out.Annotations.DesiredTGUpdates = map[string]updates{}
	var names []string
	for _, g := range p.Groups {
		names = append(names, g.TaskGroup)
		out.Annotations.DesiredTGUpdates[g.TaskGroup] = updates{Ignore: g.Ignore, Place: g.Place + g.Unplaced + g.Held,
			Stop: g.Stop, InPlaceUpdate: g.InPlace, DestructiveUpdate: g.Replace, Preemptions: g.Preempt}
	}
	for _, c := range p.Preemptions {
		out.Annotations.PreemptedAllocs = append(out.Annotations.PreemptedAllocs, preempted{
			ID: c.AllocID, Name: c.Name, Namespace: c.Namespace, JobID: c.JobID, JobType: c.JobType,
			TaskGroup: c.TaskGroup, NodeID: c.NodeID, NodeName: c.NodeName,
		})
	}
	if stopped {
		p.Diff = append(p.Diff, state.DiffLine{Path: "Stop", Old: "true", New: "false"})
	}
	out.Diff = diffOf(id, p.Diff, names)
	if p.JobModifyIndex == 0 {
		out.Diff.Type = diffAdded
	}
	for _, name := range names {
		out.Diff.annotate(name, out.Annotations.DesiredTGUpdates[name])
	}
	if p.Explanation != nil {
		out.FailedTGAllocs = failuresOf(p.Explanation.Groups)
	}
	return out
}

// failuresOf returns the placement failures by group.
func failuresOf(groups []state.GroupExplanation) map[string]failure {
	out := map[string]failure{}
	for _, g := range groups {
		if g.Unplaced > 0 {
			out[g.TaskGroup] = failureOf(g)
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
	QuotaExhausted     []string `json:",omitempty"`
	CoalescedFailures  int      // failures in addition to the first
}

func failureOf(g state.GroupExplanation) failure {
	f := failure{NodesEvaluated: g.NodesEvaluated, CoalescedFailures: g.Unplaced - 1,
		ConstraintFiltered: map[string]int{}, DimensionExhausted: map[string]int{}}
	for _, r := range g.Reasons {
		switch r.Filter {
		case "memory", "cpu", "cores", "device", "disk", "port":
			f.DimensionExhausted[r.Filter+": "+r.Detail] += r.Nodes
			f.NodesExhausted += r.Nodes
		case "quota":
			f.QuotaExhausted = append(f.QuotaExhausted, r.Detail)
		default:
			f.ConstraintFiltered[r.Detail] += r.Nodes
			f.NodesFiltered += r.Nodes
		}
	}
	return f
}

// translateJobFilter rewrites the filter of a job list. Nomad evaluates it on whole jobs, where Periodic and
// ParameterizedJob are blocks. In Drover's lists they are booleans.
func translateJobFilter(_ http.Header, q url.Values) {
	if !strings.Contains(q.Get("filter"), "nil") {
		return
	}
	pattern := regexp.MustCompile("`[^`]*`|" + `"(?:[^"\\]|\\.)*"|\b(Periodic|ParameterizedJob)\s+is\s+(not\s+)?nil\b`)
	q.Set("filter", pattern.ReplaceAllStringFunc(q.Get("filter"), func(text string) string {
		switch match := pattern.FindStringSubmatch(text); {
		case match[1] == "": // a string literal
			return text
		case match[2] == "":
			return match[1] + " == false"
		default:
			return match[1] + " == true"
		}
	}))
}
