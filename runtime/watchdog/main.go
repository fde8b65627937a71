package watchdog

import (
	"fmt"
	"maps"
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"
)

// Command is the first argument with which the running program is started as the watchdog. The program must then call
// Main and nothing else.
const Command = "lease-watchdog"

// File descriptors that the process inherits.
const (
	lockFD  = 3 // the directory, locked for as long as the process enforces its leases
	readyFD = 4 // receives one byte once the process is running
)

const (
	// pollInterval is the longest time between two reads of the file. Timers do not advance while the machine is
	// suspended, so it is also how long tasks can run after a resume.
	pollInterval = 50 * time.Millisecond
	// killInterval replaces pollInterval while a lease is expired.
	killInterval = 10 * time.Millisecond
	// abandonAfter is how long an expired lease without processes keeps the watchdog running.
	abandonAfter = time.Minute
)

// Main is the entry point of the watchdog process. Its argument is the directory of the leases. It returns the exit
// code.
func Main(args []string) int {
	if len(args) != 1 {
		fmt.Fprintln(os.Stderr, "drover: the agent starts "+Command+" automatically")
		return 1
	}
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGTSTP)    // meant for the agent
	_ = writeKernelFile("/proc/self/oom_score_adj", "-1000") // not permitted in some containers
	e := enforcer{dir: args[0], signaled: map[string]time.Duration{}, term: make(chan os.Signal, 1)}
	signal.Notify(e.term, unix.SIGTERM)
	e.enforce()
	_, _ = unix.Write(readyFD, []byte{1}) // the agent may have exited
	_ = unix.Close(readyFD)
	e.run()
	// The agent may have added a lease after the last read, and found the directory still locked.
	_ = unix.Flock(lockFD, unix.LOCK_UN)
	e.run()
	return 0
}

// enforcer holds the state of the watchdog process.
type enforcer struct {
	dir      string
	leases   leases
	signaled map[string]time.Duration // the StopAt for which each allocation was last sent SIGTERM

	// A system shutdown sends SIGTERM and waits for the process. From then on, unless an agent still changes the
	// leases, the process exits as soon as they have expired and have no processes.
	term        chan os.Signal
	terminating bool
}

// run enforces the leases until none is left.
func (e *enforcer) run() {
	for wait, active := e.enforce(); active; wait, active = e.enforce() {
		time.Sleep(wait)
	}
}

// enforce acts on the deadlines that have passed. It returns how long to wait, and whether any lease is still active.
func (e *enforcer) enforce() (wait time.Duration, active bool) {
	now := Now() // before the read, so that the agent can tell whether a renewal came too late
	if current, err := readLeases(e.dir); err == nil {
		e.terminating = e.terminating && maps.Equal(e.leases, current)
		e.leases = current
	} else { // losing the file must not let tasks run on
		maps.DeleteFunc(e.leases, func(_ string, l lease) bool { return l.Cgroup.empty() })
	}
	select {
	case <-e.term:
		e.terminating = true
	default:
	}
	maps.DeleteFunc(e.signaled, func(id string, at time.Duration) bool { return e.leases[id].StopAt != at })
	wait = pollInterval
	if e.leases.killExpired(now) {
		wait = killInterval
	}
	for id, l := range e.leases {
		if now >= l.StopAt && now < l.KillAt {
			if _, done := e.signaled[id]; !done {
				e.signaled[id] = l.StopAt
				l.Cgroup.signal(unix.SIGTERM)
			}
			wait = min(wait, l.KillAt-now)
		}
		active = active || now < l.KillAt || !e.terminating && now < l.KillAt+abandonAfter || !l.Cgroup.empty()
	}
	return wait, active
}
