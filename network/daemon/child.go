package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
)

// The file descriptors that a process inherits from the agent.
const (
	controlFD = 3 + iota // the control socket, on which agents connect
	DirFD                // the directory of the control socket
	ExtraFD              // the file that was passed to Config.Launch
)

// socketCheckInterval is how often AwaitInactive checks the socket file.
const socketCheckInterval = time.Second

// ErrNoAgent is returned by Inherit in a process that no agent has started.
var ErrNoAgent = errors.New("the agent starts it automatically")

// Child is a process's end of its control socket.
type Child struct {
	Agents   *net.UnixListener
	Socket   SocketFile
	AgentPID int // the agent that has started the process
}

// Inherit sets up a process that Config.Launch has started with the given subcommand. Process listings then show it
// as "drover-" followed by that.
func Inherit(command string) (*Child, error) {
	control, err := net.FileListener(os.NewFile(controlFD, "control"))
	agents, ok := control.(*net.UnixListener)
	if err != nil || !ok {
		return nil, ErrNoAgent
	}

	// A process started from /proc/self/exe would be named "exe". A failure is harmless.
	_ = os.WriteFile("/proc/self/comm", []byte("drover-"+command), 0)
	// This works only in release builds, which do not link libc. The process executes no programs anyway.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0)

	agentPID, err := peerPID(agents)
	if err != nil {
		return nil, fmt.Errorf("find the agent's process: %w", err)
	}
	// Listen again, so that SO_PEERCRED gives agents the PID of this process.
	if err := withFD(agents, func(fd int) error { return unix.Listen(fd, unix.SOMAXCONN) }); err != nil {
		return nil, fmt.Errorf("listen for agents: %w", err)
	}

	socket, err := findSocketFile(os.NewFile(DirFD, "directory"), command)
	if err != nil {
		return nil, err
	}
	c := &Child{Agents: agents, Socket: socket, AgentPID: agentPID}
	if c.Orphaned() {
		return nil, ErrOrphaned // the file may be the one that the next agent created for another process
	}
	return c, nil
}

// Orphaned reports whether the agent that has started the process has exited.
func (c *Child) Orphaned() bool { return os.Getppid() != c.AgentPID }

// AwaitInactive returns once the process has been replaced or removed, or can no longer be activated.
func (c *Child) AwaitInactive() error {
	for wasActive := false; ; {
		_ = pause.Aligned(context.Background(), socketCheckInterval) // fails only with its context

		orphaned := c.Orphaned() // read first, because the agent may activate the process and then die
		active := c.Socket.Active()
		if !active && (wasActive || orphaned) {
			return c.Socket.InactiveReason()
		}
		wasActive = active
	}
}
