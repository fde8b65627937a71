package state

import (
	"slices"
	"strings"
	"time"
)

// SameWork reports whether an allocation of a group that runs one job version is also valid for the other, without
// being replaced. It ignores fields that only the leader reads (counts, priorities, constraints, reschedule and update
// policies), actions, and fields that a node updates in place (services, checks and the maximum run duration). The set
// of ignored fields is part of the state machine, see beginRollout.
func SameWork(a, b *Job, group string) bool {
	return a == b || sameTasks(a, b, group) || sameBatchTemplate(a, b, group)
}

// Resizable reports whether an allocation of a group can change from one job version to another in place, although its
// tasks may reserve other amounts of CPU and memory.
func Resizable(from, to *Job, group string) bool {
	before, after := from.Group(group), to.Group(group)
	if before == nil || after == nil || !sameImages(before, after) {
		return false
	}
	resized := restartFieldsOf(from, before)
	for i := range after.Tasks {
		r, want := &resized.Group.Tasks[i].Resources, &after.Tasks[i].Resources
		if r.CPU == want.CPU && r.MilliCores == want.MilliCores && r.MemoryMB == want.MemoryMB &&
			r.MemoryMaxMB == want.MemoryMaxMB {
			continue
		}
		if to.RestartsToResize(after, &after.Tasks[i]) != "" {
			return false
		}
		r.CPU, r.MilliCores = want.CPU, want.MilliCores
		r.MemoryMB, r.MemoryMaxMB = want.MemoryMB, want.MemoryMaxMB
	}
	return sameJSON(resized, restartFieldsOf(to, after))
}

// sameImages reports whether two groups have as many tasks, with the same images. Most updates change an image, so this
// spares most comparisons their encoding.
func sameImages(a, b *TaskGroup) bool {
	return slices.EqualFunc(a.Tasks, b.Tasks, func(x, y Task) bool {
		first, _ := x.Config["image"].(string)
		second, _ := y.Config["image"].(string)
		return first == second
	})
}

// RestartsToResize returns why a task of the job cannot be resized while it runs, or "". The result is part of the
// state machine.
func (j *Job) RestartsToResize(g *TaskGroup, t *Task) string {
	if t.Resources.Resize == ResizeRestart {
		return `it sets resize = "restart"`
	}
	// Metadata and group services are interpolated for the task too.
	text := string(marshal([]any{t, j.Meta, g.Meta, g.Services}))
	for _, prefix := range []string{"NOMAD_", "DROVER_"} {
		for _, name := range []string{"MEMORY_LIMIT", "MEMORY_MAX_LIMIT", "CPU_LIMIT"} {
			if strings.Contains(text, prefix+name) {
				return "it uses " + prefix + name
			}
		}
	}
	if t.Resources.Resize == "" && slices.ContainsFunc(t.Templates, func(t Template) bool {
		return t.SourcePath != ""
	}) {
		return "the source file of a template may use its limits"
	}
	return ""
}

// restartFields holds the fields of a job whose change replaces the allocations of a group.
type restartFields struct {
	Name, Type, Region string
	Meta               map[string]string `json:",omitempty"`
	Group              TaskGroup
	ParentID, Payload  string `json:",omitempty"`

	Upstreams []Upstream    `json:",omitempty"` // part of services, but visible to tasks
	Values    []PodVariable `json:",omitempty"`
}

// SameWatch reports whether a group has the same in-place fields in two job versions: services, checks, health timings
// and the maximum run duration. If they differ, running allocations are updated in place.
func SameWatch(a, b *Job, group string) bool {
	ga, gb := a.Group(group), b.Group(group)
	return ga != nil && gb != nil && sameJSON(inPlaceFieldsOf(ga), inPlaceFieldsOf(gb))
}

// inPlaceFields holds the fields of a group that a node applies without restarting tasks.
type inPlaceFields struct {
	Services []Service
	Update   UpdateStrategy
	Migrate  MigrateStrategy

	MaxRunDuration time.Duration `json:",omitempty"`
}

func inPlaceFieldsOf(g *TaskGroup) inPlaceFields {
	return inPlaceFields{
		Services: g.AllServices(), Migrate: g.Migrate, MaxRunDuration: g.MaxRunDuration,
		Update: UpdateStrategy{HealthCheck: g.Update.HealthCheck, MinHealthyTime: g.Update.MinHealthyTime,
			HealthyDeadline: g.Update.HealthyDeadline},
	}
}

func restartFieldsOf(j *Job, g *TaskGroup) restartFields {
	w := restartFields{j.Name, j.Type, j.Region, j.Meta, *g, j.ParentID, j.Payload, g.Upstreams(), j.podValues(g.Name)}
	w.Group.Count = 0
	w.Group.Scaling, w.Group.Schedule = nil, nil
	w.Group.Pod = g.Pod.restartFields()
	w.Group.Volumes = withoutPoolSettings(g.Volumes)
	w.Group.Constraints = nil
	w.Group.Affinities = nil
	w.Group.Spreads = nil
	w.Group.DependsOn = nil
	w.Group.MaxRunDuration = 0
	w.Group.Disconnect = nil
	w.Group.MaxParallel = 0
	w.Group.Ordered = false
	w.Group.ReschedulePolicy = ReschedulePolicy{}
	w.Group.Update = UpdateStrategy{}
	w.Group.Migrate = MigrateStrategy{}
	w.Group.Services = nil
	w.Group.Tasks = make([]Task, len(g.Tasks))
	for i, t := range g.Tasks {
		t.Constraints = nil
		t.Affinities = nil
		t.Services = nil
		t.Actions, t.BeforeDeploy = nil, nil
		t.ScalingPolicies = nil
		t.Resources.Resize = ""
		t.Resources.Devices = slices.Clone(t.Resources.Devices)
		for k := range t.Resources.Devices { // constraints are compared, since they may select another device
			t.Resources.Devices[k].Affinities = nil
		}
		w.Group.Tasks[i] = t
	}
	return w
}

// Never reports whether the policy disables rescheduling.
func (p ReschedulePolicy) Never() bool { return p.Attempts == 0 && !p.Unlimited }

// Exhausted reports whether a failed allocation has used all attempts in the interval before its failure, and is
// therefore not replaced. An allocation records at most maxRescheduleEvents events, which caps the number of attempts.
func (p ReschedulePolicy) Exhausted(a *Alloc) bool {
	if a.RanOutOfTime() { // a retry would time out too
		return true
	}
	if p.Unlimited {
		return false
	}
	recent := 0
	for _, e := range a.RescheduleEvents {
		if a.ClientModifyTime-e.Time < int64(p.Interval) {
			recent++
		}
	}
	return recent >= min(p.Attempts, maxRescheduleEvents)
}
