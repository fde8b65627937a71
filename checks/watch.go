package checks

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/checkstatus"
	"github.com/drover-io/drover/state"
)

// Host is what the checks of an allocation need of their node. Its functions may be called from any goroutine.
type Host struct {
	Dial Dial
	// Exec runs a command in a task, with its output in out, until it or ctx has ended.
	Exec func(ctx context.Context, task string, command []string, out io.Writer) (exitCode int, err error)
	// Runs is how often a task was started, 0 while it does not run. "" means all tasks of the allocation.
	Runs func(task string) int
	// Restart restarts a task because it does not work; "" means all.
	Restart func(task, why string)
	// Tell is told of every changed status, with that of all checks. was is the status before.
	Tell func(now []Status, changed int, was string)
	// Enter waits for its turn to look, so that a node is not busy with nothing but checks, and returns how to end it.
	Enter func(ctx context.Context, c *Check) (leave func(), err error)
}

// Status is how a check stands.
type Status struct {
	Check  *Check
	Status string
	Output string    // of the newest result
	Since  time.Time // of the status
	At     time.Time // of the newest result; zero while there is none
}

// Watch runs a list of checks on its own, for programs that have no runtime.Runner to do so. The agent does not use it.
type Watch struct {
	host    *Host
	changed chan struct{}
	cancel  context.CancelFunc
	done    sync.WaitGroup

	mu    sync.Mutex
	all   []Status
	stand []*checkstatus.Tracker
}

// notRunning is how long a check waits before it looks again whether its task runs.
const notRunning = time.Second

// Start begins to check. Nothing is known before the first results.
func Start(h *Host, list []Check) *Watch {
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watch{host: h, changed: make(chan struct{}, 1), cancel: cancel}
	for i := range list {
		c := &list[i]
		s := checkstatus.New(&c.ServiceCheck)
		if c.Was != "" {
			s.Restore(c.Was, "")
		}
		w.stand = append(w.stand, s)
		w.all = append(w.all, Status{Check: c, Status: s.Status(), Since: time.Now()})
	}
	for i := range list {
		w.done.Go(func() { w.run(ctx, i) })
	}
	return w
}

// Stop ends the checks and waits for them.
func (w *Watch) Stop() {
	w.cancel()
	w.done.Wait()
}

// Changed tells that Passing may answer otherwise. Many changes may come as one.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

// Passing reports whether all checks of a task that count pass now, and otherwise what does not; "" means all tasks.
func (w *Watch) Passing(task string) (ok bool, why string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.stand {
		s, c := w.stand[i], w.all[i].Check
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
	for i := range w.all {
		if w.all[i].Status == state.CheckPending {
			return false
		}
	}
	return true
}

// List is how all checks stand.
func (w *Watch) List() []Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Status(nil), w.all...)
}

// run does one check, over all runs of its task.
func (w *Watch) run(ctx context.Context, i int) {
	c := w.all[i].Check
	run, started := 0, time.Time{}
	for {
		now := w.host.Runs(c.Task)
		if now == 0 {
			if !sleep(ctx, notRunning) {
				return
			}
			continue
		}
		if now != run {
			if run != 0 || c.Was == "" {
				w.note(i, func(s *checkstatus.Tracker) { *s = *checkstatus.New(&c.ServiceCheck) }, false)
			}
			run, started = now, time.Now()
		}
		r, ok := w.host.Probe(ctx, c)
		if !ok {
			return
		}
		if w.host.Runs(c.Task) != run {
			continue // it was another run that was asked
		}
		age := time.Since(started)
		restart := false
		next := time.Duration(0)
		w.note(i, func(s *checkstatus.Tracker) {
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

// note changes how a check stands, and tells it when its status has changed, or is held from now on.
func (w *Watch) note(i int, change func(*checkstatus.Tracker), result bool) {
	w.mu.Lock()
	s, known := w.stand[i], &w.all[i]
	was, held := s.Status(), s.Held()
	change(s)
	known.Output = s.Output()
	if result {
		known.At = time.Now()
	}
	if s.Status() != was {
		known.Status, known.Since = s.Status(), time.Now()
	}
	same := s.Status() == was && (held || !s.Held())
	all := append([]Status(nil), w.all...)
	w.mu.Unlock()
	if same {
		return
	}
	w.host.Tell(all, i, was)
	select {
	case w.changed <- struct{}{}:
	default:
	}
}
