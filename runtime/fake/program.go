package fake

import (
	"syscall"

	"github.com/drover-io/drover/runtime"
)

// Program is test code that runs as a task, for example to respond to its health checks. Its methods are called with
// the machine locked, so they must neither block nor call the machine.
type Program interface {
	// Signal delivers a signal that does not stop the task.
	Signal(syscall.Signal)
	// Close is called once: when the task is signaled to stop, is removed, or is lost in a reboot.
	Close()
}

// SilentProgram is a Program that uses no network.
type SilentProgram struct{ Program }

// Silent reports whether no task of an allocation has run a Program that may use the network.
func (d *Driver) Silent(allocID string) bool {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return !d.m.answered[allocID]
}

// Launcher starts the program of a task, with the machine locked. If it returns no Program, the task exits immediately:
// with code 1 if there is an error, and otherwise with 0.
type Launcher func(runtime.TaskSpec) (Program, error)

// Launch makes every task that starts from now on run a program.
func (m *Machine) Launch(l Launcher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.launcher = l
}

// LaunchPlugins is like Launch for tasks that are CSI plugins, and takes precedence over it.
func (m *Machine) LaunchPlugins(l Launcher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.plugins = l
}

func (t *task) launch(l Launcher) {
	program, err := l(t.spec)
	switch {
	case err != nil:
		t.exitIn(0, runtime.Exit{Code: 1})
	case program == nil:
		t.exitIn(0, runtime.Exit{})
	default:
		t.program = program
	}
}

func (t *task) closeProgram() {
	if t.program != nil {
		t.program.Close()
		t.program = nil
	}
}
