package containerd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

const (
	shimName     = "containerd-shim-runc-v2"
	startTimeout = time.Minute // a daemon with a thousand shims needs 20 s
	maxDaemonLog = 8 << 20
)

// DaemonConfig configures the built-in daemon.
type DaemonConfig struct {
	Exe    string // the Drover binary
	Dir    string // directory for images, snapshots, the log and the PID file
	NoSync bool   // for tests: faster, but loses recent changes if the node crashes
	Logger hclog.Logger
}

// Daemon is the built-in containerd: the Drover binary, re-executed in a new session. It outlives the agent, which
// finds it again by its socket and PID file. Call Ensure before using it.
type Daemon struct {
	cfg      DaemonConfig
	state    string // state directory, on a file system that is emptied at boot
	mu       sync.Mutex
	readyPID int // PID of the process that was last seen listening
}

// NewDaemon returns a Daemon without starting it.
func NewDaemon(cfg DaemonConfig) *Daemon {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	return &Daemon{cfg: cfg, state: stateDir(cfg.Dir)}
}

// stateDir returns the state directory for a data directory. The path is always short, because a socket path is limited
// to 107 bytes.
func stateDir(dir string) string {
	abs, err := filepath.Abs(dir)
	if err != nil {
		abs = dir
	}
	sum := sha256.Sum256([]byte(abs))
	return filepath.Join("/run/drover", hex.EncodeToString(sum[:5]))
}

// Address returns the path of the daemon's socket.
func (d *Daemon) Address() string { return filepath.Join(d.state, "containerd.sock") }

// ExitsDir returns the directory in which the built-in shims record container exits.
func (d *Daemon) ExitsDir() string { return exitsDir(d.Address()) }

// exitsDir returns the exits directory next to a socket, so that the driver can find it from the address alone.
func exitsDir(address string) string { return filepath.Join(filepath.Dir(address), "exits") }

// LogFile returns the path of the daemon's log.
func (d *Daemon) LogFile() string { return filepath.Join(d.cfg.Dir, "containerd.log") }

func (d *Daemon) pidFile() string { return filepath.Join(d.cfg.Dir, "containerd.pid") }

// sparePIDFile is used if pidFile cannot be written. Only a running daemon can remove a container that fills the disk.
func (d *Daemon) sparePIDFile() string { return filepath.Join(d.state, "containerd.pid") }

// PID returns the daemon's process ID, or 0 if it is not running.
func (d *Daemon) PID() int {
	return cmp.Or(runningPID(d.sparePIDFile()), runningPID(d.pidFile()))
}

func runningPID(file string) int {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	f := strings.Fields(string(b))
	if len(f) != 3 {
		return 0
	}
	if boot, err := readBootID(); err != nil || boot != f[2] {
		return 0
	}
	pid, err := strconv.Atoi(f[0])
	if err != nil || pid <= 1 {
		return 0
	}
	start, state, err := processStart(pid)
	if err != nil || strconv.FormatUint(start, 10) != f[1] {
		return 0
	}
	if state == 'Z' { // a zombie child of this process, which must reap it
		_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil)
		return 0
	}
	return pid
}

// Ensure starts the daemon if it is not running and waits until it responds. waited reports whether the daemon was not
// ready immediately.
func (d *Daemon) Ensure(ctx context.Context) (waited bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	pid := d.PID()
	if pid != 0 && pid == d.readyPID {
		return false, nil
	}
	if err := d.killDisplaced(ctx); err != nil {
		return true, fmt.Errorf("stop the built-in containerd of a replaced directory: %w", err)
	}
	if d.PID() != 0 && isListening(d.Address()) {
		if err := d.killDuplicates(ctx); err != nil {
			d.cfg.Logger.Warn("cannot stop a second built-in containerd", "error", err) // it is idle
		}
		d.readyPID = d.PID()
		return false, nil
	}

	if err := d.startOnce(ctx); err != nil {
		return true, fmt.Errorf("start the built-in containerd: %w", err)
	}
	return true, d.waitReady(ctx)
}

// startOnce starts the daemon unless it is running. A lock file keeps another process from starting a second daemon,
// which would wait forever for the first one's database.
func (d *Daemon) startOnce(ctx context.Context) error {
	if err := os.MkdirAll(d.cfg.Dir, 0o700); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(d.cfg.Dir, "containerd.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close() // releases the lock
	for {
		err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return fmt.Errorf("lock %s: %w", lock.Name(), err)
		}
		if err := pause.For(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("lock %s: %w", lock.Name(), err)
		}
	}
	if d.PID() != 0 {
		return nil
	}
	if running := d.processes(); len(running) > 0 { // an agent died before it wrote the PID file
		return d.writePID(running[0].pid)
	}
	return d.start()
}

// processes returns the daemons that run for this directory. A task can imitate their command line, but cannot enter
// their working directory.
func (d *Daemon) processes() []processID {
	var found []processID
	for _, pid := range proc.All() {
		if !isDaemonCommand(pid) || !sameFile(fmt.Sprintf("/proc/%d/cwd", pid), d.cfg.Dir) {
			continue
		}

		session, _ := unix.Getsid(pid) // a child of the daemon looks like it until the child executes its program
		if start, _, err := processStart(pid); err == nil && session == pid {
			found = append(found, processID{pid, start})
		}
	}
	return found
}

// isDaemonCommand reports whether a process has the command line of a built-in daemon.
func isDaemonCommand(pid int) bool {
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if it has exited
	return strings.Contains(string(cmdline), "\x00containerd\x00--config\x00")
}

// killDuplicates kills the daemons that older agents started in addition to the one that listens.
func (d *Daemon) killDuplicates(ctx context.Context) error {
	running := d.processes()
	if len(running) < 2 {
		return nil
	}
	listener, err := peerPID(d.Address())
	if err != nil {
		return err
	}

	errs := []error{d.writePID(listener)}
	for _, p := range running {
		if p.pid != listener {
			errs = append(errs, p.kill(ctx))
		}
	}
	return errors.Join(errs...)
}

// waitReady waits until the daemon responds. If the daemon exits instead, the error quotes the last line of its log.
func (d *Daemon) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		if isListening(d.Address()) && isResponding(ctx, d.Address()) {
			return nil
		}
		if d.PID() == 0 {
			return fmt.Errorf("the built-in containerd exited during startup; the last line of %s is: %s", d.LogFile(),
				lastLine(d.LogFile()))
		}
		if err := pause.For(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("the built-in containerd is not responding at %s, see %s: %w", d.Address(), d.LogFile(),
				err)
		}
	}
}

func isResponding(ctx context.Context, address string) bool {
	cl, err := newClient(address)
	if err != nil {
		return false
	}
	_, err = cl.Version(ctx)
	return errors.Join(err, cl.Close()) == nil
}

// shimLink returns the path of the link through which the daemon of a directory starts shims.
func shimLink(dir string) string { return filepath.Join(dir, "bin", shimName) }

func (d *Daemon) configFile() string { return filepath.Join(d.cfg.Dir, "containerd.toml") }

// writeFiles creates what the daemon needs to start.
func (d *Daemon) writeFiles() error {
	bin := filepath.Dir(shimLink(d.cfg.Dir))
	for _, dir := range []string{d.cfg.Dir, bin, filepath.Join(d.cfg.Dir, "root"), d.state, d.ExitsDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := replaceLink(d.cfg.Exe, shimLink(d.cfg.Dir)); err != nil {
		return err
	}
	return writeFile(d.configFile(), d.config())
}

func (d *Daemon) start() error {
	if err := d.writeFiles(); err != nil {
		return err
	}
	log, err := os.OpenFile(d.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(d.cfg.Exe, "containerd", "--config", d.configFile(), "--root", filepath.Join(d.cfg.Dir, "root"),
		"--state", filepath.Join(d.state, "state"), "--address", d.Address(), "--log-level", "warn")
	cmd.Dir = d.cfg.Dir
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = d.environment(os.Environ(), filepath.Dir(shimLink(d.cfg.Dir)))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	pid := cmd.Process.Pid
	if err := d.writePID(pid); err != nil {
		return errors.Join(err, cmd.Process.Kill(), ignoreState(cmd.Process.Wait()))
	}
	d.cfg.Logger.Info("started the built-in containerd", "pid", pid, "address", d.Address(), "log", d.LogFile())
	return cmd.Process.Release() // Daemon.PID reaps it if it exits before the agent
}

func (d *Daemon) writePID(pid int) error {
	boot, err := readBootID()
	if err != nil {
		return err
	}
	start, _, err := processStart(pid)
	if err != nil {
		return err
	}

	text := fmt.Sprintf("%d %d %s\n", pid, start, boot)
	if err := writeFile(d.pidFile(), text); err != nil {
		d.cfg.Logger.Warn("cannot write the PID file of containerd", "error", err, "instead", d.sparePIDFile())
		return writeFile(d.sparePIDFile(), text)
	}
	return nil
}

func ignoreState(_ *os.ProcessState, err error) error { return err }

// environment returns the daemon's environment, with a PATH that has the built-in shim first and runc's usual
// directories last.
func (d *Daemon) environment(from []string, bin string) []string {
	path := bin
	// Shims write the spec of each command to the runtime directory, or else to /tmp, whose disk may be full.
	env := []string{shim.ExitNoteDirEnv + "=" + d.ExitsDir(), "XDG_RUNTIME_DIR=" + d.state}
	for _, kv := range from {
		switch key, value, _ := strings.Cut(kv, "="); {
		case key == "PATH":
			path += ":" + value
		case !isAgentVar(key):
			env = append(env, kv)
		}
	}
	return append(env, "PATH="+path+":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
}

// isAgentVar reports whether an environment variable is meant only for the agent: its settings, its secrets, or
// systemd's.
func isAgentVar(key string) bool {
	for _, prefix := range []string{"DROVER_", "NOMAD_", "LISTEN_", "NOTIFY_SOCKET", "WATCHDOG_", "XDG_RUNTIME_DIR"} {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

// config returns the daemon's complete configuration. The file in /etc/containerd belongs to the host's daemon.
func (d *Daemon) config() string {
	// The daemon has no endpoint for metrics, so collecting them would only take memory.
	text := `version = 3
disabled_plugins = ['io.containerd.metrics.v1.grpc-prometheus', 'io.containerd.metrics.v1.grpc-otel']

[plugins.'io.containerd.monitor.task.v1.cgroups']
no_prometheus = true
`
	text += "\n[plugins.'io.containerd.shim.v1.manager']\nsocket_dir = '" + filepath.Join(d.state, "s") + "'\n"
	// A starting daemon kills the containers of a shim that does not respond in time. The default of 5 s is too short
	// for a machine under load.
	text += "\n[timeouts]\n'io.containerd.timeout.shim.load' = '1m'\n"
	if d.cfg.NoSync {
		text += "\n[plugins.'io.containerd.metadata.v1.bolt']\nno_sync = true\n"
	}
	return text
}

// Stop stops the daemon and leaves its containers running. It is for tests and the demo; a stopping agent does not call
// it.
func (d *Daemon) Stop(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	pid := d.PID()
	if pid == 0 {
		return nil
	}
	if err := unix.Kill(pid, unix.SIGTERM); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("stop containerd process %d: %w", pid, err)
	}
	for d.PID() != 0 {
		if err := pause.For(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("wait for containerd process %d to exit: %w", pid, err)
		}
	}
	return nil
}

// Purge removes the daemon's state directory. The daemon must be stopped and have no containers.
func (d *Daemon) Purge() error {
	if pid := d.PID(); pid != 0 {
		return fmt.Errorf("remove containerd state: process %d is still running", pid)
	}
	return os.RemoveAll(d.state)
}

func replaceLink(target, path string) error {
	if old, _ := os.Readlink(path); old == target { // the disk may be full
		return nil
	}

	tmp := path + ".tmp"
	if err := os.Remove(tmp); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.Symlink(target, tmp); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}

func lastLine(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return lines[len(lines)-1]
}
