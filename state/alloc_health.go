package state

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Health is whether an allocation serves, by its node's word: a level, that may change back. From level 3 on.
type Health uint8

// The values of Health.
const (
	HealthUnsaid    Health = iota // by an agent or for a job that does not measure it: what runs counts as healthy
	HealthStarting                // not yet, or not for long enough
	HealthHealthy                 // its tasks run and its checks pass, uninterrupted since min_healthy_time
	HealthUnhealthy               // healthy_deadline passed, or what was healthy is no more
)

func healthWords() []string { return []string{"", "starting", "healthy", "unhealthy"} }

// String is "starting", "healthy", "unhealthy", or "" while nothing was said.
func (h Health) String() string {
	if words := healthWords(); int(h) < len(words) {
		return words[h]
	}
	return fmt.Sprintf("health %d", uint8(h))
}

// MarshalText writes String.
func (h Health) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (h *Health) UnmarshalText(text []byte) error {
	for i, word := range healthWords() {
		if word == string(text) {
			*h = Health(i)
			return nil
		}
	}
	return fmt.Errorf("health %q is not known", truncate(string(text), maxNameBytes))
}

// Serves reports whether an allocation is to run and serves, as far as its node could say.
func (a *Alloc) Serves() bool {
	return a.IsToRun() && a.ClientStatus == ClientRunning && (a.Health == HealthHealthy || a.Health == HealthUnsaid)
}

// Works reports whether an allocation serves, or runs without a fault so far: nobody has waited for long enough to call
// it healthy. g is its group in the version that it runs.
func (a *Alloc) Works(g *TaskGroup) bool {
	if a.Health != HealthStarting || !a.IsToRun() || a.ClientStatus != ClientRunning {
		return a.Serves()
	}
	for name, t := range a.TaskStates.Map() {
		if t.State != TaskRunning && (t.Failed || !g.runsOnce(name)) || t.Restarts > 0 ||
			slices.ContainsFunc(t.Checks, func(c CheckState) bool { return c.Status == CheckCritical }) {
			return false
		}
	}
	return true
}

// AllocsServing is how many of a job's allocations serve, see Alloc.Serves. It reads none of them.
func (s *Snapshot) AllocsServing(k JobKey) int {
	if o := s.allocs.byJob.of(rowKey(k.Namespace, k.ID)); o != nil {
		return o.side.serving
	}
	return 0
}

// AllocsRestarted is how many of a job's allocations serve and have a task that was started again.
func (s *Snapshot) AllocsRestarted(k JobKey) int {
	if o := s.allocs.byJob.of(rowKey(k.Namespace, k.ID)); o != nil {
		return o.side.restarted
	}
	return 0
}

// MarshalJSON writes a strategy that measures health with all its times, also those of 0: who reads it again must not
// take them for unset.
func (u UpdateStrategy) MarshalJSON() ([]byte, error) {
	if u.HealthCheck != "" {
		return marshal(measuredUpdate(u)), nil
	}
	type plain UpdateStrategy
	return marshal(plain(u)), nil
}

// MarshalJSON does the same.
func (m MigrateStrategy) MarshalJSON() ([]byte, error) {
	if m.HealthCheck != "" {
		return marshal(measuredMigrate(m)), nil
	}
	type plain MigrateStrategy
	return marshal(plain(m)), nil
}

// measuredUpdate has the fields of an UpdateStrategy.
type measuredUpdate struct {
	MaxParallel      int
	HealthCheck      string
	MinHealthyTime   time.Duration
	HealthyDeadline  time.Duration
	ProgressDeadline time.Duration
	Canary           int           `json:",omitempty"`
	AutoPromote      bool          `json:",omitempty"`
	AutoRevert       bool          `json:",omitempty"`
	Stagger          time.Duration `json:",omitempty"`
	MaxSurge         *int          `json:",omitempty"`
}

// measuredMigrate has the fields of a MigrateStrategy.
type measuredMigrate struct {
	MaxParallel     int
	HealthCheck     string
	MinHealthyTime  time.Duration
	HealthyDeadline time.Duration
}

// Ready reports whether an allocation can take traffic: its main tasks and the tasks behind its services are running,
// none is being restarted, and each check passes in its task's current run. An allocation on a disconnected node keeps
// its last reported state, because it may still be reachable.
func (s *Snapshot) Ready(a *Alloc) bool { return s.NotReady(a) == "" }

// NotReady returns the reason why an allocation is not ready, or "" if it is.
func (s *Snapshot) NotReady(a *Alloc) string {
	if why := s.notRunning(a); why != "" {
		return why
	}
	of := s.offeredBy(a)
	if of.group == nil {
		return ""
	}
	if why := tasksNotReady(a, of.group, ""); why != "" {
		return why
	}
	for i := range of.services {
		if why := serviceNotReady(a, of.group, &of.services[i], of.checks); why != "" {
			return why
		}
	}
	return ""
}

// ReadyServices returns the names of the services for which an allocation is ready. It may be ready for some although
// it is not Ready, and disrupting it then still takes an endpoint away from them.
func (s *Snapshot) ReadyServices(a *Alloc) (names []string) {
	for o := range s.OffersOf(a) {
		if o.Why == "" {
			names = append(names, o.Service.Name)
		}
	}
	return names
}

// Healthy reports whether an allocation has been ready without interruption for its group's min_healthy_time. Its node
// measures that time, and leaves out the checks that update.health_check and on_update exclude. Where health is not
// measured, a ready allocation is healthy.
func (s *Snapshot) Healthy(a *Alloc) bool {
	if !a.Serves() || !s.nodeLives(a.NodeID) || s.Updating(a) {
		return false
	}
	return a.Health == HealthHealthy || s.Ready(a)
}

// notRunning returns the reason why an allocation as a whole cannot take traffic, or "".
func (s *Snapshot) notRunning(a *Alloc) string {
	switch n := s.Node(a.NodeID); {
	case n == nil || n.Status == NodeStatusDown:
		return "its node " + a.NodeName + " is down"
	case a.TerminalClient():
		return "it has stopped"
	case a.TerminalDesired():
		return "it is about to stop"
	case a.ClientStatus != ClientRunning && a.TaskStates.Restarts() > 0:
		return "it is restarting"
	case a.ClientStatus != ClientRunning:
		return "it has not started yet"
	case !n.Reaches(a):
		return "its network on node " + a.NodeName + " is down"
	}
	return ""
}

// serviceNotReady returns the reason why a running allocation is not ready for one of its services, or "".
func serviceNotReady(a *Alloc, g *TaskGroup, service *Service, checks []GroupCheck) string {
	if why := tasksNotReady(a, g, g.behind(service, nil)); why != "" {
		return why
	}
	for i := range checks {
		c := &checks[i]
		if !c.of(service) {
			continue
		}
		switch status, output := c.statusIn(a); status {
		case CheckPassing, CheckWarning:
		case CheckPending:
			return fmt.Sprintf("its check %q has no result yet", c.Name)
		default:
			return strings.TrimSuffix(fmt.Sprintf("its check %q is %s: %s", c.Name, status, output), ": ")
		}
	}
	return ""
}

// tasksNotReady returns the reason why the named task cannot take traffic, or "". An empty name means the group: its
// main tasks must be running or have completed. A sidecar that crashes does not take the group out of service, but one
// that is restarted voluntarily does, because it may be a proxy for the main tasks.
func tasksNotReady(a *Alloc, g *TaskGroup, name string) string {
	for i := range g.Tasks {
		task := &g.Tasks[i]
		if name != "" && task.Name != name || name == "" && task.OneShot() {
			continue
		}
		switch t := a.TaskStates.timeless(task.Name); {
		case t == nil:
		case t.Restarting:
			return fmt.Sprintf("its task %q is restarting", task.Name)
		case t.State == TaskRunning:
		case name == "" && (task.Sidecar() || t.State == TaskDead && !t.Failed):
		default:
			return fmt.Sprintf("its task %q is not running", task.Name)
		}
	}
	return ""
}
