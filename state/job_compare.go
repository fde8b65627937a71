package state

import (
	"slices"
	"time"
)

// SameWork reports whether a node would do the same for a group of either version of a job: whether an allocation
// placed with the one can stand for the other. What only the leader reads does not count (counts, priorities,
// constraints, reschedule and update policies), nor what a node takes over while tasks run (services with their checks,
// and how long they may run); everything else that it acts upon or that a task can see does. What is left out here is
// part of the state machine, see beginRollout.
func SameWork(a, b *Job, group string) bool {
	if a == b {
		return true
	}
	ga, gb := a.Group(group), b.Group(group)
	return ga != nil && gb != nil && sameJSON(restartFieldsOf(a, ga), restartFieldsOf(b, gb))
}

// restartFields holds the fields of a job whose change replaces the allocations of a group.
type restartFields struct {
	Name, Type, Region string
	Meta               map[string]string `json:",omitempty"`
	Group              TaskGroup
	ParentID, Payload  string `json:",omitempty"`

	Upstreams []Upstream `json:",omitempty"` // which tasks see, though they stand in services
}

// SameWatch reports whether a node watches a group of either version of a job alike: its services with their checks,
// the times that make an allocation healthy, and how long it may run. Where it does not, running allocations take over
// the new version in place.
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
	w := restartFields{j.Name, j.Type, j.Region, j.Meta, *g, j.ParentID, j.Payload, g.Upstreams()}
	w.Group.Count = 0
	w.Group.Constraints = nil
	w.Group.Affinities = nil
	w.Group.Spreads = nil
	w.Group.DependsOn = nil
	w.Group.MaxRunDuration = 0
	w.Group.Disconnect = nil
	w.Group.MaxParallel = 0
	w.Group.ReschedulePolicy = ReschedulePolicy{}
	w.Group.Update = UpdateStrategy{}
	w.Group.Migrate = MigrateStrategy{}
	w.Group.Services = nil
	w.Group.Tasks = make([]Task, len(g.Tasks))
	for i, t := range g.Tasks {
		t.Constraints = nil
		t.Affinities = nil
		t.Services = nil
		t.Resources.Devices = slices.Clone(t.Resources.Devices)
		for k := range t.Resources.Devices { // its constraints stay: another device may be meant
			t.Resources.Devices[k].Affinities = nil
		}
		w.Group.Tasks[i] = t
	}
	return w
}

// Never reports whether the policy replaces nothing.
func (p ReschedulePolicy) Never() bool { return p.Attempts == 0 && !p.Unlimited }

// Exhausted reports whether an allocation that has failed is not to be replaced any more: it has used up the attempts
// of the interval before its end. An allocation remembers a few events only; a policy with more attempts is held to
// those.
func (p ReschedulePolicy) Exhausted(a *Alloc) bool {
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
