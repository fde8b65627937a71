package compose

import (
	"cmp"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

const (
	// Docker's defaults.
	defaultCheckTime = 30 * time.Second // interval and timeout
	defaultRetries   = 3

	// imageStartPeriod stands in for the start period of an image's HEALTHCHECK, which a conversion cannot read.
	imageStartPeriod = 2 * time.Minute

	// The limits of a probe.
	maxCheckTime = 30 * 24 * time.Hour
	maxRetries   = 1_000_000
)

// healthCheck is the health check of a service, with its defaults filled in.
type healthCheck struct {
	command                    []string // nil for that of the image
	interval, timeout          time.Duration
	startPeriod, startInterval time.Duration
	retries                    int

	inherited []string // the values that the image overrides
	optional  bool     // the image need not have a HEALTHCHECK
}

// healthCheck returns the health check of a service, or nil if it has none.
func (c *converter) healthCheck(s *service) *healthCheck {
	at, awaited := s.Name+".healthcheck", c.isAwaited(s.Name, types.ServiceConditionHealthy)
	h := cmp.Or(s.HealthCheck, &types.HealthCheckConfig{})
	disabled := h.Disable || len(h.Test) > 0 && h.Test[0] == "NONE"
	runsOnce := s.hook == prestart || c.isAwaited(s.Name, types.ServiceConditionCompletedSuccessfully)
	switch {
	case disabled && awaited:
		c.refuseToApply(at, "is disabled, but another service waits for service_healthy", "it waits for no check",
			"define a test, or change that condition to service_started")
		return nil
	case disabled, s.HealthCheck == nil && !awaited && runsOnce:
		return nil
	case len(h.Test) == 1:
		c.refuseToApply(at+".test", "has no command", "the check is omitted", "add one after "+h.Test[0])
		return nil
	case s.hook == prestart:
		c.note(at, "omitted: the other tasks of its group wait for the service's exit instead")
		return nil
	}

	check := &healthCheck{
		interval: checkTime(h.Interval, defaultCheckTime), timeout: checkTime(h.Timeout, defaultCheckTime),
		startPeriod: checkTime(h.StartPeriod, 0), startInterval: checkTime(h.StartInterval, 0), retries: defaultRetries,
	}
	if h.Retries != nil && *h.Retries > 0 {
		check.retries = int(min(*h.Retries, maxRetries))
	}

	switch {
	case len(h.Test) == 0:
		check.inherited, check.optional = unsetTiming(h), !awaited
	case h.Test[0] == "CMD-SHELL":
		check.command = append([]string{"/bin/sh", "-c"}, h.Test[1:]...)
	default:
		check.command = h.Test[1:]
	}
	return check
}

// unsetTiming returns the value of healthcheck_inherit.
func unsetTiming(h *types.HealthCheckConfig) (keys []string) {
	if checkTime(h.Interval, 0) == 0 {
		keys = append(keys, "interval")
	}
	if checkTime(h.Timeout, 0) == 0 {
		keys = append(keys, "timeout")
	}
	if h.Retries == nil || *h.Retries == 0 {
		keys = append(keys, "retries")
	}
	return keys
}

// writeOptions writes the container options of a health check, which may be nil.
func (h *healthCheck) writeOptions(b *body) {
	if h == nil {
		return
	}

	b.SetNonEmpty("healthcheck_inherit", literals(h.inherited))
	if h.optional {
		b.Set("healthcheck_optional", true)
	}
}

// noteSharedHealth reports that the services of a group are ready only together.
func (c *converter) noteSharedHealth(g *group) {
	for _, s := range g.services {
		if s.check != nil && !s.check.optional && len(g.services) > 1 {
			c.note(s.Name+".healthcheck", "while it fails, the proxy sends no requests to any service of its group")
		}
	}
}

// checkTime returns a duration of a health check within the limits of a probe.
func checkTime(d *types.Duration, unset time.Duration) time.Duration {
	if d == nil || *d == 0 {
		return unset
	}
	return min(max(time.Duration(*d), time.Second), maxCheckTime)
}

// patience returns how long a container may take to pass the check before Docker calls it unhealthy. h may be nil.
func (h *healthCheck) patience() time.Duration {
	if h == nil || h.optional {
		return 0
	}

	start := h.startPeriod
	if h.command == nil { // a startup probe does not suspend the deadline
		start = cmp.Or(start, imageStartPeriod)
	}
	attempt := h.interval + h.timeout
	return start + attempt*min(time.Duration(h.retries), maxCheckTime/attempt)
}

// probes writes a service's health check as a readiness probe, which takes away its traffic and never restarts it.
func (g *group) probes(s *service, b *body) {
	if s.check == nil {
		return
	}

	if g.awaits(s.Name, types.ServiceConditionHealthy) { // the tasks of a group wait only for startup probes
		s.check.write(b.Block("probe", state.ProbeStartup), maxRetries)
	}
	s.check.write(b.Block("probe", state.ProbeReadiness), s.check.retries)
}

func (h *healthCheck) write(b *body, retries int) {
	b.Set("type", state.CheckScript)
	if h.command == nil {
		b.Set("from_image", true)
	} else {
		b.Set("command", literal(h.command[0]))
		b.SetNonEmpty("args", literals(h.command[1:]))
	}

	b.Set("interval", h.interval)
	b.Set("timeout", h.timeout)
	b.Set("failure_threshold", retries)
	b.SetNonEmpty("start_period", h.startPeriod)
	b.SetNonEmpty("start_interval", h.startInterval)
}
