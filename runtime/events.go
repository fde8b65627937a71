package runtime

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/moby/sys/signal"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Types of task events, as they are shown to users.
const (
	EventReceived         = state.TaskEventReceived
	EventSetup            = state.TaskEventSetup
	EventSetupFailure     = state.TaskEventSetupFailure
	EventTemplate         = state.TaskEventTemplate
	EventArtifacts        = state.TaskEventArtifacts
	EventArtifactFailure  = state.TaskEventArtifactFailure
	EventDownloading      = state.TaskEventDownloading
	EventDriverFailure    = state.TaskEventDriverFailure
	EventStarted          = state.TaskEventStarted
	EventResized          = state.TaskEventResized
	EventResizeFailure    = state.TaskEventResizeFailure
	EventReattached       = state.TaskEventReattached
	EventRebooted         = state.TaskEventRebooted
	EventNodeShutdown     = state.TaskEventNodeShutdown
	EventTerminated       = state.TaskEventTerminated
	EventRestarting       = state.TaskEventRestarting
	EventNotRestarting    = state.TaskEventNotRestarting
	EventRestartSignaled  = state.TaskEventRestartSignaled
	EventSignaling        = state.TaskEventSignaling
	EventKilling          = state.TaskEventKilling
	EventKilled           = state.TaskEventKilled
	EventLeaderDead       = state.TaskEventLeaderDead
	EventMainDead         = state.TaskEventMainDead
	EventTimedOut         = state.TaskEventTimedOut
	EventSiblingFailed    = state.TaskEventSiblingFailed
	EventWaiting          = state.TaskEventWaiting
	EventWaitingForLeader = state.TaskEventWaitingForLeader
	EventWaitingForVolume = state.TaskEventWaitingForVolume

	// EventIdentity reports a token that cannot be renewed, or an API socket that cannot be opened.
	EventIdentity     = "Identity"
	EventUnhealthy    = state.TaskEventUnhealthy
	EventCheckFailing = state.TaskEventCheckFailing
	EventCheckPassing = state.TaskEventCheckPassing
	EventDisk         = state.TaskEventDisk
	EventDiskExceeded = state.TaskEventDiskExceeded
	EventCutOff       = state.TaskEventCutOff
	EventLeaseLapsed  = state.TaskEventLeaseLapsed
)

// newEvent returns a task event with the current time.
func newEvent(kind, format string, args ...any) state.TaskEvent {
	return state.TaskEvent{Type: kind, Time: time.Now().UnixNano(),
		Message: truncateMessage(fmt.Sprintf(format, args...),
			maxMessage)}
}

// newCodedEvent is like newEvent, for an event whose type does not imply its cause.
func newCodedEvent(kind string, c cause.Code, message string) state.TaskEvent {
	e := newEvent(kind, "%s", message)
	e.Cause = c
	return e
}

// truncateMessage puts a message on one line and truncates it to about limit bytes.
func truncateMessage(message string, limit int) string {
	message = strings.ReplaceAll(strings.TrimSpace(message), "\n", "; ") // joined errors must fit in a table cell
	if len(message) <= limit {
		return message
	}
	return strings.ToValidUTF8(message[:limit], "") + " …"
}

// maxMessage limits an event message in bytes, because a report contains many.
const maxMessage = 1000

// addEvents returns old with the events appended, limited to the newest MaxTaskEvents. It drops an event that repeats
// the previous one, except for exits.
func addEvents(old []state.TaskEvent, added ...state.TaskEvent) []state.TaskEvent {
	out := append([]state.TaskEvent(nil), old...)
	for _, e := range added {
		if n := len(out); n > 0 && out[n-1].Type == e.Type && out[n-1].Message == e.Message &&
			e.Type != EventTerminated {
			continue
		}
		out = append(out, e)
	}

	// Warnings are recorded once and stay true, so the last few outlast newer events.
	const keptWarnings = 3
	for len(out) > state.MaxTaskEvents {
		i := max(0, slices.IndexFunc(out[:keptWarnings+1], func(e state.TaskEvent) bool {
			return e.Type != state.TaskEventWarning
		}))
		out = slices.Delete(out, i, i+1)
	}
	return out
}

// exitEvent returns the event for a task's exit.
func (t *task) exitEvent(x Exit) state.TaskEvent {
	at := x.At
	if at.IsZero() {
		at = time.Now()
	}

	message := exitMessage(x, t.explainOOMKill(x))
	failed := x.Code != 0 && x.Signal == 0 && !x.OOM && !x.Unknown
	if explain := t.a.r.cfg.ExplainExit; failed && explain != nil {
		if reason := explain(t.a.stepInput(t.a.record())); reason != "" {
			message += "; " + reason
		}
	}

	return state.TaskEvent{
		Type: EventTerminated, Time: at.UnixNano(), Message: message,
		ExitCode: x.Code, Signal: x.Signal, OOM: x.OOM, Unknown: x.Unknown,
	}
}

// explainOOMKill returns why the kernel has killed a process of the task, such as "at its memory limit of 64 MiB". It
// reads the task's cgroup, which exists until the run is removed. If that is gone, it assumes the task's own limit.
func (t *task) explainOOMKill(x Exit) string {
	rec := t.a.record()
	spec := rec.task(t.name)
	if !x.OOM || spec == nil {
		return ""
	}

	limitMB := t.a.hardMemoryLimit(rec, spec)
	own := t.a.memoryPeak(t.name)
	switch {
	case own == cgroup.BelowLimit && t.a.memoryPeak("") == cgroup.AtLimit:
		return "at the memory limit of its pod"
	case own == cgroup.BelowLimit || limitMB < 0:
		return "because the node had no memory left for tasks"
	}

	reason := "at its memory limit"
	if !x.OutOfMemory() {
		reason = "at the memory limit"
	}
	if limitMB > 0 && !rec.needsResize(t.name) {
		reason += fmt.Sprintf(" of %d MiB", limitMB)
	}
	return reason
}

// memoryPeak reports whether a task has reached its memory limit, or the allocation as a whole if task is "".
func (a *alloc) memoryPeak(task string) cgroup.Peak {
	if a.r.cfg.Cgroups == "" || a.r.cfg.Cgroup == "" {
		return cgroup.UnknownPeak
	}
	return cgroup.MemoryPeak(a.r.cfg.Cgroups, filepath.Join(a.r.cfg.Cgroup, a.id, task))
}

// exitMessage returns a short description of an exit. Scripts match its prefix "exit code ".
func exitMessage(x Exit, oomReason string) string {
	code := fmt.Sprintf("exit code %d", x.Code)
	switch {
	case x.Unknown && x.OOM:
		return "exit code unknown: out of memory, killed " + oomReason
	case x.Unknown:
		return "exit code unknown: the task exited while the agent was not watching it"
	case x.OutOfMemory():
		return code + ": out of memory, killed " + oomReason
	case x.Signal != 0:
		code += ", signal " + signalName(syscall.Signal(x.Signal))
	}
	if x.OOM {
		code += "; another process of the task was killed " + oomReason
	}
	return code
}

// signalName returns the conventional name of a signal.
func signalName(s syscall.Signal) string {
	if n := unix.SignalName(s); n != "" {
		return n
	}
	if s >= sigRTMin {
		return fmt.Sprintf("SIGRTMIN+%d", int(s)-sigRTMin)
	}
	return fmt.Sprintf("signal %d", int(s))
}

// parseKillSignal parses a kill_signal. An empty name means SIGTERM.
func parseKillSignal(name string) (syscall.Signal, error) {
	if name == "" {
		return syscall.SIGTERM, nil
	}
	s, err := ParseSignal(name)
	if err != nil {
		return 0, fmt.Errorf("kill_signal: %w", err)
	}
	return s, nil
}

// sigRTMin is SIGRTMIN as programs see it. The C library reserves the kernel's first two real-time signals.
const sigRTMin = 34

// ParseSignal parses a signal such as "SIGTERM", "TERM", "sigterm", "15" or "SIGRTMIN+3".
func ParseSignal(name string) (syscall.Signal, error) {
	if s, err := signal.ParseSignal(name); err == nil && s > 0 && s <= 64 {
		return s, nil
	}
	return 0, fmt.Errorf("%q is not a valid signal: %w", name, ErrNotRetryable)
}
