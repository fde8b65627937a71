package exec

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// isolation is what a task's init process is started with.
type isolation struct {
	namespaces bool
	userns     bool // by an unprivileged user: a user namespace around them that maps this user to itself
}

func (m isolation) name() string {
	if m.namespaces {
		return IsolationNamespaces
	}
	return IsolationNone
}

// attributes are those of the init process. It gets its own session and nothing that ends with the agent.
func (m isolation) attributes() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Setsid: true}
	if m.namespaces {
		a.Cloneflags = unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC
	}
	if m.userns {
		a.Cloneflags |= unix.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}}
		// Execution by another user than 0 drops what the new namespace gave; init needs it to mount, and lowers it
		// again before it starts the command.
		a.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
	}
	return a
}

// probeTimeout bounds one try of probeIsolation. It takes milliseconds, but a slow machine that has just booted must
// first load the program from its disk.
const probeTimeout = 3 * time.Minute

var errProbeTimeout = errors.New("a test process did not start")

// probeIsolation finds out what works by trying: user 0 may be 0 in a user namespace only, and others may be allowed
// more than it seems, or less.
func (d *Driver) probeIsolation(want string, timeout time.Duration) (isolation, error) {
	modes := []isolation{{namespaces: true}, {namespaces: true, userns: true}}
	if os.Geteuid() == 0 {
		modes = modes[:1]
	}
	switch want {
	case IsolationAuto:
		modes = append(modes, isolation{})
	case IsolationNone:
		modes = []isolation{{}}
	case IsolationNamespaces:
	default:
		return isolation{}, fmt.Errorf("unknown isolation %q: want %q, %q or empty", want, IsolationNamespaces,
			IsolationNone)
	}
	var err error
	for _, m := range modes {
		if err = d.tryIsolation(m, timeout); err == nil {
			return m, nil
		}
		if errors.Is(err, errProbeTimeout) { // says nothing about what works, so a weaker mode is no answer
			break
		}
		d.log.Debug("isolation does not work here", "namespaces", m.namespaces, "userns", m.userns, "error", err)
	}
	return isolation{}, err
}

// tryIsolation starts an init process that sets everything up and starts nothing.
func (d *Driver) tryIsolation(m isolation, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer func() {
		if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
			err = fmt.Errorf("%w within %s; check whether the machine is overloaded", errProbeTimeout, timeout)
		}
	}()
	dir, err := os.Open(d.cfg.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	in, err := startInit(d.cfg.Exe, "probe", m, nil, dir, nil, nil, nil)
	if err != nil {
		return err
	}
	defer in.close()
	defer in.kill(ctx)
	if err := in.ready(ctx); err != nil {
		return err
	}
	if err := in.send(ctx, order{Probe: true, Namespaces: m.namespaces, Hide: d.cfg.DataDir}); err != nil {
		return err
	}
	_, err = in.report(ctx)
	return err
}
