package fake

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Machine is a simulated machine. Its tasks keep running while drivers, which stand for agents, come and go.
type Machine struct {
	mu           sync.Mutex
	tasks        map[runtime.TaskID]*task
	starts       map[runtime.TaskID]int // runs since the machine was created
	failedStarts map[runtime.TaskID]int // starts that the script made fail
	answered     map[string]bool        // by allocation, see Driver.Silent
	store        imageStore
	pid          int
	commands     int // commands running inside tasks
	hook         func(op string, id runtime.TaskID) error
	launcher     Launcher
	plugins      Launcher                     // see LaunchPlugins
	cores        func(runtime.TaskID) float64 // see SetCPU
	memory       func(runtime.TaskID) int     // see SetMemory
	watchdog     *watchdog

	imageCheck runtime.ImageCheck
}

// task is one run of a task on the machine.
type task struct {
	id      runtime.TaskID
	spec    runtime.TaskSpec
	script  script
	pid     int
	started time.Time
	exitsAt time.Time     // zero if the task runs until it is stopped
	exit    runtime.Exit  // the exit status at exitsAt
	changed chan struct{} // closed and replaced when exitsAt changes or the task is removed
	program Program       // nil without a Launcher, and once it is closed
	removed bool          // removed, or lost in a reboot

	memory uint64        // bytes used by default
	cpu    time.Duration // CPU time used until cpuAt
	cpuAt  time.Duration // since started
}

// NewMachine returns a machine without tasks.
func NewMachine() *Machine {
	m := &Machine{
		tasks: map[runtime.TaskID]*task{}, starts: map[runtime.TaskID]int{}, failedStarts: map[runtime.TaskID]int{},
		pid: 1000, answered: map[string]bool{},
		store: imageStore{images: map[string]state.Image{}, blobs: map[string][]byte{}, partial: map[string][]byte{}},
	}
	m.watchdog = &watchdog{m: m, rate: 1, base: time.Second, since: time.Now()}
	return m
}

// Hook makes every driver on this machine call f before each operation, with the operation's name, and after it, with
// the prefix "after ". An error from f fails the operation.
func (m *Machine) Hook(f func(op string, id runtime.TaskID) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = f
}

// SetCPU makes f determine how many cores each task uses. It is called whenever a task's usage is read, applies to the
// time since the previous reading, and must not call methods of the machine.
func (m *Machine) SetCPU(f func(id runtime.TaskID) (cores float64)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cores = f
}

// SetMemory makes f determine how many MiB each task uses. It must not call methods of the machine.
func (m *Machine) SetMemory(f func(id runtime.TaskID) (mib int)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.memory = f
}

// usage returns the resource usage of a task. The caller must hold m.mu.
func (m *Machine) usage(t *task) runtime.Usage {
	u := runtime.Usage{CPUNanos: uint64(m.cpuTime(t)), MemoryBytes: t.memory, MemoryLimit: memoryLimit(t.spec), Pids: 1}
	if m.memory != nil {
		u.MemoryBytes = uint64(m.memory(t.id)) << 20
	}
	return u
}

func memoryLimit(spec runtime.TaskSpec) uint64 { return uint64(max(0, spec.Limits.MemoryMB)) << 20 }

// cpuTime returns the CPU time that a task has used. The caller must hold m.mu.
func (m *Machine) cpuTime(t *task) time.Duration {
	age := time.Since(t.started)
	if m.cores == nil {
		t.cpu += age/10 - t.cpuAt/10
	} else {
		t.cpu += time.Duration(m.cores(t.id) * float64(age-t.cpuAt))
	}
	t.cpuAt = age
	return t.cpu
}

func (m *Machine) runHook(op string, id runtime.TaskID) error {
	m.mu.Lock()
	f := m.hook
	m.mu.Unlock()
	if f == nil {
		return nil
	}
	return f(op, id)
}

// Running returns the tasks that are running.
func (m *Machine) Running() []runtime.TaskID {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []runtime.TaskID
	for id, t := range m.tasks {
		if t.running(time.Now()) {
			out = append(out, id)
		}
	}
	slices.SortFunc(out, compareIDs)
	return out
}

// Tasks returns all tasks, whether or not they are running.
func (m *Machine) Tasks() []runtime.TaskID {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []runtime.TaskID
	for id := range m.tasks {
		out = append(out, id)
	}
	slices.SortFunc(out, compareIDs)
	return out
}

// Spec returns the spec with which an existing task was started, with its current limits.
func (m *Machine) Spec(id runtime.TaskID) (runtime.TaskSpec, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.tasks[id]
	if !ok {
		return runtime.TaskSpec{}, false
	}
	return t.spec, true
}

// Starts returns how often a task has been started on the machine.
func (m *Machine) Starts(id runtime.TaskID) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.starts[id]
}

// Exit makes a running task exit now with the given status.
func (m *Machine) Exit(id runtime.TaskID, x runtime.Exit) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.tasks[id]
	if !ok || !t.running(time.Now()) {
		return fmt.Errorf("exit task %s of %s: %w", id.Task, id.AllocID, runtime.ErrNotFound)
	}
	t.exitIn(0, x)
	return nil
}

// Lose makes the machine forget a task, as when a daemon restarts while the task exits.
func (m *Machine) Lose(id runtime.TaskID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lose(id)
}

// Reboot stops all tasks and forgets them.
func (m *Machine) Reboot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.tasks {
		m.lose(id)
	}
	m.watchdog.leases = nil
	m.watchdog.enforce()
}

// Put adds a task as if another agent had started it, for tests of unknown tasks.
func (m *Machine) Put(spec runtime.TaskSpec) error {
	s, err := readScript(spec.Config)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.tasks[spec.ID]; ok {
		return errors.New("the task already exists")
	}
	m.start(spec, s)
	return nil
}

func (m *Machine) lose(id runtime.TaskID) {
	if t, ok := m.tasks[id]; ok {
		t.removed = true
		t.closeProgram()
		t.wake()
		delete(m.tasks, id)
	}
}

// start creates a run. The caller holds m.mu.
func (m *Machine) start(spec runtime.TaskSpec, s script) *task {
	m.pid++
	m.starts[spec.ID]++
	t := &task{id: spec.ID, spec: spec, script: s, pid: m.pid, started: time.Now(), changed: make(chan struct{})}
	t.memory = memoryLimit(spec) / 2
	x := runtime.Exit{Code: s.exitCode, Signal: s.exitSignal, OOM: s.oom}
	if s.oom {
		x.Code, x.Signal = 137, int(syscall.SIGKILL)
	}
	switch {
	case s.failRuns > 0 && m.starts[spec.ID] <= s.failRuns:
		x = runtime.Exit{Code: 1}
		t.exitIn(s.runFor, x)
	case s.failRuns > 0:
	case s.runFor > 0:
		t.exitIn(s.runFor, x)
	}
	if m.plugins != nil && spec.Env["CSI_ENDPOINT"] != "" {
		t.launch(m.plugins)
	} else if m.launcher != nil {
		t.launch(m.launcher)
	}
	if _, silent := t.program.(SilentProgram); t.program != nil && !silent {
		m.answered[spec.ID.AllocID] = true
	}
	m.tasks[spec.ID] = t
	m.watchdog.enforce()
	return t
}

func (t *task) running(now time.Time) bool { return t.exitsAt.IsZero() || now.Before(t.exitsAt) }

// exitIn schedules the task's exit, unless an earlier exit is already scheduled.
func (t *task) exitIn(d time.Duration, x runtime.Exit) {
	t.closeProgram()
	at := time.Now().Add(d)
	if !t.exitsAt.IsZero() && t.exitsAt.Before(at) {
		return
	}
	t.exitsAt, t.exit = at, x
	t.exit.At = at
	t.wake()
}

func (t *task) wake() {
	close(t.changed)
	t.changed = make(chan struct{})
}

func compareIDs(a, b runtime.TaskID) int {
	return cmp.Or(cmp.Compare(a.AllocID, b.AllocID), cmp.Compare(a.Task, b.Task))
}
