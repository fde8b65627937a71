package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// errTimeout ends monitoring when the deadline has passed.
var errTimeout = errors.New("timeout")

// follower watches the allocations of a job and prints what changes.
type follower struct {
	app       *cli.App
	c         *api.Client
	namespace string
	id        string
	since     uint64 // index of the change that is monitored; older allocations existed before
	started   time.Time
	deadline  time.Time // zero for never
	verbose   bool      // show full IDs

	job     *state.Job // of the last look, with allocs, at index seen
	allocs  []api.AllocListItem
	every   *state.Explanation // on which nodes it is to run, if that is every node
	seen    uint64
	many    bool
	known   map[string]string          // allocation → its last status
	told    map[string]state.TaskEvent // allocation and task → the last event seen
	said    alloc.MessageDeduper       // long messages that were printed
	running map[string]time.Time       // runKey → since when it has been running
	unready map[string]time.Time       // allocation → since when it has not been ready
	trouble time.Time                  // since when the cluster is unreachable
	line    string                     // the last progress shown
	shown   time.Time
}

func newFollower(a *cli.App, c *api.Client, namespace, id string) *follower {
	return &follower{app: a, c: c, namespace: namespace, id: id, started: time.Now(),
		known: map[string]string{}, told: map[string]state.TaskEvent{}, said: alloc.MessageDeduper{},
		running: map[string]time.Time{}, unready: map[string]time.Time{}}
}

func (f *follower) took() float64 { return time.Since(f.started).Seconds() }

// look waits for a change of the job, at most for wait unless that is 0, and returns its allocations. It retries when
// the cluster is unreachable.
func (f *follower) look(ctx context.Context, wait time.Duration) ([]api.AllocListItem, error) {
	for {
		limit := time.Hour
		if wait > 0 {
			limit = wait
		}
		if !f.deadline.IsZero() {
			if limit = min(limit, time.Until(f.deadline)); limit <= 0 {
				return nil, errTimeout
			}
		}
		once, cancel := context.WithTimeout(ctx, limit)
		err := f.read(once)
		over := once.Err() != nil
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil:
			f.recovered()
			return f.allocs, nil
		case over && f.job == nil:
			continue // nothing was read yet
		case over:
			return f.allocs, nil // nothing has changed
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid):
			return nil, err
		}
		if err := f.retry(ctx, err); err != nil {
			return nil, err
		}
	}
}

// read reads the allocations and then the job, so that what the job says of unplaced allocations is never older.
func (f *follower) read(ctx context.Context) error {
	q := api.QueryOptions{Namespace: f.namespace, Index: f.seen, Wait: api.MinWait}
	var allocs []api.AllocListItem
	var first uint64 // a change that comes between two pages must wake the next look
	for {
		page, meta, err := f.c.JobAllocations(ctx, f.id, q)
		if err != nil {
			return err
		}
		allocs = append(allocs, page...)
		if first == 0 {
			first = meta.Index
		}
		if meta.NextToken == "" {
			break
		}
		q.NextToken, q.Index = meta.NextToken, 0
	}
	job, _, err := f.c.Job(ctx, f.id, api.QueryOptions{Namespace: f.namespace})
	if err != nil {
		return err
	}
	if f.every, err = f.readEvery(ctx, job.Job); err != nil {
		return err
	}
	f.job = job.Job
	f.allocs = allocs
	f.seen = first
	return nil
}

// retry pauses after an error, or returns it when errors have lasted too long. The next look reads everything again,
// because another server may be behind.
func (f *follower) retry(ctx context.Context, err error) error {
	f.seen = 0
	if f.trouble.IsZero() {
		f.trouble = time.Now()
		_ = f.say("  %5.1fs  %s; retrying\n", f.took(), humanize.BriefError(err))
	}
	if time.Since(f.trouble) > cli.RetryTimeout {
		return err
	}
	_ = pause.For(ctx, cli.RetryInterval)
	return ctx.Err()
}

func (f *follower) recovered() {
	if !f.trouble.IsZero() {
		f.trouble = time.Time{}
		_ = f.say("  %5.1fs  reconnected\n", f.took())
	}
}

// leave ends monitoring early: the user interrupted it, the time is up, or the cluster cannot be reached.
func (f *follower) leave(ctx context.Context, err error, meanwhile string) error {
	next := fmt.Sprintf("%s See: %s", meanwhile, f.command("status"))
	switch {
	case ctx.Err() != nil:
		return f.say("Detached. %s\n", next)
	case errors.Is(err, errTimeout):
		err := f.say("Timed out after %.1f s%s. %s\n", f.took(), f.last(), next)
		f.explainWait()
		return errors.Join(err, cli.ExitCode(cli.ExitFailure))
	}
	f.clear()
	return err
}

// explainWait lists why running allocations are not ready.
func (f *follower) explainWait() {
	pending := func(x api.AllocListItem) bool { return x.ClientStatus == state.ClientPending }
	alloc.WriteNotReady(f.app.Out, slices.DeleteFunc(slices.Clone(f.allocs), pending))
}

// command is a command line about the job.
func (f *follower) command(verb string) string { return CommandLine(f.app, verb, f.namespace, f.id) }

// last is the last progress shown, in parentheses.
func (f *follower) last() string {
	if f.line == "" {
		return ""
	}
	return " (" + f.line + ")"
}

// printAllocs prints what changed about allocations. Those that existed before the change are only remembered at
// first.
func (f *follower) printAllocs(allocs []api.AllocListItem) {
	allocs = slices.Clone(allocs)
	slices.SortStableFunc(allocs, func(a, b api.AllocListItem) int {
		if a.CreateIndex != b.CreateIndex {
			return int(a.CreateIndex) - int(b.CreateIndex)
		}
		return a.Index - b.Index
	})
	for _, x := range allocs {
		status := x.DesiredStatus + " " + x.ClientStatus
		old, known := f.known[x.ID]
		f.known[x.ID] = status
		leaving := x.DesiredStatus != state.DesiredRun && stoppable(x)
		silent := !known && x.CreateIndex < f.since && !leaving
		f.printEvents(x, silent)
		bad := x.ClientStatus == state.ClientFailed || x.ClientStatus == state.ClientLost ||
			x.ClientStatus == state.ClientUnknown
		// A task event has told about a restart.
		again := known && x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientPending
		if old == status || silent || again || f.many && !bad {
			continue
		}
		f.allocLine(x, allocWords(x))
	}
}

func (f *follower) allocLine(x api.AllocListItem, text string) {
	_ = f.say("  %5.1fs  %s  %s  %s\n", f.took(), humanize.ShortID(x.ID, f.verbose), x.Name, text)
}

// allocWords describes the status of an allocation.
func allocWords(x api.AllocListItem) string {
	if x.DesiredStatus != state.DesiredRun {
		switch {
		case IsUnconfirmed(x.ClientStatus):
			return "may still be running: " + x.NodeName + " is unreachable"
		case alloc.IsTerminal(x):
			return "stopped on " + x.NodeName
		case x.DesiredDescription != "":
			return "stopping on " + x.NodeName + ": " + x.DesiredDescription
		}
		return "stopping on " + x.NodeName
	}
	switch x.ClientStatus {
	case state.ClientPending:
		if n := len(x.PreemptedAllocations); n > 0 {
			return fmt.Sprintf("placed on %s, where %s of lower priority ends for it: %s", x.NodeName,
				humanize.Plural(n, "allocation"), alloc.FormatIDs(x.PreemptedAllocations, false))
		}
		return "placed on " + x.NodeName
	case state.ClientLost:
		return "lost with " + x.NodeName
	case state.ClientUnknown:
		return "unknown: " + x.NodeName + " does not respond"
	}
	return x.ClientStatus + " on " + x.NodeName
}

// printEvents prints task events that matter while waiting. A failure matters even if the allocation was replaced
// meanwhile.
func (f *follower) printEvents(x api.AllocListItem, silent bool) {
	wanted := x.DesiredStatus == state.DesiredRun || x.ClientStatus == state.ClientFailed
	for _, task := range cli.SortedKeys(x.TaskStates) {
		key, events := x.ID+" "+task, x.TaskStates[task].Events
		for _, e := range eventsAfter(events, f.told[key]) {
			if !silent && wanted && notable(e) {
				f.allocLine(x, fmt.Sprintf("task %q: %s: %s", task, e.Type, f.said.Dedupe(e.Message)))
			}
		}
		if len(events) > 0 {
			f.told[key] = events[len(events)-1]
		}
	}
}

// eventsAfter are the events after one that was seen, or all if it is gone. Order counts, not time: clocks may be set
// back.
func eventsAfter(events []state.TaskEvent, seen state.TaskEvent) []state.TaskEvent {
	for i := len(events) - 1; i >= 0; i-- {
		if events[i] == seen {
			return events[i+1:]
		}
	}
	return events
}

// notable reports whether an event matters to a user who waits for a start.
func notable(e state.TaskEvent) bool {
	switch e.Type {
	case "Terminated":
		return e.ExitCode != 0 || e.Signal != 0 || e.OOM || e.Unknown
	case "Downloading Image", "Setup Failure", "Driver Failure", "Restarting", "Rebooted", state.TaskEventMissing:
		return true
	}
	return false
}

// plainEvery is how often progress is printed without a terminal.
const plainEvery = time.Second

// progress shows the progress: in one line on a terminal, else now and then if allocations get no lines of their own.
func (f *follower) progress(text string) {
	same := f.line == text
	f.line = text
	switch {
	case f.app.IsTerminal() && same && !f.shown.IsZero(): // it stands there
	case f.app.IsTerminal():
		f.clear()
		if width := f.app.TerminalWidth() - 1; len(text)+2 > width {
			text = text[:max(0, width-2)]
		}
		fmt.Fprint(f.app.Out, "  "+text)
		f.shown = time.Now()
	case f.many && !same && time.Since(f.shown) >= plainEvery:
		f.shown = time.Now()
		fmt.Fprintf(f.app.Out, "  %5.1fs  %s\n", f.took(), strings.TrimLeft(text[strings.Index(text, "]")+1:], " "))
	}
}

// clear removes the progress line from a terminal.
func (f *follower) clear() {
	if f.app.IsTerminal() && !f.shown.IsZero() {
		fmt.Fprint(f.app.Out, cli.ClearLine())
		f.shown = time.Time{}
	}
}
