package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/verdict"
)

// errTimeout is returned when the monitoring deadline has passed.
var errTimeout = errors.New("timeout")

// maxReadAge is how long polls may expire before one reads without blocking and runs to completion. Over a slow
// connection, a short wait would otherwise cancel every read.
const maxReadAge = 2 * time.Second

// jobWatcher watches the allocations of a job and prints their changes.
type jobWatcher struct {
	app         *cli.App
	client      *api.Client
	namespace   string
	id          string
	changeIndex uint64 // Raft index of the monitored change; allocations created earlier predate it
	started     time.Time
	deadline    time.Time // zero means no deadline
	verbose     bool      // show full IDs

	goal     verdict.Goal // if set, each poll reads a verdict
	failFast bool

	job             *state.Job // result of the last poll, together with allocs, as of lastIndex
	preparation     *state.Preparation
	allocs          []api.AllocListItem
	verdict         *state.Verdict // on the version of job
	lastIndex       uint64
	readAt          time.Time
	summaryOnly     bool
	statuses        map[string]string          // last status by allocation ID
	lastEvents      map[string]state.TaskEvent // last event seen, by allocation ID and task
	deduper         alloc.MessageDeduper       // long messages already printed
	reported        map[string]bool            // causes already printed; see firstReport
	onCrash         func(api.AllocListItem)    // called after an exit is printed; may be nil
	runningSince    map[string]time.Time       // time first seen running, by runKey
	failingSince    time.Time                  // when the cluster became unreachable; zero while it is reachable
	progressText    string                     // most recent progress text
	progressShownAt time.Time
	timedOut        bool // the deadline has ended the monitoring
}

func newJobWatcher(a *cli.App, c *api.Client, namespace, id string) *jobWatcher {
	return &jobWatcher{app: a, client: c, namespace: namespace, id: id, started: time.Now(),
		statuses: map[string]string{}, lastEvents: map[string]state.TaskEvent{}, deduper: alloc.MessageDeduper{},
		reported: map[string]bool{}, runningSince: map[string]time.Time{}}
}

// manyAllocs is the number of allocations above which only failures are reported individually.
const manyAllocs = 20

func (w *jobWatcher) hasManyAllocs() bool {
	return totalCount(w.job) > manyAllocs || (verdict.NeedsTargets(w.job) && len(w.allocs) > manyAllocs)
}

func (w *jobWatcher) elapsed() float64 { return time.Since(w.started).Seconds() }

// poll blocks until the job changes or wait elapses, and returns the job's allocations. A wait of 0 means no limit. It
// retries while the cluster is unreachable.
func (w *jobWatcher) poll(ctx context.Context, wait time.Duration) ([]api.AllocListItem, error) {
	for {
		if wait > 0 && time.Since(w.readAt) > maxReadAge {
			w.lastIndex = 0
		}

		limit := time.Hour
		if wait > 0 && w.lastIndex != 0 {
			limit = wait
		}
		if !w.deadline.IsZero() {
			if limit = min(limit, time.Until(w.deadline)); limit <= 0 {
				return nil, errTimeout
			}
		}
		readCtx, cancel := context.WithTimeout(ctx, limit)
		err := w.read(readCtx)
		expired := readCtx.Err() != nil
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil:
			w.markReconnected()
			return w.allocs, nil
		case expired && w.job == nil:
			continue // the first read has not completed yet
		case expired && wait > 0 && awaits(w.verdict, verdict.AwaitsUptime):
			w.lastIndex = 0 // only time ends that wait, and time wakes no blocking query
			continue
		case expired:
			return w.allocs, nil // the wait elapsed without a change
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid):
			return nil, err
		}
		if err := w.retry(ctx, err); err != nil {
			return nil, err
		}
	}
}

// read fetches the verdict, the allocations and the job, in that order, so that a command has printed all that led to a
// verdict before it acts on it. The first request blocks.
func (w *jobWatcher) read(ctx context.Context) error {
	q := api.QueryOptions{Namespace: w.namespace, Index: w.lastIndex, Wait: api.MinWait}
	v, verdictIndex, err := w.readVerdict(ctx, q)
	if err != nil {
		return err
	}
	if v != nil {
		q.Index = 0
	}

	allocs, allocsIndex, err := w.readAllocs(ctx, q)
	if err != nil {
		return err
	}
	job, _, err := w.client.Job(ctx, w.id, api.QueryOptions{Namespace: w.namespace})
	if err != nil {
		return err
	}

	if v != nil && outdates(job.Job, v, verdictIndex) {
		w.lastIndex = 0
		return w.read(ctx)
	}

	w.job, w.preparation = job.Job, job.JobSummary.Condition.Preparation
	w.allocs, w.verdict = allocs, v
	w.lastIndex, w.readAt = cmp.Or(verdictIndex, allocsIndex), time.Now()
	return nil
}

// readVerdict returns nil if the watcher needs no verdict.
func (w *jobWatcher) readVerdict(ctx context.Context, q api.QueryOptions) (v *state.Verdict, index uint64, err error) {
	if w.goal == "" {
		return nil, 0, nil
	}

	v, meta, err := w.client.JobVerdict(ctx, w.id, string(w.goal), w.failFast, q)
	return v, meta.Index, err
}

// outdates reports whether a job got another version, or its deployment ended, after a verdict was read at an index.
func outdates(job *state.Job, v *state.Verdict, index uint64) bool {
	r := job.Rollout
	endedSince := r != nil && r.Ended() && index > 0 && r.ModifyIndex > index
	return job.Version != v.Version || endedSince
}

// readAllocs also returns the index of the first page, so that a change between pages wakes the next poll.
func (w *jobWatcher) readAllocs(
	ctx context.Context, q api.QueryOptions,
) (allocs []api.AllocListItem, index uint64, err error) {
	for {
		page, meta, err := w.client.JobAllocations(ctx, w.id, q)
		if err != nil {
			return nil, 0, err
		}

		allocs, index = append(allocs, page...), cmp.Or(index, meta.Index)
		if meta.NextToken == "" {
			return allocs, index, nil
		}
		q.NextToken, q.Index = meta.NextToken, 0
	}
}

// retry pauses after an error, or returns the error once failures have lasted for cli.RetryTimeout. It resets the query
// index because the next server to respond may be behind.
func (w *jobWatcher) retry(ctx context.Context, err error) error {
	w.lastIndex = 0
	if w.failingSince.IsZero() {
		w.failingSince = time.Now()
		_ = w.printf("  %5.1fs  %s; retrying\n", w.elapsed(), cli.BriefError(err))
	}
	if time.Since(w.failingSince) > cli.RetryTimeout {
		return err
	}
	_ = pause.For(ctx, cli.RetryInterval)
	return ctx.Err()
}

func (w *jobWatcher) markReconnected() {
	if !w.failingSince.IsZero() {
		w.failingSince = time.Time{}
		_ = w.printf("  %5.1fs  reconnected\n", w.elapsed())
	}
}

// abort stops monitoring early because of an interrupt, a timeout or an unreachable cluster. jobState is a sentence
// that describes what the job continues to do.
func (w *jobWatcher) abort(ctx context.Context, err error, jobState string) error {
	hint := fmt.Sprintf("%s See: %s", jobState, w.command("status"))
	switch {
	case ctx.Err() != nil:
		return w.printf("Detached. %s\n", hint)
	case errors.Is(err, errTimeout):
		w.timedOut = true
		err := w.printf("Timed out after %.1f s%s. %s\n", w.elapsed(), w.progressSuffix(), hint)
		w.writeNotReady()
		return errors.Join(err, cli.ExitCode(cli.ExitFailure))
	}
	w.clearProgress()
	return err
}

// writeNotReady prints why running allocations are not ready.
func (w *jobWatcher) writeNotReady() {
	pending := func(x api.AllocListItem) bool { return x.ClientStatus == state.ClientPending }
	alloc.WriteNotReady(w.app.Out, slices.DeleteFunc(slices.Clone(w.allocs), pending))
}

// command returns the `drover job` command line that applies verb to the watched job.
func (w *jobWatcher) command(verb string) string { return CommandLine(w.app, verb, w.namespace, w.id) }

// progressSuffix returns the most recent progress text in parentheses, or "" if there is none.
func (w *jobWatcher) progressSuffix() string {
	if w.progressText == "" {
		return ""
	}
	return " (" + w.progressText + ")"
}

// printAllocs prints the changes to allocs since the previous call. Allocations that predate the monitored change are
// recorded without output when they are first seen.
func (w *jobWatcher) printAllocs(allocs []api.AllocListItem) {
	allocs = slices.Clone(allocs)
	slices.SortStableFunc(allocs, func(a, b api.AllocListItem) int {
		if a.CreateIndex != b.CreateIndex {
			return int(a.CreateIndex) - int(b.CreateIndex)
		}
		return a.Index - b.Index
	})
	for _, x := range allocs {
		status := x.DesiredStatus + " " + x.ClientStatus
		stopping := x.DesiredStatus != state.DesiredRun && isActive(x)
		if stopping { // a task that crashes meanwhile alternates between pending and running
			status = describeAlloc(x)
		}
		old, known := w.statuses[x.ID]
		w.statuses[x.ID] = status
		quiet := !known && x.CreateIndex < w.changeIndex && !stopping
		w.printEvents(x, quiet)
		abnormal := x.ClientStatus == state.ClientFailed || x.ClientStatus == state.ClientLost ||
			x.ClientStatus == state.ClientUnknown
		// A restart has already been reported by its task event.
		restarting := known && x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientPending
		if old == status || quiet || restarting || w.summaryOnly && !abnormal {
			continue
		}
		w.printAllocLine(x, describeAlloc(x))
	}
}

func (w *jobWatcher) printAllocLine(x api.AllocListItem, text string) {
	_ = w.printf("  %5.1fs  %s  %s  %s\n", w.elapsed(), cli.ShortID(x.ID, w.verbose), w.shortName(x.Name), text)
}

// shortName omits the group from an allocation's name if the job, or its parent, has the same name: "shop[0]".
func (w *jobWatcher) shortName(name string) string {
	group, _, _ := strings.Cut(w.id, "/")
	if index, found := strings.CutPrefix(name, w.id+"."+group+"["); found {
		return w.id + "[" + index
	}
	return name
}

// describeAlloc returns a short description of an allocation's status.
func describeAlloc(x api.AllocListItem) string {
	if x.DesiredStatus != state.DesiredRun {
		switch {
		case IsUnconfirmed(x.ClientStatus):
			return "may still be running: " + x.NodeName + " is unreachable"
		case alloc.IsTerminal(x):
			return "stopped on " + x.NodeName
		case x.DesiredDescription != "":
			return "stopping on " + x.NodeName + ": " + alloc.SimplifyCheckNames(x.DesiredDescription)
		}
		return "stopping on " + x.NodeName
	}
	switch x.ClientStatus {
	case state.ClientPending:
		if n := len(x.PreemptedAllocations); n > 0 {
			return fmt.Sprintf("placed on %s, preempting %s of lower priority: %s", x.NodeName,
				cli.Plural(n, "allocation"), alloc.FormatIDs(x.PreemptedAllocations, false))
		}
		return "placed on " + x.NodeName
	case state.ClientLost:
		return "lost on " + x.NodeName
	case state.ClientUnknown:
		return "unknown: " + x.NodeName + " is unreachable"
	}
	return x.ClientStatus + " on " + x.NodeName
}

// printEvents prints an allocation's new notable task events, or only records them if quiet is set. The events of a
// failed allocation are printed even if it has since been replaced.
func (w *jobWatcher) printEvents(x api.AllocListItem, quiet bool) {
	relevant := x.DesiredStatus == state.DesiredRun || x.ClientStatus == state.ClientFailed
	for _, task := range cli.SortedKeys(x.TaskStates) {
		key, events := x.ID+" "+task, x.TaskStates[task].Events
		for _, e := range eventsAfter(events, w.lastEvents[key]) {
			if !quiet && isForcedKill(e) {
				w.printEvent(x, task, e)
			}
			if quiet || !relevant {
				continue
			}
			if isNotable(e) || e.Type == state.TaskEventWarning {
				w.printEvent(x, task, e)
			}
		}
		if len(events) > 0 {
			w.lastEvents[key] = events[len(events)-1]
		}
	}
}

// eventsAfter returns the events that follow seen, or all events if seen is no longer in the list. It uses list order
// rather than timestamps because a node's clock can move backward.
func eventsAfter(events []state.TaskEvent, seen state.TaskEvent) []state.TaskEvent {
	for i := len(events) - 1; i >= 0; i-- {
		if events[i] == seen {
			return events[i+1:]
		}
	}
	return events
}

// isForcedKill reports whether an event says that a task has outlasted its kill timeout.
func isForcedKill(e state.TaskEvent) bool { return e.Type == state.TaskEventSignaling && e.Signal != 0 }

// isNotable reports whether an event is relevant to a user who is waiting for a task to start.
func isNotable(e state.TaskEvent) bool {
	switch e.Type {
	case state.TaskEventTerminated:
		return e.ExitCode != 0 || e.Signal != 0 || e.OOM || e.Unknown
	case state.TaskEventDownloading, state.TaskEventSetupFailure, state.TaskEventDriverFailure,
		state.TaskEventRestarting, state.TaskEventRebooted, state.TaskEventMissing, state.TaskEventWaitingForVolume,
		state.TaskEventWaitingForIdentity, state.TaskEventResized, state.TaskEventResizeFailure,
		state.TaskEventArtifactFailure:
		return true
	}
	return e.Cause == cause.StartFailed
}

// plainProgressInterval is the minimum time between progress lines when the output is not a terminal.
const plainProgressInterval = time.Second

// progress displays the progress text. On a terminal it rewrites a single line. Otherwise it prints a line
// periodically, but only if the job has too many allocations to report individually.
func (w *jobWatcher) progress(text string) {
	unchanged := w.progressText == text
	w.progressText = text
	switch {
	case w.app.IsTerminal() && unchanged && !w.progressShownAt.IsZero(): // already displayed
	case w.app.IsTerminal():
		w.clearProgress()
		if width := w.app.TerminalWidth() - 1; len(text)+2 > width {
			text = text[:max(0, width-2)]
		}
		fmt.Fprint(w.app.Out, "  "+text)
		w.progressShownAt = time.Now()
	case w.summaryOnly && !unchanged && time.Since(w.progressShownAt) >= plainProgressInterval:
		w.progressShownAt = time.Now()
		fmt.Fprintf(w.app.Out, "  %5.1fs  %s\n", w.elapsed(), strings.TrimLeft(text[strings.Index(text, "]")+1:], " "))
	}
}

// clearProgress removes the progress line from a terminal.
func (w *jobWatcher) clearProgress() {
	if w.app.IsTerminal() && !w.progressShownAt.IsZero() {
		fmt.Fprint(w.app.Out, cli.ClearLine())
		w.progressShownAt = time.Time{}
	}
}

// printf clears the progress line and prints a formatted message.
func (w *jobWatcher) printf(format string, args ...any) error {
	w.clearProgress()
	_, err := fmt.Fprintf(w.app.Out, format, args...)
	return err
}

// commandLine returns a command to suggest for the watched job.
func (w *jobWatcher) commandLine(command string) string {
	return w.app.CommandLine(command, w.namespace, w.id)
}
