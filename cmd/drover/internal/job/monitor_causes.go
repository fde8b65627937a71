package job

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/failfast"
	"github.com/drover-io/drover/status/verdict"
)

// incidental matches what differs between replicas or attempts that fail for the same cause: IDs, addresses, times,
// dynamic ports and durations.
var incidental = regexp.MustCompile(`[0-9a-f-]{36}|\d+([.:]\d+)+|\d{5,}|\b\d+m?s\b`)

// firstReport reports whether the cause that the parts describe has not been printed yet, and records it.
func (w *jobWatcher) firstReport(parts ...string) bool {
	key := incidental.ReplaceAllString(strings.Join(parts, "\n"), "")
	first := !w.reported[key]
	w.reported[key] = true
	return first
}

// printEvent prints a task event, unless another replica or attempt had the same.
func (w *jobWatcher) printEvent(x api.AllocListItem, task string, e state.TaskEvent) {
	detail := e.Message
	switch {
	case e.Type == state.TaskEventResized, e.Type == state.TaskEventRebooted:
		detail = x.Name + detail // progress of this allocation
	case failfast.RestartsByPolicy(e):
		detail = "" // it counts the attempts
	}
	if !w.firstReport(x.TaskGroup, task, e.Type, detail) {
		return
	}

	switch text := w.deduper.Event(e); {
	case isForcedKill(e) && e.Cause != cause.NodeKillLimit:
		w.printAllocLine(x, fmt.Sprintf("task %q %s; if it needs longer, raise its kill timeout", task, text))
	case e.Type == state.TaskEventDownloading:
		w.printAllocLine(x, fmt.Sprintf("task %q: %s: %s", task, e.Type, w.shortenDigests(text)))
	default:
		w.printAllocLine(x, fmt.Sprintf("task %q: %s: %s", task, e.Type, text))
	}
	if e.Type == state.TaskEventTerminated && w.onCrash != nil {
		w.onCrash(x)
	}
}

var fullDigest = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

func (w *jobWatcher) shortenDigests(text string) string {
	if w.verbose {
		return text
	}
	return fullDigest.ReplaceAllStringFunc(text, state.ShortDigest)
}

// abbreviate returns the reason of a failure without the long error that an event has already shown.
func (w *jobWatcher) abbreviate(reason string) string {
	return w.deduper.Abbreviate(alloc.SimplifyCheckNames(reason))
}

// printCauses prints what keeps the version's allocations from being ready, even if it began before monitoring did.
func (m *versionMonitor) printCauses() {
	for _, x := range m.allocs {
		if !m.runsVersion(x) || !shouldRun(x) {
			continue
		}
		for _, task := range cli.SortedKeys(x.TaskStates) {
			t := x.TaskStates[task]
			if e, ok := startObstacle(t); ok {
				m.printEvent(x, task, e)
			}
			for _, c := range t.Checks {
				if failfast.IsFailing(c) {
					m.printCheck(x, c)
				}
			}
		}
	}
}

// usualStartTime is how long a new allocation may take to pass its checks before the monitor calls that a failure.
const usualStartTime = time.Minute

// printCheck prints why a check does not pass.
func (m *versionMonitor) printCheck(x api.AllocListItem, c state.CheckState) {
	since, seen := m.runningSince[runKey(x)]
	isNew := m.changeIndex > 0 && x.CreateIndex >= m.changeIndex && !x.Healthy
	isLate := seen && time.Since(since) >= usualStartTime
	isMistake := c.Cause == cause.ListensElsewhere || c.Cause == cause.CheckClientError

	switch starting := isNew && !isLate && !isMistake; {
	case starting && c.Cause == cause.NotListening:
		if m.firstReport(x.TaskGroup, "not listening") {
			m.printAllocLine(x, "starting: its port is not open yet")
		}
	case starting:
		if text := failfast.CheckOutput(c); m.firstReport(x.TaskGroup, "starting", text) {
			m.printAllocLine(x, "starting: its check has not passed yet: "+text)
		}
	case m.firstReport(x.TaskGroup, describeFailingCheck(c)):
		m.printAllocLine(x, describeFailingCheck(c))
		m.printCheckWait(x)
	}
}

// startObstacle returns the event that says why a task is pending, if there is one.
func startObstacle(t state.TaskState) (e state.TaskEvent, ok bool) {
	n := len(t.Events)
	if n == 0 || t.State != state.TaskPending {
		return e, false
	}
	if n > 1 && failfast.RestartsByPolicy(t.Events[n-1]) {
		n--
	}
	return t.Events[n-1], isNotable(t.Events[n-1])
}

// runsVersion reports whether an allocation belongs to the monitored version, or is retained by it.
func (m *versionMonitor) runsVersion(x api.AllocListItem) bool {
	older := m.versions[x.JobVersion]
	return x.JobVersion == m.version || older != nil && verdict.UpToDate(older, m.job, x.TaskGroup)
}

func shouldRun(x api.AllocListItem) bool { return isActive(x) && x.DesiredStatus == state.DesiredRun }

func describeFailingCheck(c state.CheckState) string {
	return alloc.SimplifyCheckNames(failfast.DescribeCheck(c))
}

// printCrash prints the last output of an allocation's crashed tasks, which needs no permission to read logs.
func (m *versionMonitor) printCrash(ctx context.Context, x api.AllocListItem) {
	row, _, err := m.client.Allocation(ctx, x.ID, api.QueryOptions{Namespace: m.namespace})
	if err != nil {
		return // the failure is reported without the output
	}

	last := &alloc.Crash{Name: x.Name, Tasks: map[string]*state.CrashTail{}}
	for name, ts := range row.TaskStates {
		if ts.Crash != nil {
			last.Tasks[name] = ts.Crash
		}
	}
	m.clearProgress()
	m.unreported(last).Print(m.app.Out)
}

// unreported removes the output that has already been printed from a crash, which may be nil.
func (m *versionMonitor) unreported(c *alloc.Crash) *alloc.Crash {
	if c != nil {
		maps.DeleteFunc(c.Tasks, func(task string, t *state.CrashTail) bool {
			return !m.firstReport(slices.Concat([]string{task}, t.Stdout, t.Stderr)...)
		})
	}
	return c
}
