package autoscale

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const (
	// A task grows when it has used highUsage of its reservation for highFor, by at least growthFactor.
	highUsage    = 0.9
	highFor      = 6 * time.Second
	growthFactor = 1.25

	// A task shrinks at most every shrinkInterval, and only if the advice is below resizeBelow of its reservation.
	shrinkInterval = 24 * time.Hour
	resizeBelow    = 0.9
)

// VerticalGroups returns the groups with a task that is scaled vertically.
func VerticalGroups(snap *state.Snapshot) (groups []Group) {
	for j := range snap.Jobs() {
		for i := range j.TaskGroups {
			if g := &j.TaskGroups[i]; !j.Stop && !state.RunsToEnd(j.Type) && g.ScalesTasks() {
				groups = append(groups, Group{j, g})
			}
		}
	}
	return groups
}

// ResourceKey identifies one resource of a task.
type ResourceKey struct {
	Key
	Task     string
	Resource string // state.ScaleCPU or state.ScaleMemory
}

// Resource is a resource of a task that is scaled vertically.
type Resource struct {
	Group  Group
	Task   *state.Task
	Policy *state.TaskScaling
}

// Scalable returns the resources of the group's tasks that are scaled vertically.
func (g Group) Scalable() (out []Resource) {
	for i := range g.Tasks {
		for _, name := range []string{state.ScaleMemory, state.ScaleCPU} {
			if p := g.Tasks[i].Scaling(name); p != nil {
				out = append(out, Resource{g, &g.Tasks[i], p})
			}
		}
	}
	return out
}

// Key returns the identity of the resource.
func (r Resource) Key() ResourceKey { return ResourceKey{r.Group.Key(), r.Task.Name, r.Policy.Type} }

// amount returns the current amount, and the time since which it applies.
func (r Resource) amount() (n int, since int64) {
	if n, since = r.Group.Job.ScaledAmount(r.Group.Name, r.Task, r.Policy.Type); since == 0 {
		since = r.Group.Job.SubmitTime
	}
	return n, since
}

func (r Resource) unit() string {
	_, unit := r.Task.Resources.Amount(r.Policy.Type)
	return unit
}

func (r Resource) name() string {
	if r.Policy.Type == state.ScaleMemory {
		return "memory"
	}
	return "CPU"
}

func (r Resource) command(to int, reason string, now int64) *state.ScaleTask {
	from, _ := r.amount()
	return &state.ScaleTask{
		Namespace: r.Group.Job.Namespace, JobID: r.Group.Job.ID, Group: r.Group.Name, Time: now,
		Resize:  state.TaskResize{Task: r.Task.Name, Resource: r.Policy.Type, From: from, To: to, Unit: r.unit()},
		Message: fmt.Sprintf("%s of task %q from %d to %d %s: %s", r.name(), r.Task.Name, from, to, r.unit(), reason),
	}
}

// Pressure tracks how long the usage of a resource has been high. The zero value means that it is not.
type Pressure struct {
	since  int64   // cluster time
	amount int     // the reservation at that time
	lowest float64 // usage since then
}

// Observe adds the highest usage of any allocation, which is 0 if nothing was measured.
func (p Pressure) Observe(r Resource, used float64, now int64) Pressure {
	switch amount, _ := r.amount(); {
	case used < highUsage*float64(amount):
		return Pressure{}
	case p.amount != amount:
		return Pressure{now, amount, used}
	}
	p.lowest = min(p.lowest, used)
	return p
}

// GrowthLimit returns the highest amount up to cmd.Resize.To that a task can get, and what prevents a higher one. The
// obstacle is "" if the command is outdated.
type GrowthLimit func(cmd state.ScaleTask) (amount int, obstacle string)

// GrowWithin returns the command that raises a resource, if it needs that. If the resource cannot be raised, it returns
// a problem instead. allocs are the group's CurrentAllocs.
func (r Resource) GrowWithin(
	limit GrowthLimit, allocs []*state.Alloc, p Pressure, now int64,
) (*state.ScaleTask, *state.Problem) {
	current, _ := r.amount()
	var wanted float64
	var reason string
	high := p.amount == current && now-p.since >= int64(highFor)
	switch {
	case r.Policy.Type == state.ScaleMemory && current < r.Policy.Max && OOMMemory(allocs, r.Task.Name) >= current:
		wanted, reason = oomFactor*float64(current), "it was killed for lack of memory"
	case high:
		wanted = growthFactor * max(float64(current), p.lowest)
		reason = fmt.Sprintf("it used %.0f%% for %s", 100*p.lowest/float64(current), highFor)
	default:
		return nil, nil
	}
	to, obstacle := r.Policy.Clamp(roundAmount(r.Policy.Type, wanted)), "that is the max of its scaling block"
	if to > current {
		to, obstacle = limit(*r.command(to, reason, now))
	}
	if to > current {
		return r.command(to, reason, now), nil
	}
	if obstacle == "" {
		return nil, nil
	}
	j := r.Group.Job
	return nil, &state.Problem{
		Kind: state.ProblemScaling, Subject: state.Subject{Type: "job", ID: j.ID, Name: j.Name, Namespace: j.Namespace},
		What: fmt.Sprintf("task %s of group %s needs more %s", r.Task.Name, r.Group.Name, r.name()),
		Why:  fmt.Sprintf("The task has %d %s and %s, but %s.", current, r.unit(), reason, obstacle),
		Suggestions: []state.Suggested{{
			Text:    "Raise the limit, or find the cause of the usage",
			Command: wording.Command("job status", j.Namespace, j.ID),
		}},
	}
}

// MayShrink reports whether the resource may be lowered now, if its usage allows.
func (r Resource) MayShrink(now int64) bool {
	current, since := r.amount()
	rollout := r.Group.Job.Rollout
	return current > r.Policy.Min && now-since >= int64(shrinkInterval) &&
		(rollout == nil || rollout.Ended() && !rollout.Failed())
}

// Shrink returns the command that lowers a resource to the advice, or nil. It never acts on an incomplete history.
func (r Resource) Shrink(u *Usage, now int64) *state.ScaleTask {
	current, _ := r.amount()
	advised := u.Advised(r.Policy.Type)
	if !r.MayShrink(now) || len(u.Missing) > 0 || advised == 0 || float64(advised) >= resizeBelow*float64(current) {
		return nil
	}
	used := fmt.Sprintf("it used at most %d %s", u.Used(r.Policy.Type), r.unit())
	if r.Policy.Type == state.ScaleCPU {
		used += " for 95% of the time"
	}
	return r.command(r.Policy.Clamp(advised), fmt.Sprintf("%s in %.0f hours", used, u.History().Hours()), now)
}
