package shim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// runcTimeout limits the calls of runc that no client can cancel.
	runcTimeout = 2 * time.Minute
	// exitDrainTimeout is how long the report of an exit waits for the container's last output.
	exitDrainTimeout = 2 * time.Second
)

type container struct {
	server      *server
	id, bundle  string
	runc        runc
	main        *process
	cgroup      cgroup
	memberships string        // /proc/PID/cgroup before the start; a program such as systemd then moves itself
	pidfd       *os.File      // of the main process; nil before Linux 5.3
	created     chan struct{} // closed when the creation has succeeded or failed
	deleted     bool          // guarded by main.mu

	mu       sync.Mutex
	commands map[string]*process // by exec ID
}

// newContainer decodes a CreateTaskRequest.
func newContainer(s *server, r message) *container {
	c := &container{server: s, id: r.string(targetID), bundle: r.string(createBundle), commands: map[string]*process{},
		created: make(chan struct{})}
	c.runc = runc{children: s.children, namespace: s.namespace, binary: r.unpack(createOptions).string(optionsBinary)}
	c.main = newProcess(c, "", r.bool(createTerminal),
		[3]string{r.string(createStdin), r.string(createStdout), r.string(createStderr)})
	return c
}

// create creates the container and returns a CreateTaskResponse.
func (c *container) create(ctx context.Context, mounts []message) (message, error) {
	defer close(c.created)
	c.main.mu.Lock()
	defer c.main.mu.Unlock()

	if err := c.setUp(ctx, mounts); err != nil { // the daemon calls cleanUp next
		c.main.abandon()
		warn(unmountRootFS(c.bundle + "/rootfs"))
		c.server.remove(c)
		return nil, err
	}

	c.cgroup = findCgroup(cgroupRoot, c.memberships)
	c.main.watch()
	return message{}.withInt(createdPID, c.main.pid()), nil
}

func (c *container) setUp(ctx context.Context, mounts []message) error {
	if err := os.WriteFile(c.bundle+runtimeFile, []byte(c.runc.binary), 0o600); err != nil {
		return err
	}
	if len(mounts) == 0 && exists(heldFile(c.id)) {
		return c.adopt(ctx)
	}

	for _, m := range mounts {
		if err := mountRootFS(m, c.bundle+"/rootfs"); err != nil {
			return fmt.Errorf("mount root file system: %w", err)
		}
	}
	if err := c.main.spawn(ctx, "create", "--bundle", c.bundle); err != nil {
		return err
	}

	memberships, err := os.ReadFile("/proc/" + strconv.Itoa(c.main.pid()) + "/cgroup")
	warn(err) // it has been killed, which watch reports
	c.memberships = string(memberships)

	if fd, err := unix.PidfdOpen(c.main.pid(), 0); err == nil {
		c.pidfd = os.NewFile(uintptr(fd), "pidfd")
	}
	return nil
}

// call handles the requests for an existing container.
func (c *container) call(ctx context.Context, method string, r message) (message, error) {
	switch method {
	case "State", "Start", "Wait", "Kill", "ResizePty", "CloseIO", "Delete":
		p := c.process(r.string(targetExecID))
		if p == nil {
			return nil, statusError{codeNotFound, "process " + r.string(targetExecID) + " does not exist"}
		}
		return p.call(ctx, method, r)
	case "Exec":
		return nil, c.addCommand(r)
	case "Stats":
		return (&cgroupReader{cgroup: c.cgroup}).appendStats(nil)
	case "Pids":
		return c.pids(ctx)
	}

	c.main.mu.Lock()
	defer c.main.mu.Unlock()
	switch method {
	case "Pause":
		return nil, c.change(ctx, "pause", statusRunning, statusPaused)
	case "Resume":
		return nil, c.change(ctx, "resume", statusPaused, statusRunning)
	case "Update":
		return nil, c.update(ctx, r.unpack(updateResources))
	default:
		return nil, statusError{codeUnimplemented, "method " + method}
	}
}

func (c *container) process(execID string) *process {
	if execID == "" {
		return c.main
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	return c.commands[execID]
}

// addCommand handles an ExecProcessRequest. The command runs after Start.
func (c *container) addCommand(r message) error {
	p := newProcess(c, r.string(targetExecID), r.bool(execTerminal),
		[3]string{r.string(execStdin), r.string(execStdout), r.string(execStderr)})
	p.spec = r.unpack(execSpec)

	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case isClosed(c.main.gone):
		return errNotRunning
	case p.execID == "" || c.commands[p.execID] != nil:
		return statusError{codeAlreadyExists, "process " + p.execID}
	}
	c.commands[p.execID] = p
	return nil
}

// change runs a command of runc that changes the status. It continues if the daemon dies, because the status would
// otherwise be unknown. The caller holds main.mu.
func (c *container) change(ctx context.Context, command string, from, to int) error {
	if c.main.status != from || isClosed(c.main.gone) {
		return statusError{codeFailedPrecondition, "cannot " + command + " the container in its current state"}
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runcTimeout)
	defer cancel()
	if err := c.runc.run(ctx, command, c.id); err != nil {
		return err
	}
	c.main.status = to
	if from == statusCreated {
		c.offerHandles()
	}
	return nil
}

func (c *container) update(ctx context.Context, resources []byte) error {
	if isClosed(c.main.gone) {
		return errNotRunning
	}
	input, err := memoryFile(resources)
	if err != nil {
		return err
	}
	defer input.Close()

	return c.runc.run(ctx, "update", "--resources", procPath(input), c.id)
}

// pids returns a PidsResponse.
func (c *container) pids(ctx context.Context) (message, error) {
	output, err := memoryFile(nil)
	if err != nil {
		return nil, err
	}
	defer output.Close()
	if err := c.runc.runWith(ctx, [3]*os.File{1: output}, "ps", "--format", "json", c.id); err != nil {
		return nil, err
	}

	var pids []int
	data, err := os.ReadFile(procPath(output))
	if err == nil {
		err = json.Unmarshal(data, &pids)
	}

	var m message
	for _, pid := range pids {
		m = m.with(pidsProcesses, message{}.withInt(processPID, pid))
	}
	return m, err
}

func (c *container) kill(ctx context.Context, sig unix.Signal, all bool) error {
	args := []string{"kill"}
	if all {
		args = append(args, "--all")
	}
	err := c.runc.run(ctx, append(args, c.id, strconv.Itoa(int(sig)))...)
	if err == nil {
		return nil
	}

	signs := []string{"not running", "already finished", "no such process", "does not exist"} // runc has no codes
	if slices.ContainsFunc(signs, func(s string) bool { return strings.Contains(strings.ToLower(err.Error()), s) }) {
		return errExited
	}
	return err
}

// finish does what must precede the report that the main process has exited.
func (c *container) finish() {
	if dir := os.Getenv(ExitNoteDirEnv); dir != "" {
		oom := (&cgroupReader{cgroup: c.cgroup}).oomKills() > 0
		warn(WriteExitNote(dir, c.id, ExitNote{Code: uint32(c.main.code), At: c.main.exitedAt.UTC(), OOM: oom}))
	}

	// The kernel kills the other processes only if the container has its own PID namespace.
	spec, err := readSpec(c.bundle)
	if err != nil || !slices.Contains(spec.Linux.Namespaces, namespaceSpec{Type: "pid"}) {
		ctx, cancel := context.WithTimeout(context.Background(), runcTimeout)
		defer cancel()
		if err := c.kill(ctx, unix.SIGKILL, true); !errors.Is(err, errExited) {
			warn(err)
		}
	}

	c.main.streams.drain(exitDrainTimeout)
}

// delete removes a container whose main process has exited. The caller holds main.mu.
func (c *container) delete(ctx context.Context) error {
	if c.deleted { // by a concurrent request; the ID may be in use again
		return errNoContainer
	}
	if err := c.runc.run(ctx, "delete", "--force", c.id); err != nil {
		return err
	}
	c.main.streams.drainAndClose()
	if err := unmountRootFS(c.bundle + "/rootfs"); err != nil {
		return err
	}

	c.mu.Lock()
	commands := slices.Collect(maps.Values(c.commands))
	c.mu.Unlock()
	for _, p := range commands {
		_, _ = p.call(ctx, "Delete", nil) // one that is still exiting releases its streams itself
	}

	_ = os.Remove(c.bundle + runtimeFile) // only saves cleanUp a call of runc
	closeAll(c.pidfd)
	c.deleted = true
	c.server.remove(c)
	return nil
}
