package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
	"github.com/drover-io/drover/state"
)

// Name is the driver's name in jobs and fingerprints.
const Name = "exec"

// Isolation levels, for Config.Isolation and the attribute "driver.exec.isolation".
const (
	// IsolationAuto uses namespaces if they work.
	IsolationAuto = ""
	// IsolationNamespaces gives each task its own mount, PID, UTS and IPC namespaces. Open fails if they do not work.
	IsolationNamespaces = "namespaces"
	// IsolationNone runs each task as an ordinary process in its own session.
	IsolationNone = "none"
)

// Cgroup versions of the attribute "driver.exec.cgroups".
const (
	CgroupsV1   = "v1"
	CgroupsV2   = "v2"
	CgroupsNone = "none"
)

// Config configures the driver.
type Config struct {
	// Dir is the absolute path under which each task has a state directory. It is created with mode 0700 if it is
	// missing.
	Dir string
	// DataDir is the agent's data directory. A task with namespaces sees only its own directories below it, so it
	// cannot read other tasks' secrets, and can reach its directories even as another user. If it is empty, nothing is
	// hidden.
	DataDir string
	// Exe is the program that handles "exec-init" by calling execinit.Main. Empty means the current program.
	Exe string
	// Isolation is an Isolation constant.
	Isolation string
	// Logger receives the errors that the driver does not return. It may be nil.
	Logger hclog.Logger
	// Policy restricts tasks. It may be nil.
	Policy *Policy
}

// Driver runs tasks as native processes. It holds no process or file descriptor between calls, so it has no Close
// method.
type Driver struct {
	cfg    Config
	log    hclog.Logger
	boot   string
	mode   isolation
	groups cgroups
	locks  keylock.Set // serializes the starts and removals of each task
	// stepHook, if set by a test, is called with the name of each step of a start.
	stepHook func(name string)
}

var (
	_ runtime.Driver      = (*Driver)(nil)
	_ runtime.StateReader = (*Driver)(nil)
)

// Open detects whether namespaces and cgroups work on this node. It removes the state in cfg.Dir that an interrupted
// Start or an earlier boot left behind, and does not touch running tasks.
func Open(cfg Config) (*Driver, error) {
	if os.Getenv(execinit.Marker) != "" {
		return nil, errors.New("open exec driver: started as exec-init, but the program does not call execinit.Main")
	}
	if !filepath.IsAbs(cfg.Dir) {
		return nil, fmt.Errorf("open exec driver: state directory %q is not absolute", cfg.Dir)
	}
	if cfg.Exe == "" {
		cfg.Exe = "/proc/self/exe" // still refers to the running binary after an upgrade replaces the file
	}
	d := &Driver{cfg: cfg, log: cfg.Logger}
	if d.log == nil {
		d.log = hclog.NewNullLogger()
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open exec driver: %w", err)
	}
	var err error
	if d.boot, err = bootID(); err != nil {
		return nil, fmt.Errorf("open exec driver: %w", err)
	}
	if d.mode, err = d.probeIsolation(cfg.Isolation, probeTimeout); err != nil {
		return nil, fmt.Errorf("open exec driver: %w", err)
	}
	d.groups = probeCgroups(d.log)
	if err := errors.Join(d.adopt(), d.sweep()); err != nil {
		return nil, fmt.Errorf("open exec driver: %w", err)
	}
	return d, nil
}

// Look returns a driver that is only for listing tasks. It is safe to use while an agent is running on the directory.
func Look(cfg Config) (*Driver, error) {
	boot, err := bootID()
	return &Driver{cfg: cfg, boot: boot, log: hclog.NewNullLogger()}, err
}

// Name returns "exec".
func (d *Driver) Name() string { return Name }

// Fingerprint reports what Open detected.
func (d *Driver) Fingerprint(context.Context) runtime.Fingerprint {
	f := runtime.Fingerprint{
		Info: state.DriverInfo{Detected: true, Healthy: true, HealthDescription: d.describe()},
		Attributes: map[string]string{
			"driver.exec":           "1",
			"driver.raw_exec":       "1",
			"driver.exec.isolation": d.mode.name(),
			"driver.exec.cgroups":   d.groups.version,
		},
	}
	maps.Copy(f.Attributes, javaAttributes(cmp.Or(os.Getenv("PATH"), defaultPath)))
	return f
}

// describe returns a one-line description of the isolation and limits that tasks get.
func (d *Driver) describe() string {
	s := "no namespace isolation"
	if d.mode.namespaces {
		s = "namespace isolation"
	}
	if d.groups.version == CgroupsNone {
		return s + ", limits are not enforced (no cgroups)"
	}
	return s + ", limits enforced by cgroups " + d.groups.version
}

// sweep removes the tasks that never ran and those of earlier boots.
func (d *Driver) sweep() error {
	names, err := d.names()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, name := range names {
		if t, err := d.load(name); err == nil && t.ran() {
			continue
		}
		if err := d.destroy(ctx, name); err != nil {
			d.log.Warn("cannot clean up an unfinished start", "task", name, "error", err)
		}
	}
	return nil
}

// List returns every task that was started during this boot, whether or not it is still running.
func (d *Driver) List(ctx context.Context) ([]runtime.Found, error) {
	names, err := d.names()
	if err != nil {
		return nil, fmt.Errorf("list tasks: %w", err)
	}
	var found []runtime.Found
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("list tasks: %w", err)
		}
		t, err := d.load(name)
		if err != nil || !t.ran() {
			continue // unreadable, from another boot, or not started; Start and Remove handle it by name
		}
		f := runtime.Found{ID: t.rec.ID, Labels: t.rec.Labels}
		if p := t.process(); p != nil {
			f.Running, f.PID = true, t.hostPID()
			p.close()
		}
		found = append(found, f)
	}
	return found, nil
}

// State returns the state of a task. It waits until an init process whose agent has died starts the command or exits.
func (d *Driver) State(ctx context.Context, id runtime.TaskID) (runtime.RunState, error) {
	name, err := taskName(id)
	if err != nil {
		return runtime.RunAbsent, err
	}

	wait, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	_, running, err := d.attach(wait, name)
	if err != nil && ctx.Err() == nil && d.hasCommand(name) { // init could not write the started file to a full disk
		return runtime.RunRunning, nil
	}
	if err != nil {
		return runtime.RunAbsent, err
	}

	t, err := d.load(name)
	switch {
	case errors.Is(err, runtime.ErrNotFound):
		return runtime.RunAbsent, nil
	case err != nil:
		return runtime.RunAbsent, err
	case running:
		return runtime.RunRunning, nil
	case t.ran():
		return runtime.RunExited, nil
	default:
		return runtime.RunCreated, nil
	}
}

// hasCommand reports whether the task's init process has a child.
func (d *Driver) hasCommand(name string) bool {
	t, err := d.load(name)
	return err == nil && len(proc.Children(t.rec.PID)) > 0
}

// Signal sends sig to the task's main process.
func (d *Driver) Signal(_ context.Context, id runtime.TaskID, sig syscall.Signal) error {
	name, err := taskName(id)
	if err != nil {
		return fmt.Errorf("signal task: %w", err)
	}
	t, err := d.load(name)
	if err != nil {
		return fmt.Errorf("signal task %s: %w", name, err)
	}
	init := t.process()
	if init == nil {
		return fmt.Errorf("signal task %s: the task has exited: %w", name, runtime.ErrNotFound)
	}
	defer init.close()
	// Signal the command directly: init cannot forward SIGKILL or SIGSTOP, and killing init would lose the exit code.
	p := t.command()
	if p == nil {
		return fmt.Errorf("signal task %s: its command has exited: %w", name, runtime.ErrNotFound)
	}
	defer p.close()
	if err := p.signal(sig); err != nil {
		if errors.Is(err, syscall.ESRCH) {
			err = runtime.ErrNotFound
		}
		return fmt.Errorf("signal task %s: %w", name, err)
	}
	return nil
}

// dir returns a task's state directory.
func (d *Driver) dir(name string) string { return filepath.Join(d.cfg.Dir, name) }

// names lists the task directories.
func (d *Driver) names() ([]string, error) {
	entries, err := os.ReadDir(d.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.IsDir() && strings.Contains(e.Name(), nameSeparator) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}
