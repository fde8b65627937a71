package state

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
)

// GroupCheck is one health check of a task group.
type GroupCheck struct {
	*ServiceCheck
	// ID is a hash of what the check probes, and is unique within the group. Timings and thresholds are not part of
	// it, so a check keeps its status when they change.
	ID      string
	Service string // name of the service; "" for a probe
	Port    string // label or number of the port that is probed
	Address string // the service's address, if the check inherits it; not part of ID
	Task    string // the task that is checked; "" for the group's main tasks
	Home    string // the task whose TaskState carries the status
	Probe   *Probe // set if the check runs a probe of Task

	position int // among the checks with the same Home
}

// Checks returns the checks of all services of the group, in the order of the job file, and then its probes.
func (g *TaskGroup) Checks() []GroupCheck {
	var out []GroupCheck
	for _, s := range g.sharedServices() {
		for i := range s.Checks {
			c := GroupCheck{ServiceCheck: &s.Checks[i], Service: s.Name}
			c.Port = cmp.Or(c.PortLabel, s.PortLabel)
			if c.AddressMode == "" || c.AddressMode == "auto" {
				c.Address = s.Address
			}
			c.Task, c.Home = g.CheckHome(&s, c.ServiceCheck)
			c.ID = c.hash()
			for _, before := range out {
				if before.Home == c.Home {
					c.position++
				}
				if before.ID == c.ID { // the two differ in timings only
					c.ID += "+"
				}
			}
			out = append(out, c)
		}
	}
	return append(out, g.probeChecks()...)
}

// hash identifies the check's definition. Nodes store it and servers compare it, so it must never change.
func (c *GroupCheck) hash() string {
	var stack [512]byte
	b := hashText(stack[:0], c.Service, c.Port, c.Task, c.Name, c.Type, c.Path, c.Method, c.Body, c.Protocol,
		c.AddressMode, c.Command, c.GRPCService, c.TLSServerName)
	b = hashFlag(hashFlag(b, c.GRPCUseTLS), c.TLSSkipVerify)
	b = hashText(hashNumber(b, int64(len(c.Args))), c.Args...)
	for _, name := range slices.Sorted(maps.Keys(c.Header)) {
		b = hashText(hashNumber(hashText(b, name), int64(len(c.Header[name]))), c.Header[name]...)
	}
	return strconv.FormatUint(xxhash.Sum64(b), 36)
}

// belongsTo reports whether the check belongs to s, which must be an element of its group's AllServices. Readiness
// and startup probes belong to every service.
func (c *GroupCheck) belongsTo(s *Service) bool {
	if c.Probe != nil {
		return c.gatesGroup()
	}

	for i := range s.Checks {
		if &s.Checks[i] == c.ServiceCheck {
			return true
		}
	}
	return false
}

// gatesGroup reports whether the check must pass before the allocation is ready for anything.
func (c *GroupCheck) gatesGroup() bool { return c.IsProbe(ProbeReadiness) || c.IsProbe(ProbeStartup) }

// StateIn returns the check's entry among those that a node reports for its Home task, or nil if there is none.
func (c *GroupCheck) StateIn(reported []CheckState) *CheckState {
	for i := range reported {
		if s := &reported[i]; s.ID == c.ID || s.ID == "" && i == c.position {
			return s
		}
	}
	return nil
}

// statusIn returns the status of the check in an allocation.
func (c *GroupCheck) statusIn(a *Alloc) (status, output string) {
	if t := a.TaskStates.withoutTimes(c.Home); t != nil {
		if s := c.StateIn(t.Checks); s != nil {
			return s.Status, s.Output
		}
	}
	return cmp.Or(c.InitialStatus, CheckPending), ""
}

// addsChecks reports whether a group has a check in version to that it does not have in version from. A changed check
// is a new one.
func addsChecks(from, to *Job, group string) bool {
	had := from.Group(group).Checks()
	return slices.ContainsFunc(to.Group(group).Checks(), func(c GroupCheck) bool {
		return !slices.ContainsFunc(had, func(h GroupCheck) bool { return h.ID == c.ID })
	})
}

// Equivalent reports whether a deployment has nothing to do for a group between two versions of a job: they have the
// same tasks (see SameWork) and, from level 4 on, the same checks.
func (s *Snapshot) Equivalent(a, b *Job, group string) bool {
	return SameWork(a, b, group) && (s.Level() < 4 || SameChecks(a, b, group) || sameBatchTemplate(a, b, group))
}

// SameChecks reports whether a group has the same checks in two versions of a job, apart from their timings.
func SameChecks(a, b *Job, group string) bool {
	if a == b {
		return true
	}
	return a.Group(group) != nil && b.Group(group) != nil && !addsChecks(a, b, group) && !addsChecks(b, a, group)
}
