package exec

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/exec/execinit"
)

// isolation selects the namespaces in which a task's init process starts.
type isolation struct {
	namespaces bool
	userns     bool // for an unprivileged agent: also a user namespace that maps the user to itself
}

func (m isolation) name() string {
	if m.namespaces {
		return IsolationNamespaces
	}
	return IsolationNone
}

// attributes returns the process attributes of init, which gets its own session so that it outlives the agent.
func (m isolation) attributes() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Setsid: true}
	if m.namespaces {
		a.Cloneflags = unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC
	}
	if m.userns {
		a.Cloneflags |= unix.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}}
		// A non-root user loses the new namespace's capabilities on exec. Init needs this one to mount, and drops it
		// before it starts the command.
		a.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN}
	}
	return a
}

// probeTimeout limits one attempt of probeIsolation. An attempt takes milliseconds, but a slow machine that has just
// booted must first load the binary from disk.
const probeTimeout = 3 * time.Minute

var errProbeTimeout = errors.New("a test process did not start")

// probeIsolation returns the strongest requested mode that works. It tries each one, because the UID does not tell:
// root may be confined to a user namespace, and other users may have more or fewer privileges than expected.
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
		if errors.Is(err, errProbeTimeout) { // a timeout is inconclusive, so do not fall back to a weaker mode
			break
		}
		d.log.Debug("isolation mode is not usable on this node", "namespaces", m.namespaces, "userns", m.userns,
			"error", err)
	}
	return isolation{}, err
}

// tryIsolation starts an init process that performs the setup and exits without running a command.
func (d *Driver) tryIsolation(m isolation, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer func() {
		if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
			err = fmt.Errorf("%w within %s; check whether the machine is overloaded", errProbeTimeout, timeout)
		}
	}()
	in, err := startInit(d.cfg.Exe, "probe", m, nil, nil, nil, nil, nil)
	if err != nil {
		return err
	}
	defer in.close()
	defer in.kill(ctx)
	if err := in.ready(ctx); err != nil {
		return err
	}
	probe := execinit.StartRequest{Probe: true, Namespaces: m.namespaces, Hide: d.cfg.DataDir}
	if err := in.send(ctx, probe); err != nil {
		return err
	}
	_, err = in.report(ctx)
	return err
}
