package runtime

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/runtime/checks"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// runID identifies one run of the task, or the tasks, that a check probes.
type runID struct {
	Boot   string
	Starts int
}

// checkResult is the recorded status of a check. It is valid only during the run that it was measured in.
type checkResult struct {
	Run    runID
	Status string
	Output string `json:",omitempty"` // output of the probe that caused the status; empty if passing
	Since  int64  // Unix nanoseconds by the node's clock

	Restarts   int  `json:",omitempty"` // voluntary restarts of the checked tasks before that run
	Restarting bool `json:",omitempty"` // see state.CheckState

	Cause cause.Code `json:",omitempty"` // see checks.Tracker.Cause
}

// voluntaryRestarts returns the number of voluntary restarts of a task, or of all tasks if name is empty.
func (r *record) voluntaryRestarts(name string) (n int) {
	for task, tr := range r.Tasks {
		if name == "" || task == name {
			n += tr.VoluntaryRestarts
		}
	}
	return n
}

// restarting reports whether a check passed before a voluntary restart and has not passed since.
func (r *record) restarting(boot string, c *state.GroupCheck) bool {
	if result, ok := r.resultOf(boot, c); ok {
		return result.Restarting
	}
	last, ok := r.Checks[c.ID]
	passed := last.Status != state.CheckCritical || last.Restarting
	return ok && passed && last.Run.Boot == boot && last.Restarts < r.voluntaryRestarts(c.Task)
}

// firstRun reports whether a task has never been restarted. An empty name means all long-running tasks.
func (r *record) firstRun(name string) bool {
	return !slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool {
		return (t.Name == name || name == "" && !t.OneShot()) && r.Tasks[t.Name].Runs > 1
	})
}

// currentRun returns the current run of a task and reports whether it can be probed. An empty name means the group's
// main tasks. Their run also ends when a sidecar is restarted voluntarily, because it may be a proxy for them.
func (r *record) currentRun(boot, name string) (id runID, running bool) {
	id.Boot = boot
	tasks := r.group().Tasks
	for i := range tasks {
		t := &tasks[i]
		if name != "" && t.Name != name || name == "" && t.OneShot() {
			continue
		}
		tr := r.Tasks[t.Name]
		switch {
		case tr.Restart != "":
			return id, false
		case name == "" && t.Sidecar():
			id.Starts += tr.VoluntaryRestarts
		case tr.Phase == phaseRunning:
			id.Starts += tr.Runs
			running = true
		case name == "" && r.succeeded(t):
			id.Starts += tr.Runs
		default:
			return id, false
		}
	}
	return id, running
}

// resultOf returns the result of a check in the current run. Without one, ok is false and the status is pending, or in
// the first run the check's initial_status.
func (r *record) resultOf(boot string, c *state.GroupCheck) (result checkResult, ok bool) {
	run, running := r.currentRun(boot, c.Task)
	if !running && len(r.group().Tasks) > 1 && r.isOptional(c) { // it must not take traffic from the other tasks
		return checkResult{Status: state.CheckPassing}, true
	}
	if !running {
		return checkResult{Status: state.CheckPending}, false
	}
	if result, ok = r.Checks[c.ID]; ok && result.Run == run {
		return result, true
	}
	if c.InitialStatus != "" && r.firstRun(c.Task) {
		return checkResult{Status: c.InitialStatus}, false
	}
	return checkResult{Status: state.CheckPending}, false
}

// setResult records the result of a check in a cloned record, and drops those of checks that no longer exist.
func (r *record) setResult(id string, result checkResult) {
	results := map[string]checkResult{id: result}
	for _, c := range r.group().Checks() {
		if old, ok := r.Checks[c.ID]; ok && c.ID != id {
			results[c.ID] = old
		}
	}
	r.Checks = results
}

// checkStates returns the status of every check as it is reported, by the task that carries it.
func (r *record) checkStates(boot string) map[string][]state.CheckState {
	out := map[string][]state.CheckState{}
	for _, c := range r.group().Checks() {
		result, _ := r.resultOf(boot, &c)
		out[c.Home] = append(out[c.Home], state.CheckState{
			ID: c.ID, Name: c.Name, Status: result.Status, Output: result.Output, Since: result.Since,
			Restarting: r.restarting(boot, &c), Cause: result.Cause,
		})
	}
	return out
}

// failingCheck describes a check that keeps a task from being healthy, or returns "". An empty name means all checks.
// An initial_status is not enough: a probe must have confirmed it. The tasks that wait for a named task do not wait for
// its readiness probe, which may depend on them.
func (r *record) failingCheck(boot, task string) string {
	for _, c := range r.group().Checks() {
		result, ok := r.resultOf(boot, &c)
		if !ok {
			result.Status = state.CheckPending
		}
		counts := task == "" || c.Task == task && !c.IsProbe(state.ProbeReadiness)
		if counts && !checks.Acceptable(c.ServiceCheck, result.Status) {
			return describeCheck(c.Name, result.Status, firstLine(result.Output))
		}
	}
	return ""
}

func describeCheck(name, status, output string) string {
	return strings.TrimSuffix(fmt.Sprintf("check %q is %s: %s", name, status, output), ": ")
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// withAdoptedChecks converts a record of an agent that kept results in task states, by position. Tasks that are still
// running keep their results, so that an upgrade takes no allocation out of service.
func (r *record) withAdoptedChecks() *record {
	out := r.clone()
	for _, c := range r.group().Checks() {
		run, running := r.currentRun(r.BootID, c.Task)
		if old := c.StateIn(r.Tasks[c.Home].State.Checks); running && old != nil && old.Status != state.CheckPending {
			out.setResult(c.ID, checkResult{Run: run, Status: old.Status, Output: old.Output, Since: old.Since})
		}
	}
	for name, t := range out.Tasks {
		t.State.Checks = nil
		out.Tasks[name] = t
	}
	return out
}
