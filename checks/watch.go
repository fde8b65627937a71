package checks

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/health/checkstatus"
	"github.com/drover-io/drover/state"
)

// Host holds the functions that an allocation's checks require of their node. They must be safe for concurrent use.
type Host struct {
	Dial Dial
	// Exec runs a command in a task and writes its output to out, until the command exits or ctx is canceled.
	Exec func(ctx context.Context, task string, command []string, out io.Writer) (exitCode int, err error)
	// Runs returns how many times a task has been started, or 0 while it is not running. "" means all tasks of the
	// allocation.
	Runs func(task string) int
	// Restart restarts an unhealthy task. "" means all tasks.
	Restart func(task, reason string)
	// Tell is called on every status change with the status of all checks, the index of the changed check and its
	// previous status.
	Tell func(now []Status, changed int, was string)
	// Enter waits for a concurrency slot, which keeps checks from overloading the node, and returns a function that
	// releases it.
	Enter func(ctx context.Context, c *Check) (leave func(), err error)
}

// Status is the current state of a check.
type Status struct {
	Check  *Check
	Status string
	Output string    // of the latest probe
	Since  time.Time // when Status last changed
	At     time.Time // time of the latest probe; zero before the first
}

// Watch runs a list of checks periodically, for programs that have no runtime.Runner to do so. The agent does not use
// it.
type Watch struct {
	host    *Host
	changed chan struct{}
	cancel  context.CancelFunc
	done    sync.WaitGroup

	mu       sync.Mutex
	statuses []Status
	trackers []*checkstatus.Tracker
}

// taskPollInterval is how often a check tests whether its task has started.
const taskPollInterval = time.Second

// Start starts running the checks in the background.
func Start(h *Host, list []Check) *Watch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watch{host: h, changed: make(chan struct{}, 1), cancel: cancel}
	for i := range list {
		c := &list[i]
		s := checkstatus.New(&c.ServiceCheck)
		if c.Was != "" {
			s.Restore(c.Was, "")
		}
		w.trackers = append(w.trackers, s)
		w.statuses = append(w.statuses, Status{Check: c, Status: s.Status(), Since: time.Now()})
	}
	for i := range list {
		w.done.Go(func() { w.run(ctx, i) })
	}
	return w
}

// Stop stops the checks and waits for them to return.
func (w *Watch) Stop() {
	w.cancel()
	w.done.Wait()
}

// Changed returns a channel that is signaled when the result of Passing may have changed. Signals are coalesced.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

// Passing reports whether all required checks of a task are passing. If not, it also describes a failing check. ""
// means all tasks.
func (w *Watch) Passing(task string) (ok bool, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.trackers {
		s, c := w.trackers[i], w.statuses[i].Check
		if (task == "" || c.Task == task) && !checkstatus.Acceptable(&c.ServiceCheck, s.Status()) {
			return false, strings.TrimSuffix(fmt.Sprintf("check %q is %s: %s", c.Name, s.Status(),
				firstLine(s.Output())), ": ")
		}
	}
	return true, ""
}

// Known reports whether every check has had a result since its task was started.
func (w *Watch) Known() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.statuses {
		if w.statuses[i].Status == state.CheckPending {
			return false
		}
	}
	return true
}

// List returns the status of all checks.
func (w *Watch) List() []Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Status(nil), w.statuses...)
}

// run runs one check until ctx is canceled, across restarts of its task.
func (w *Watch) run(ctx context.Context, i int) {
	c := w.statuses[i].Check
	run, started := 0, time.Time{}
	for {
		currentRun := w.host.Runs(c.Task)
		if currentRun == 0 {
			if !sleep(ctx, taskPollInterval) {
				return
			}
			continue
		}
		if currentRun != run {
			if run != 0 || c.Was == "" {
				w.update(i, func(s *checkstatus.Tracker) { *s = *checkstatus.New(&c.ServiceCheck) }, false)
			}
			run, started = currentRun, time.Now()
		}
		r, ok := w.host.Probe(ctx, c)
		if !ok {
			return
		}
		if w.host.Runs(c.Task) != run {
			continue // the task restarted during the probe
		}
		age := time.Since(started)
		restart := false
		next := time.Duration(0)
		w.update(i, func(s *checkstatus.Tracker) {
			restart = s.Observe(r.Status, r.Output, age)
			next = s.Next()
		}, true)
		if restart {
			w.host.Restart(c.Task, fmt.Sprintf("check %q failed %d times in a row: %s", c.Name, c.CheckRestart.Limit,
				firstLine(r.Output)))
		}
		if !sleep(ctx, next) {
			return
		}
	}
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// update applies change to a check's tracker. It notifies the host if the status has changed or has just become held.
func (w *Watch) update(i int, change func(*checkstatus.Tracker), probed bool) {
	w.mu.Lock()
	s, status := w.trackers[i], &w.statuses[i]
	prev, held := s.Status(), s.Held()
	change(s)
	status.Output = s.Output()
	if probed {
		status.At = time.Now()
	}
	if s.Status() != prev {
		status.Status, status.Since = s.Status(), time.Now()
	}
	same := s.Status() == prev && (held || !s.Held())
	all := append([]Status(nil), w.statuses...)
	w.mu.Unlock()
	if same {
		return
	}
	w.host.Tell(all, i, prev)
	select {
	case w.changed <- struct{}{}:
	default:
	}
}
