package watchdog

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
)

// startTimeout limits the wait for a new watchdog process.
const startTimeout = 5 * time.Second

// Config configures a Watchdog.
type Config struct {
	Dir     string // directory for the leases, on a file system that is emptied at boot
	Cgroups string // the cgroup mount, usually "/sys/fs/cgroup"
	Parent  string // parent of the allocations' cgroups, "/drover/<node>"
	// Own is the cgroup that the process joins with cgroup v2, so that freezing or killing the agent's cgroup does not
	// affect it. With "" it stays in the agent's.
	Own string
	// StopAfter and KillAfter are the times from a renewal to SIGTERM and to SIGKILL.
	StopAfter, KillAfter time.Duration
}

// Watchdog is the agent's handle on the watchdog process. It implements runtime.Watchdog. Only Now and Replace are
// safe for concurrent use.
type Watchdog struct {
	cfg    Config
	parent cgroup
	leases leases
	exe    string // the agent's binary, even after an upgrade has replaced its file

	handover sync.Mutex // held while Replace passes on the lock of the directory
}

// Open reads the leases that an earlier agent left. It starts nothing. The error explains why this machine cannot
// enforce leases.
func Open(cfg Config) (*Watchdog, error) {
	parent, err := findCgroup(cfg.Cgroups, cfg.Parent)
	if err != nil {
		return nil, err
	}
	stored, _ := readLeases(cfg.Dir) // without the file, every lease counts as expired
	return &Watchdog{cfg: cfg, parent: parent, leases: stored, exe: "/proc/self/exe"}, nil
}

// Now returns the time on the clock that the watchdog uses.
func (w *Watchdog) Now() time.Duration { return Now() }

// Leases returns the time of each allocation's last renewal.
func (w *Watchdog) Leases() map[string]time.Duration {
	renewed := map[string]time.Duration{}
	for id, l := range w.leases {
		renewed[id] = l.Renewed
	}
	return renewed
}

// Set replaces the leases, and returns nil once a running process enforces them. A lease that is left out stays in
// force for as long as its allocation has processes.
func (w *Watchdog) Set(renewed map[string]time.Duration) error {
	next := leases{}
	maps.Copy(next, w.leases)
	maps.DeleteFunc(next, func(id string, l lease) bool {
		_, listed := renewed[id]
		return listed || l.Cgroup.empty()
	})
	for id, at := range renewed {
		next[id] = lease{Cgroup: w.parent.child(id), Renewed: at, StopAt: at + w.cfg.StopAfter,
			KillAt: at + w.cfg.KillAfter}
	}
	if len(next) == 0 {
		w.leases = nil
		return os.RemoveAll(w.cfg.Dir)
	}
	if err := w.write(next); err != nil {
		return fmt.Errorf("store the leases: %w", err)
	}
	if err := w.ensureProcess(); err != nil {
		return err
	}
	w.leases = next
	return nil
}

func (w *Watchdog) write(all leases) error {
	data, err := json.Marshal(all)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(w.cfg.Dir), 0o755); err != nil {
		return err
	}
	if err := os.MkdirAll(w.cfg.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(w.cfg.Dir, leasesFile), data, atomicfile.Options{})
}

// Check restarts the process if it has died. It also kills the tasks of expired leases itself, in case the process is
// stopped or cannot start.
func (w *Watchdog) Check() error {
	now := Now()
	w.leases.killExpired(now)
	for _, l := range w.leases {
		if now < l.KillAt || !l.Cgroup.empty() {
			return w.ensureProcess()
		}
	}
	return nil
}

// ensureProcess starts the process unless one holds the directory's lock.
func (w *Watchdog) ensureProcess() error {
	w.handover.Lock()
	defer w.handover.Unlock()

	dir, err := os.Open(w.cfg.Dir)
	if err == nil {
		defer dir.Close() // the process keeps the lock
		if err = unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
			return nil
		}
	}
	if err == nil {
		err = w.start(dir)
	}
	if err != nil {
		return fmt.Errorf("start the watchdog: %w", err)
	}
	return nil
}

// start starts a process that inherits the open directory, and waits until it is running.
func (w *Watchdog) start(dir *os.File) error {
	ready, signal, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()
	cmd := &exec.Cmd{
		Path: w.exe,
		Args: []string{"drover", Command, w.cfg.Dir}, Env: []string{"GOMAXPROCS=1"}, Dir: "/",
		ExtraFiles: []*os.File{dir, signal}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := errors.Join(cmd.Start(), signal.Close()); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // ends when the process exits, which Check notices
	w.leaveAgentCgroup(cmd.Process.Pid)
	if err = ready.SetReadDeadline(time.Now().Add(startTimeout)); err == nil {
		_, err = ready.Read(make([]byte, 1))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("the process did not become ready: %w", err), cmd.Process.Kill())
	}
	return nil
}

// leaveAgentCgroup moves the process to Config.Own. If that fails, it still outlives the agent.
func (w *Watchdog) leaveAgentCgroup(pid int) {
	dir := filepath.Join(w.cfg.Cgroups, w.cfg.Own)
	if w.cfg.Own != "" && isV2(w.cfg.Cgroups) && os.MkdirAll(dir, 0o755) == nil {
		_ = writeKernelFile(filepath.Join(dir, "cgroup.procs"), strconv.Itoa(pid))
	}
}
