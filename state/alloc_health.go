package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/cause"
)

// Health is the health of an allocation, as reported by its node. It can change in both directions. From level 3 on.
type Health uint8

// The values of Health.
const (
	HealthUnsaid    Health = iota // not measured by the agent or job; running counts as healthy
	HealthStarting                // not ready yet, or not for long enough
	HealthHealthy                 // tasks running and checks passing for min_healthy_time
	HealthUnhealthy               // healthy_deadline has passed, or no longer healthy
)

func healthNames() []string { return []string{"", "starting", "healthy", "unhealthy"} }

// String returns "starting", "healthy" or "unhealthy", or "" if no health was reported.
func (h Health) String() string {
	if names := healthNames(); int(h) < len(names) {
		return names[h]
	}
	return fmt.Sprintf("health %d", uint8(h))
}

// MarshalText implements encoding.TextMarshaler.
func (h Health) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Health) UnmarshalText(text []byte) error {
	for i, name := range healthNames() {
		if name == string(text) {
			*h = Health(i)
			return nil
		}
	}
	return fmt.Errorf("unknown health %q", truncate(string(text), maxNameBytes))
}

// Serves reports whether the allocation should run, is running, and is healthy or has no reported health.
func (a *Alloc) Serves() bool {
	return a.IsToRun() && a.ClientStatus == ClientRunning && (a.Health == HealthHealthy || a.Health == HealthUnsaid)
}

// Works reports whether the allocation is serving, or is still within min_healthy_time and has had no failure so far. g
// is its group in the job version that it runs.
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

// AllocsServing returns the number of a job's allocations for which Alloc.Serves is true. It does not scan them.
func (s *Snapshot) AllocsServing(k JobKey) int {
	if o := s.allocs.byJob.get(rowKey(k.Namespace, k.ID)); o != nil {
		return o.stats.serving
	}
	return 0
}

// MarshalJSON implements json.Marshaler. If the strategy measures health, zero durations are written too, so that a
// reader does not take them for unset.
func (u UpdateStrategy) MarshalJSON() ([]byte, error) {
	if u.HealthCheck != "" {
		return marshal(measuredUpdate(u)), nil
	}
	type plain UpdateStrategy
	return marshal(plain(u)), nil
}

// MarshalJSON implements json.Marshaler like UpdateStrategy.MarshalJSON.
func (m MigrateStrategy) MarshalJSON() ([]byte, error) {
	if m.HealthCheck != "" {
		return marshal(measuredMigrate(m)), nil
	}
	type plain MigrateStrategy
	return marshal(plain(m)), nil
}

// measuredUpdate is an UpdateStrategy whose zero durations are encoded.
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
	Recreate         bool          `json:",omitempty"`
	ImmediateAccess  bool          `json:",omitempty"`
	FailFast         bool          `json:",omitempty"`
	NoFallback       bool          `json:",omitempty"`
	FallBackTogether bool          `json:",omitempty"`
	Snapshot         *[]string     `json:",omitempty"`
	RevertData       bool          `json:",omitempty"`
	NewerImages      string        `json:",omitempty"`
	ImageAge         time.Duration `json:",omitempty"`
}

// measuredMigrate is a MigrateStrategy whose zero durations are encoded.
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
	if reason, _ := s.notRunning(a); reason != "" {
		return reason
	}
	offer := s.servicesOf(a)
	if offer.group == nil {
		return ""
	}
	if reason := tasksNotReady(a, offer.group, ""); reason != "" {
		return reason
	}
	for i := range offer.checks {
		if c := &offer.checks[i]; c.gatesGroup() {
			if reason, _ := c.notReady(a); reason != "" {
				return reason
			}
		}
	}
	for i := range offer.services {
		if a.hasFinished(offer.group, &offer.services[i]) {
			continue
		}
		if reason, _ := serviceNotReady(a, offer.group, &offer.services[i], offer.checks); reason != "" {
			return reason
		}
	}
	return ""
}

// ReadyServices returns the names of the services for which an allocation is ready. It may be ready for some although
// it is not Ready, and disrupting it then still takes an endpoint away from them. That includes the services that
// would keep it as one of their last endpoints, see Offers.
func (s *Snapshot) ReadyServices(a *Alloc) (names []string) {
	for o := range s.OffersOf(a) {
		if o.rank != rankUnusable {
			names = append(names, o.Service.Name)
		}
	}
	return names
}

// Healthy reports whether an allocation has been ready without interruption for its group's min_healthy_time. Its node
// measures that time, and leaves out the checks that update.health_check and on_update exclude. Where health is not
// measured, a ready allocation is healthy. An allocation is not healthy while it is being resized.
func (s *Snapshot) Healthy(a *Alloc) bool {
	if !a.Serves() || !s.nodeMayBeUp(a.NodeID) || s.Updating(a) || a.Resizing() {
		return false
	}
	return a.Health == HealthHealthy || s.Ready(a)
}

// notRunning returns the reason why an allocation as a whole cannot take traffic, or "".
func (s *Snapshot) notRunning(a *Alloc) (string, cause.Code) {
	switch n := s.Node(a.NodeID); {
	case n == nil || n.Status == NodeStatusDown:
		return "its node " + a.NodeName + " is down", cause.NodeDown
	case a.TerminalClient():
		return "it has stopped", cause.Other
	case a.TerminalDesired():
		return "it is about to stop", cause.Other
	case a.ClientStatus != ClientRunning && a.TaskStates.Restarts() > 0:
		return cmp.Or(s.awaitedStartup(a), "it is restarting"), cause.Other
	case a.ClientStatus != ClientRunning:
		return cmp.Or(s.awaitedStartup(a), "it has not started yet"), cause.Other
	case !n.Reaches(a):
		return "its network on node " + a.NodeName + " is down", cause.NodeDown
	}
	return "", ""
}

// serviceNotReady returns the reason why a running allocation is not ready for one of its services, or "".
func serviceNotReady(a *Alloc, g *TaskGroup, service *Service, checks []GroupCheck) (string, cause.Code) {
	if reason := tasksNotReady(a, g, g.targetTask(service, nil)); reason != "" {
		return reason, cause.Other
	}
	for i := range checks {
		c := &checks[i]
		if !c.belongsTo(service) {
			continue
		}
		if reason, code := c.notReady(a); reason != "" {
			return reason, code
		}
	}
	return "", ""
}

// notReady returns the reason why the check keeps an allocation from being ready, or "".
func (c *GroupCheck) notReady(a *Alloc) (string, cause.Code) {
	switch status, output := c.statusIn(a); status {
	case CheckPassing, CheckWarning:
		return "", ""
	case CheckPending:
		if output != "" {
			return fmt.Sprintf("its check %q has not passed yet: %s", c.Name, output), cause.CheckPending
		}
		return fmt.Sprintf("its check %q has no result yet", c.Name), cause.CheckPending
	default:
		reason := fmt.Sprintf("its check %q is %s: %s", c.Name, status, output)
		return strings.TrimSuffix(reason, ": "), cause.CheckFailing
	}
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
		switch t := a.TaskStates.withoutTimes(task.Name); {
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
