package state

import (
	"slices"
	"time"
)

// SameWork reports whether an allocation of a group that runs one job version is also valid for the other, without
// being replaced. It ignores fields that only the leader reads (counts, priorities, constraints, reschedule and update
// policies) and fields that a node updates in place (services, checks and the maximum run duration). The set of ignored
// fields is part of the state machine, see beginRollout.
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

	Upstreams []Upstream `json:",omitempty"` // part of services, but visible to tasks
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
