package kubernetes

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

func (c *converter) writeUpdate(w *workload, b *hclgen.Body) {
	if w.strategy.Type == "OnDelete" {
		c.note(w.strategy.field("type"), "a change is rolled out when it is applied, as with RollingUpdate")
	}

	parallel, surge := c.pace(w)
	setUnless(b, "max_parallel", parallel, 1)
	if surge != nil {
		b.Set("max_surge", *surge)
	}
	b.SetNonEmpty("recreate", w.strategy.Type == "Recreate")
	b.Set("min_healthy_time", seconds(w.minReady))
	b.Set("immediate_access", true) // routes and policies are separate objects, and do not wait for a rollout
	c.writeUpdateDeadlines(w, b)
}

// writeUpdateDeadlines writes when a slow rollout is reported.
func (c *converter) writeUpdateDeadlines(w *workload, b *hclgen.Body) {
	const defaultHealthy, defaultProgress = 5 * time.Minute, 10 * time.Minute
	progress := cmp.Or(seconds(w.progressDeadline), defaultProgress)
	healthy := progress - time.Second
	if progress == defaultProgress {
		healthy = max(defaultHealthy, w.startupTime()+seconds(w.minReady)+time.Minute)
	}

	if w.kind != "Deployment" {
		progress = 0
	} else {
		progress = max(progress, seconds(w.minReady+2))
		healthy = min(max(healthy, seconds(w.minReady+1)), progress-time.Second)
	}
	setUnless(b, "healthy_deadline", healthy, defaultHealthy)
	setUnless(b, "progress_deadline", progress, defaultProgress)
}

// noteStuckRollouts says, once for all workloads, what differs while a rollout cannot finish.
func (c *converter) noteStuckRollouts() {
	if slices.ContainsFunc(c.workloads, (*workload).rollsOut) {
		c.notes.Add("rollouts", "while one is stuck, a drain waits until its deadline, and a lost pod keeps its old "+
			"template unless the new one may have changed its data")
	}
}

// pace returns max_parallel, and max_surge or nil.
func (c *converter) pace(w *workload) (parallel int, surge *int) {
	rolling := w.strategy.RollingUpdate
	switch {
	case w.isOrdered():
		if rolling.MaxUnavailable.of(w.count, math.Ceil) > 1 {
			c.note(rolling.field("maxUnavailable"), "omitted: an ordered group is updated one allocation at a time")
		}
		return 1, nil
	case w.jobType == state.JobTypeSystem:
		isPercent := rolling.MaxUnavailable.of(0, math.Ceil) != rolling.MaxUnavailable.of(1, math.Ceil)
		if isPercent || rolling.MaxSurge.of(1, math.Ceil) > 0 {
			c.note(rolling.position, "a system job is updated on a fixed number of nodes at a time, without a surge")
		}
		return max(1, rolling.MaxUnavailable.of(1, math.Ceil)), nil
	case w.strategy.Type == "Recreate":
		return 1, nil
	case w.stateful != nil || w.kind == "Pod":
		return max(1, rolling.MaxUnavailable.of(w.count, math.Ceil)), new(0)
	}

	extra := cmp.Or(rolling.MaxSurge, "25%").of(max(1, w.count), math.Ceil)
	unavailable := cmp.Or(rolling.MaxUnavailable, "25%").of(w.count, math.Floor)
	switch {
	case extra == 0:
		return max(1, unavailable), new(0)
	case rolling.MaxUnavailable == "0" || rolling.MaxUnavailable == "0%":
		return extra, &extra
	}

	// Without max_surge, an update surges if there is capacity and stops first otherwise, so both limits apply.
	return max(1, min(extra, unavailable)), nil
}

// startupTime returns how long the probes allow a pod to take until it is ready.
func (w *workload) startupTime() time.Duration {
	const limit = 24 * 60 * 60

	longest := 0
	for _, ct := range w.containers() {
		if p := ct.ReadinessProbe; p != nil {
			longest = max(longest, p.InitialDelaySeconds+p.period())
		}
		if p := ct.StartupProbe; p != nil {
			longest = max(longest, p.InitialDelaySeconds+p.period()*p.failures())
		}
	}
	return seconds(min(longest, limit))
}

func (c *converter) attachBudgets() {
	for o, budget := range each[podDisruptionBudgetSpec](c, "PodDisruptionBudget") {
		workloads := c.selected(o.namespace, budget.Selector)
		if len(workloads) == 0 {
			c.note(o.root, "omitted, because it selects no workload in the input")
		} else if len(workloads) > 1 {
			c.note(o.root, "applies to each of the selected workloads separately")
		}

		for _, w := range workloads {
			if w.jobType != state.JobTypeService {
				c.note(o.root, "does not apply to batch and system jobs")
				continue
			}

			if c.podsOf(w, budget.Selector).isPartial() {
				c.note(o.root, "selects only some pods, so a drain moves one allocation of "+w.String()+" at a time")
				w.disruptions = 1
				continue
			}

			allowed := w.count - budget.MinAvailable.of(w.count, math.Ceil)
			if budget.MaxUnavailable != "" {
				allowed = min(w.count, budget.MaxUnavailable.of(w.count, math.Ceil))
			}
			if allowed < 1 {
				c.note(o.root, "allows no disruption, but a drain still moves one allocation at a time")
			}
			w.disruptions = max(1, min(allowed, cmp.Or(w.disruptions, allowed)))
		}
	}
}
