package runtime

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/moby/sys/signal"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// Types of task events, as they are shown to users.
const (
	EventReceived         = "Received"
	EventSetup            = "Task Setup"
	EventSetupFailure     = "Setup Failure"
	EventTemplate         = "Template"
	EventArtifacts        = "Downloading Artifacts"
	EventArtifactFailure  = "Failed Artifact Download"
	EventDownloading      = "Downloading Image"
	EventDriverFailure    = "Driver Failure"
	EventStarted          = "Started"
	EventReattached       = "Re-attached"
	EventRebooted         = "Rebooted"
	EventNodeShutdown     = "Node Shutdown"
	EventTerminated       = "Terminated"
	EventRestarting       = "Restarting"
	EventNotRestarting    = "Not Restarting"
	EventRestartSignaled  = "Restart Signaled"
	EventSignaling        = "Signaling"
	EventKilling          = "Killing"
	EventKilled           = "Killed"
	EventLeaderDead       = "Leader Task Dead"
	EventMainDead         = "Main Tasks Dead"
	EventTimedOut         = "Timed Out"
	EventSiblingFailed    = "Sibling Task Failed"
	EventWaiting          = "Waiting"
	EventWaitingForLeader = "Waiting for Leader"
	EventUnhealthy        = "Alloc Unhealthy"
	EventCheckFailing     = "Check Failing"
	EventCheckPassing     = "Check Passing"
	EventDisk             = "Ephemeral Disk"
	EventDiskExceeded     = "Disk Resources Exceeded"
	EventCutOff           = "Disconnected"
)

// event makes a task event of now.
func event(kind, format string, args ...any) state.TaskEvent {
	return state.TaskEvent{Type: kind, Time: time.Now().UnixNano(), Message: cutMessage(fmt.Sprintf(format, args...),
		maxMessage)}
}

// cutMessage cuts a message to about so many bytes.
func cutMessage(message string, most int) string {
	message = strings.ReplaceAll(strings.TrimSpace(message), "\n", "; ") // of joined errors: it stands in tables
	if len(message) <= most {
		return message
	}
	return strings.ToValidUTF8(message[:most], "") + " …"
}

// maxMessage bounds the message of an event in bytes: a report has many.
const maxMessage = 1000

// addEvents appends events, keeps the newest MaxTaskEvents, and leaves out one that only repeats the last.
func addEvents(old []state.TaskEvent, added ...state.TaskEvent) []state.TaskEvent {
	out := append([]state.TaskEvent(nil), old...)
	for _, e := range added {
		if n := len(out); n > 0 && out[n-1].Type == e.Type && out[n-1].Message == e.Message &&
			e.Type != EventTerminated {
			continue
		}
		out = append(out, e)
	}
	if n := len(out); n > state.MaxTaskEvents {
		out = append([]state.TaskEvent(nil), out[n-state.MaxTaskEvents:]...)
	}
	return out
}

// exitEvent tells how a task ended.
func exitEvent(x Exit) state.TaskEvent {
	at := x.At
	if at.IsZero() {
		at = time.Now()
	}
	return state.TaskEvent{
		Type: EventTerminated, Time: at.UnixNano(), Message: exitMessage(x),
		ExitCode: x.Code, Signal: x.Signal, OOM: x.OOM, Unknown: x.Unknown,
	}
}

// exitMessage says how a task ended in a few words.
func exitMessage(x Exit) string {
	code := fmt.Sprintf("exit code %d", x.Code)
	switch {
	case x.Unknown && x.OOM:
		return "exit code unknown: out of memory, killed at its memory limit"
	case x.Unknown:
		return "exit code unknown: it ended while the agent was not watching"
	case x.OutOfMemory():
		return code + ": out of memory, killed at its memory limit"
	case x.Signal != 0:
		code += ", signal " + signalName(syscall.Signal(x.Signal))
	}
	if x.OOM {
		code += "; another process of it had been killed at its memory limit"
	}
	return code
}

// signalName is the signal's usual name.
func signalName(s syscall.Signal) string {
	if n := unix.SignalName(s); n != "" {
		return n
	}
	if s >= firstRealTime {
		return fmt.Sprintf("SIGRTMIN+%d", int(s)-firstRealTime)
	}
	return fmt.Sprintf("signal %d", int(s))
}

// parseSignal reads a kill_signal. Empty means SIGTERM.
func parseSignal(name string) (syscall.Signal, error) {
	if name == "" {
		return syscall.SIGTERM, nil
	}
	s, err := ParseSignal(name)
	if err != nil {
		return 0, fmt.Errorf("kill_signal: %w", err)
	}
	return s, nil
}

// firstRealTime is SIGRTMIN, as programs know it: the C library keeps the kernel's first two.
const firstRealTime = 34

// ParseSignal reads "SIGTERM", "TERM", "sigterm", "15" or "SIGRTMIN+3".
func ParseSignal(name string) (syscall.Signal, error) {
	if s, err := signal.ParseSignal(name); err == nil && s > 0 && s <= 64 {
		return s, nil
	}
	return 0, fmt.Errorf("%q is not a signal of this system: %w", name, ErrNotRetryable)
}
