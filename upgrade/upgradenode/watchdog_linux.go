package upgradenode

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/upgrade"
)

// WatchdogCommand is the first argument with which the previous binary is started as the watchdog. The program must
// then call WatchdogMain and nothing else.
const WatchdogCommand = "upgrade-watchdog"

const (
	// watchdogLockFD is the descriptor of watchdogLock that the watchdog inherits.
	watchdogLockFD = 3
	watchInterval  = 100 * time.Millisecond
	// managerWait is how long the watchdog lets an unknown service manager restart the agent.
	managerWait = 3 * time.Second
	// maxCrashes is the number of crashes at which an agent that has been ready is given up.
	maxCrashes = 2
)

// startWatchdog starts the watchdog unless one is running. The caller must hold the lock of the record.
func (d directory) startWatchdog(args []string) error {
	lock, err := os.OpenFile(d.path(watchdogLock), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close() // the process keeps the lock
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return nil
	}

	// It has the agent's streams and process group, because it may have to take the agent's place.
	cmd := &exec.Cmd{
		Path: d.path(previousFile), Args: append([]string{"drover", WatchdogCommand, string(d)}, args...),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, ExtraFiles: []*os.File{lock},
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the watchdog of the upgrade: %w", err)
	}
	go func() { _ = cmd.Wait() }() // ends when the process exits
	return nil
}

// WatchdogMain is the entry point of the watchdog process. Its arguments are the upgrade's directory and the agent's
// command line. It returns the exit code.
func WatchdogMain(args []string) int {
	if len(args) < 2 {
		fmt.Fprintln(os.Stderr, "drover: the agent starts "+WatchdogCommand+" automatically")
		return 1
	}
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP) // meant for the agent; ignoring it would be inherited
	unix.CloseOnExec(watchdogLockFD)

	d := directory(args[0])
	path, crashed := d.watch()
	if !crashed || os.Getenv("NOTIFY_SOCKET") != "" { // systemd restarts the agent
		return 0
	}

	time.Sleep(managerWait)
	if d.agentRuns() {
		return 0
	}
	fmt.Fprintf(os.Stderr, "drover: restarting the agent as process %d\n", os.Getpid())
	err := unix.Exec(path, args[1:], os.Environ())
	fmt.Fprintf(os.Stderr, "drover: cannot start %s: %v\n", path, err)
	return 1
}

// watch returns when the agent needs no more watching, or has crashed. It then returns the binary to restart.
func (d directory) watch() (path string, crashed bool) {
	var watched process
	var since time.Time
	var pulse heartbeat
	for reported := false; ; time.Sleep(watchInterval) {
		finished := false
		r, err := d.update(func(r *record) (err error) {
			if r.Process != watched {
				watched, since, pulse = r.Process, time.Now(), heartbeat{}
			}

			switch {
			case !r.Watched || watched == process{}:
				finished = true
			case !watched.running():
				err = d.recordCrash(r)
				finished, crashed = err == nil, true
			case r.Phase == starting && time.Since(since) > r.ReadyTimeout:
				_ = unix.Kill(watched.PID, unix.SIGKILL) // the next check sees whether it has exited
				d.noteCrash(fmt.Sprintf("it was not ready within %s: %s", r.ReadyTimeout,
					cmp.Or(r.NotReady, "it did not finish starting")))
			case r.Phase == done && pulse.silence(d) > r.ReadyTimeout:
				r.Crashes = maxCrashes // another attempt would cost as much time again
				_ = unix.Kill(watched.PID, unix.SIGKILL)
				d.noteCrash(fmt.Sprintf("it did not respond for %s", r.ReadyTimeout))
			}

			if finished { // before the lock of the record, so that the next agent starts another watchdog
				_ = unix.Flock(watchdogLockFD, unix.LOCK_UN)
			}
			return err
		})

		if err != nil && !reported {
			reported = true
			fmt.Fprintln(os.Stderr, "drover: the watchdog of the upgrade keeps trying:", err)
		}
		if crashed && r.Phase == failed && finished {
			fmt.Fprintln(os.Stderr, "drover: the upgrade has failed:", r.Reason)
		}
		if finished {
			return r.Path, crashed
		}
	}
}

// heartbeat follows the modification time of watchdogLock, which a watched agent updates.
type heartbeat struct {
	last   time.Time
	missed int // checks since the last update
}

// silence returns for how long the agent has not updated the time. It counts checks, so that the agent is not blamed
// for a time in which the whole machine was paused.
func (h *heartbeat) silence(d directory) time.Duration {
	h.missed++

	path := d.path(watchdogLock)
	if info, err := os.Stat(path); err != nil || unix.Access(path, unix.W_OK) != nil {
		h.missed = 0 // the agent cannot update it either
	} else if !info.ModTime().Equal(h.last) {
		h.last, h.missed = info.ModTime(), 0
	}
	return time.Duration(h.missed) * watchInterval
}

// recordCrash handles an agent that has exited without being stopped, and restores the previous binary if necessary.
// A machine that has rebooted gets a second attempt.
func (d directory) recordCrash(r *record) error {
	neverReady := r.Phase != done && r.Process.BootID == bootID()
	if r.Crashes+1 < maxCrashes && !neverReady {
		r.Crashes, r.Process = r.Crashes+1, process{}
		return nil
	}

	reason := "the new agent exited"
	if note, _ := os.ReadFile(d.path(crashFile)); len(note) > 0 {
		line, _, _ := strings.Cut(strings.TrimSpace(string(note)), "\n")
		reason = fmt.Sprintf("the new agent failed: %.500s", line)
	}
	return d.restore(r, reason)
}

// noteCrash records why the agent exits.
func (d directory) noteCrash(reason string) {
	_ = os.WriteFile(d.path(crashFile), []byte(reason), 0o600) // it only improves the message
}

// agentRuns reports whether a process has the data directory. Trying its lock could make a starting agent fail.
func (d directory) agentRuns() bool {
	text, _ := os.ReadFile(filepath.Join(filepath.Dir(string(d)), "lock"))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	r, _ := d.read()
	return processOf(pid).running() || r.Process.running()
}

func directoryOf(dataDir string) directory { return directory(upgrade.Dir(dataDir)) }
