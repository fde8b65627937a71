package runtime

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// A node shutdown is a voluntary restart of every task whose last step, the start, is left to the next agent. The
// allocations stay assigned to the node, so poststop tasks do not run and nothing counts as a failure.

// shutdownReason is taskRecord.Restart of a task that stops because its node shuts down.
const shutdownReason = "the node is shutting down"

const (
	// maxShutdownDelay limits shutdown_delay during a node shutdown, so that a job cannot block a reboot.
	maxShutdownDelay = 2 * time.Minute
	// maxShutdownGrace is when a shutdown kills the tasks that are still within their kill timeouts. That leaves time
	// to unmount their volumes before systemd gives up, see dist/drover-shutdown.service.
	maxShutdownGrace = 20 * time.Minute
	// shutdownSlack is added to the time that the tasks may take, for a slow machine.
	shutdownSlack = time.Minute
	// shutdownPoll is how often Shutdown checks whether tasks still run.
	shutdownPoll = 50 * time.Millisecond
)

// Shutdown stops all tasks because the machine is about to power off, and keeps the Runner from starting any. Run must
// be running. The tasks start again under the next Runner, with or without a reboot. The error names those that did
// not stop in time.
func (r *Runner) Shutdown(ctx context.Context) error {
	r.shuttingDown.Store(true)
	for _, a := range r.recordedAllocs() {
		a.wake()
	}
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, ShutdownTimeout(r.cfg))
	defer cancel()
	for {
		if time.Since(start) >= maxShutdownGrace {
			r.endGrace()
		}

		var running []string
		for _, a := range r.recordedAllocs() {
			if time.Since(start) >= maxShutdownDelay {
				r.mu.Lock()
				a.skipShutdownDelay()
				r.mu.Unlock()
			}
			for _, name := range a.possiblyRunningTasks() {
				running = append(running, fmt.Sprintf("%s of allocation %.8s", name, a.id))
			}
		}
		if len(running) == 0 {
			return nil
		}
		if pause.For(ctx, shutdownPoll) != nil {
			slices.Sort(running)
			return fmt.Errorf("tasks still running after %s: %s", formatDuration(time.Since(start)),
				strings.Join(running, ", "))
		}
	}
}

// AwaitReported waits until the leader has acknowledged every change of the allocations, or ctx is canceled.
func (r *Runner) AwaitReported(ctx context.Context) {
	for {
		acked := r.acked.wait()
		if !slices.ContainsFunc(r.recordedAllocs(), func(a *alloc) bool { return !r.isAcked(a) }) {
			return
		}
		select {
		case <-acked:
		case <-ctx.Done():
			return
		}
	}
}

// ShutdownTimeout returns how long Shutdown may take for the allocations that are recorded in cfg.Dir.
func ShutdownTimeout(cfg Config) time.Duration {
	dir := filepath.Join(cfg.Dir, "allocs")
	entries, _ := os.ReadDir(dir)    // a node that has never had an allocation has no such directory
	var limit, plugins time.Duration // plugins stop after the other tasks
	for _, e := range entries {
		if rec, err := readRecord(filepath.Join(dir, e.Name())); err == nil {
			limit = max(limit, rec.shutdownTime(cfg.MaxKillTimeout))
			if rec.runsNodePlugin() {
				plugins = max(plugins, shutdownUnmountTimeout+rec.shutdownTime(cfg.MaxKillTimeout))
			}
		}
	}
	return limit + plugins + shutdownSlack
}

// StopTasks is Shutdown for a node whose agent is not running. It needs only the drivers and the directories in cfg,
// and leaves all cleanup to the next Runner. It returns the number of tasks that were recorded as running.
func StopTasks(ctx context.Context, cfg Config) (int, error) {
	records, err := scanAllocs(filepath.Join(cfg.Dir, "allocs"), func(string, error) {})
	if err != nil {
		return 0, err
	}
	var ids []string
	count := 0
	for id, rec := range records {
		if n := rec.startedTasks(cfg.BootID); n > 0 {
			ids, count = append(ids, id), count+n
		}
	}
	if count == 0 {
		return 0, nil // without starting a driver's daemon
	}
	r, err := Open(cfg)
	if err != nil {
		return count, err
	}
	defer r.templates.Close()
	r.shuttingDown.Store(true)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, id := range ids {
		if a, err := r.alloc(id); err == nil && a.record() != nil {
			wg.Go(func() { a.runTasks(ctx) })
		}
	}
	return count, r.Shutdown(ctx)
}

// startedTasks counts the tasks that may be running in the given boot. A nil record has none.
func (r *record) startedTasks(boot string) (n int) {
	if r == nil || r.BootID != boot {
		return 0
	}
	for _, tr := range r.Tasks {
		if tr.Phase == phaseRunning || tr.Phase == phaseStarting {
			n++
		}
	}
	return n
}

// stoppedForShutdown reports whether a task has been stopped by a node shutdown and has not begun to start again.
func (r *record) stoppedForShutdown() bool {
	return slices.ContainsFunc(r.group().Tasks, func(t state.Task) bool {
		return r.Tasks[t.Name].restartCause() == cause.NodeShutdown && r.Tasks[t.Name].Phase == phasePending
	})
}

// recordedAllocs returns the allocations that have a record.
func (r *Runner) recordedAllocs() (all []*alloc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if a.record() != nil {
			all = append(all, a)
		}
	}
	return all
}

// shutdownTime returns the longest time that the allocation's tasks may take to stop one after another.
func (r *record) shutdownTime(maxKillTimeout time.Duration) time.Duration {
	delay, kill := r.group().ShutdownDelay, time.Duration(0)
	for _, t := range r.group().Tasks {
		if phase := r.Tasks[t.Name].Phase; phase == phaseRunning || phase == phaseStarting {
			delay += min(t.ShutdownDelay, maxShutdownDelay)
			kill += min(t.KillTimeout, cmp.Or(maxKillTimeout, maxShutdownGrace)) + killGrace
		}
	}
	return min(delay, maxShutdownDelay) + kill
}

// possiblyRunningTasks returns the names of the allocation's tasks that have a process, or may have one.
func (a *alloc) possiblyRunningTasks() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rec.BootID != a.r.cfg.BootID && a.r.cfg.BootID != "" && a.tasks == nil {
		return nil
	}
	for name, tr := range a.rec.Tasks {
		t := a.tasks[name]
		starting := tr.Phase == phaseStarting && (t == nil || !t.stateKnown.Load() || t.launching.Load())
		if tr.Phase == phaseRunning || starting {
			names = append(names, name)
		}
	}
	return names
}

// awaitShutdownOrder waits until no task that stops before this one may have a process, including one that is still
// starting. It returns false if the task was killed or the agent is stopping.
func (t *task) awaitShutdownOrder() bool {
	rec := t.a.record()
	stopsFirst := func(name string) bool { return rec.stopsBefore(rec.task(name), rec.task(t.name)) }
	for t.a.r.shuttingDown.Load() && slices.ContainsFunc(t.a.possiblyRunningTasks(), stopsFirst) {
		if pause.For(t.killCtx, shutdownPoll) != nil {
			return false
		}
	}
	return true
}

// handleNodeShutdown begins to stop the running tasks once the node is shutting down.
func (a *alloc) handleNodeShutdown() {
	if !a.r.shuttingDown.Load() {
		return
	}
	rec := a.record()
	due := func(t state.Task) bool {
		tr := rec.Tasks[t.Name]
		return tr.Phase == phaseRunning && tr.Restart == ""
	}
	if !slices.ContainsFunc(rec.group().Tasks, due) {
		return
	}
	a.saveBestEffort(func(rec *record) {
		for name, tr := range rec.Tasks {
			if tr.Phase == phaseRunning {
				rec.setTask(name, func(tr *taskRecord) { tr.beginRestart(cause.NodeShutdown, shutdownReason, false) })
			}
		}
	})
}

// mayLaunch reports whether the task may be handed to its driver. If so, Shutdown waits for the outcome until
// launching is cleared.
func (t *task) mayLaunch() bool {
	t.launching.Store(true)
	if t.a.r.shuttingDown.Load() {
		t.launching.Store(false)
		return false
	}
	return true
}
