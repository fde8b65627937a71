package state

import (
	"cmp"
	"fmt"
	"slices"
)

// Resources that vertical scaling adjusts, by the labels of their scaling blocks.
const (
	ScaleCPU    = "cpu"
	ScaleMemory = "mem"
)

// TaskScaling holds the bounds within which the leader adjusts one resource of a task. They have the unit of the task's
// request: MiB, MHz or millicores.
type TaskScaling struct {
	Type    string `diff:",label"` // ScaleCPU or ScaleMemory
	Min     int
	Max     int
	Enabled bool
}

// Clamp returns the amount within the bounds that is closest to n.
func (p *TaskScaling) Clamp(n int) int { return max(p.Min, min(p.Max, n)) }

// Scaling returns the task's enabled policy for a resource, or nil.
func (t *Task) Scaling(resource string) *TaskScaling {
	for i := range t.ScalingPolicies {
		if p := &t.ScalingPolicies[i]; p.Type == resource && p.Enabled {
			return p
		}
	}
	return nil
}

// ScalesTasks reports whether a task of the group is scaled vertically.
func (g *TaskGroup) ScalesTasks() bool {
	for i := range g.Tasks {
		if t := &g.Tasks[i]; t.Scaling(ScaleCPU) != nil || t.Scaling(ScaleMemory) != nil {
			return true
		}
	}
	return false
}

// HasResizing reports whether a task of the job has a scaling block or sets resize, which needs level 4.
func (j *Job) HasResizing() bool {
	sets := func(t Task) bool { return len(t.ScalingPolicies) > 0 || t.Resources.Resize != "" }
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return slices.ContainsFunc(g.Tasks, sets) })
}

// Amount returns the request for ScaleCPU or ScaleMemory in the unit in which the job states it.
func (r *Resources) Amount(resource string) (n int, unit string) {
	switch {
	case resource == ScaleMemory:
		return r.MemoryMB, "MiB"
	case r.MilliCores > 0:
		return r.MilliCores, "millicores"
	}
	return r.CPU, "MHz"
}

// SetAmount is the inverse of Amount. It removes a memory_max that would no longer exceed the request.
func (r *Resources) SetAmount(resource string, n int) {
	switch {
	case resource == ScaleMemory && r.MemoryMaxMB <= n:
		r.MemoryMB, r.MemoryMaxMB = n, 0
	case resource == ScaleMemory:
		r.MemoryMB = n
	case r.MilliCores > 0:
		r.MilliCores = n
	default:
		r.CPU = n
	}
}

// TaskResize is a change of one resource of a task by vertical scaling.
type TaskResize struct {
	Task     string
	Resource string // ScaleCPU or ScaleMemory
	From, To int
	Unit     string
}

// TaskScale is the amount that vertical scaling has set for one resource of a task. It applies to the job versions that
// declare the same amount as the version that was scaled.
type TaskScale struct {
	Task     string
	Resource string
	Declared int
	Amount   int
	Unit     string
	Time     int64 // cluster time of the change
}

// appliesTo reports whether the scale determines an amount of a task as declared. t may be nil.
func (s TaskScale) appliesTo(t *Task) bool {
	if t == nil || t.Name != s.Task || t.Scaling(s.Resource) == nil {
		return false
	}
	n, unit := t.Resources.Amount(s.Resource)
	return n == s.Declared && unit == s.Unit
}

// scalesInForce returns the scales that apply to the tasks of g.
func scalesInForce(scales []TaskScale, g *TaskGroup) (out []TaskScale) {
	for _, s := range scales {
		if s.appliesTo(g.Task(s.Task)) {
			out = append(out, s)
		}
	}
	return out
}

// ScaledAmount returns the amount of a resource that a declared task currently gets, and the cluster time at which
// vertical scaling set it, or 0. j must be the job's row, but t may belong to any of its versions.
func (j *Job) ScaledAmount(group string, t *Task, resource string) (n int, since int64) {
	n, _ = t.Resources.Amount(resource)
	p := t.Scaling(resource)
	if p == nil {
		return n, 0
	}
	for _, s := range j.Scaled[group].Tasks {
		if s.Resource == resource && s.appliesTo(t) {
			n, since = s.Amount, s.Time
		}
	}
	return p.Clamp(n), since
}

// ScaledGroup returns a copy of a declared group whose tasks have the amounts of ScaledAmount, or g itself if those are
// the declared ones.
func (j *Job) ScaledGroup(g *TaskGroup) *TaskGroup {
	scaled := g
	for i := range g.Tasks {
		for _, p := range g.Tasks[i].ScalingPolicies {
			n, _ := j.ScaledAmount(g.Name, &g.Tasks[i], p.Type)
			if declared, _ := g.Tasks[i].Resources.Amount(p.Type); n == declared {
				continue
			}
			if scaled == g {
				scaled = new(*g)
				scaled.Tasks = slices.Clone(g.Tasks)
			}
			scaled.Tasks[i].Resources.SetAmount(p.Type, n)
		}
	}
	return scaled
}

// ScaleTask sets one resource of a task that has a scaling block. It creates no version; the scheduler resizes the
// allocations. From level 4 on.
type ScaleTask struct {
	Term      uint64
	Namespace string
	JobID     string
	Group     string
	Resize    TaskResize // ErrIndexMismatch if From is not the task's current amount
	Message   string
	Time      int64
}

func (c ScaleTask) info() commandInfo {
	return commandInfo{kind: "ScaleTask", level: 4, at: c.Time, leader: true, term: c.Term}
}

func (c ScaleTask) apply(t *tx) (any, error) {
	old, r := t.next.Job(c.Namespace, c.JobID), c.Resize
	if err := c.check(old); err != nil {
		return nil, fmt.Errorf("scale task %q of job %q: %w", truncate(r.Task, maxNameBytes),
			truncate(c.JobID, maxNameBytes), err)
	}
	j := *old
	g := j.Group(c.Group)
	s, scaled := j.Scaled[c.Group]
	if !scaled {
		s.Declared = g.Count
	}
	declared, _ := g.Task(r.Task).Resources.Amount(r.Resource)
	s.Tasks = slices.DeleteFunc(slices.Clone(s.Tasks), func(s TaskScale) bool {
		return s.Task == r.Task && s.Resource == r.Resource
	})
	s.Tasks = append(s.Tasks, TaskScale{
		Task: r.Task, Resource: r.Resource, Declared: declared, Amount: r.To, Unit: r.Unit, Time: t.now,
	})
	event := ScalingEvent{From: g.Count, To: g.Count, By: ScaledByAutoscaler, Message: c.Message, Resize: &r}
	t.recordScale(&j, c.Group, s, event)
	t.putJob(&j)
	return nil, nil
}

// check returns why the command cannot be applied to the job j, which may be nil.
func (c ScaleTask) check(j *Job) error {
	r := c.Resize
	if j == nil || j.Group(c.Group) == nil || j.Group(c.Group).Task(r.Task) == nil {
		return ErrNotFound
	}
	task := j.Group(c.Group).Task(r.Task)
	p := task.Scaling(r.Resource)
	current, _ := j.ScaledAmount(c.Group, task, r.Resource)
	switch _, unit := task.Resources.Amount(r.Resource); {
	case j.Stop || p == nil:
		return fmt.Errorf("the task has no active scaling policy: %w", ErrConflict)
	case r.From != current || r.Unit != unit:
		return fmt.Errorf("the amount is %d %s, not %d: %w", current, unit, r.From, ErrIndexMismatch)
	case r.To != p.Clamp(r.To):
		return fmt.Errorf("the amount must be between %d and %d, got %d: %w", p.Min, p.Max, r.To, ErrInvalid)
	}
	return nil
}

// TaskScalingRange returns the lowest and highest bound that a scaling block may have for a resource of the task.
func (r *Resources) TaskScalingRange(resource string) (low, high int) {
	switch {
	case resource == ScaleMemory:
		return minMemoryMB, maxAmount / maxTasks
	case r.MilliCores > 0:
		return 1, maxMilliCores
	}
	return 1, maxAmount / maxTasks
}

func (v validation) taskScaling(t *Task) {
	if mode := cmp.Or(t.Resources.Resize, ResizeInPlace); mode != ResizeInPlace && mode != ResizeRestart {
		v.errorf("resources.resize", "must be %q or %q, got %q", ResizeInPlace, ResizeRestart,
			truncate(mode, maxNameBytes))
	}
	seen := map[string]bool{}
	for _, p := range t.ScalingPolicies {
		at := "scaling." + truncate(p.Type, maxNameBytes)
		switch {
		case p.Type != ScaleCPU && p.Type != ScaleMemory:
			v.errorf(at, `is not a resource that can be scaled; write scaling "cpu" or scaling "mem"`)
			return
		case seen[p.Type]:
			v.errorf(at, "is defined more than once; remove one of the blocks")
			return
		case p.Type == ScaleCPU && t.Resources.Cores > 0:
			v.errorf(at, "cannot change reserved cores; request cpu instead of cores")
		case p.Min > p.Max:
			v.errorf(at+".min", "%d is greater than max (%d); lower min or raise max", p.Min, p.Max)
		}
		seen[p.Type] = true
		_, unit := t.Resources.Amount(p.Type)
		low, high := t.Resources.TaskScalingRange(p.Type)
		v.between(at+".min", p.Min, low, high, " "+unit)
		v.between(at+".max", p.Max, low, high, " "+unit)
	}
}
