package runtime

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// A task's probes are checks. The result of a startup probe, and the failure of a liveness probe, are final for their
// run. They are recorded, so a restarted agent neither repeats a startup probe nor forgets a restart.

// shouldProbe reports whether a probe of a running task is in effect.
func (m *checkMonitor) shouldProbe(rec *record, c *state.GroupCheck) bool {
	status := func(c *state.GroupCheck) string {
		result, _ := rec.resultOf(m.a.r.cfg.BootID, c)
		return result.Status
	}
	starting := slices.ContainsFunc(m.checks, func(o state.GroupCheck) bool {
		return o.Task == c.Task && o.IsProbe(state.ProbeStartup) && status(&o) != state.CheckPassing
	})

	switch {
	case c.IsProbe(state.ProbeReadiness):
		return !starting
	case rec.stopReason() != nil: // a failure must not stop a task out of order
		return false
	case c.IsProbe(state.ProbeStartup):
		return status(c) == state.CheckPending
	}
	return !starting && status(c) != state.CheckCritical
}

// remainingInitialDelay returns the time until a probe may first run.
func (r *record) remainingInitialDelay(c *state.GroupCheck) time.Duration {
	elapsed := max(0, time.Since(time.Unix(0, r.Tasks[c.Task].State.StartedAt))) // the clock may have been set back
	return max(0, c.Probe.InitialDelay-elapsed)
}

// failedProbe describes the liveness or startup probe that has failed in the task's current run, or returns "".
func (t *task) failedProbe() string {
	rec := t.a.record()
	if spec := rec.task(t.name); spec == nil || len(spec.Probes) == 0 {
		return ""
	}

	for _, c := range rec.group().Checks() {
		restarts := c.IsProbe(state.ProbeLiveness) || c.IsProbe(state.ProbeStartup)
		result, _ := rec.resultOf(t.a.r.cfg.BootID, &c)
		if restarts && c.Task == t.name && result.Status == state.CheckCritical {
			return fmt.Sprintf("%s probe failed: %s", c.Probe.Kind, truncateMessage(result.Output, shortMessage))
		}
	}
	return ""
}

// expandWithSecrets is like StepInput.Expand, but also interpolates the items of the task's secrets.
func (a *alloc) expandWithSecrets(task string, value any) (any, error) {
	in, err := a.envInput(a.record(), task)
	if err == nil {
		err = in.readTemplates(a.dir)
	}
	if err != nil {
		return nil, err
	}

	env, err := in.environment()
	if err != nil {
		return nil, err
	}
	return newScope(in.node, env).forTask(in.task).expandAll(value, "value")
}
