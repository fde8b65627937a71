package upgradenode

import (
	"os"
	"os/signal"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

// runningBinary is this process's binary, even after its file was replaced.
const runningBinary = "/proc/self/exe"

// process identifies a process across reboots and the reuse of PIDs. Executing another binary does not change it.
type process struct {
	BootID string
	PID    int
	Start  uint64
}

// processOf returns the process with a PID, or the zero value if it has exited.
func processOf(pid int) process {
	stat, err := proc.ReadStat(pid)
	if err != nil || stat.Exited {
		return process{}
	}
	return process{BootID: bootID(), PID: pid, Start: stat.Start}
}

func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, a reboot counts as a crash
	return strings.TrimSpace(string(id))
}

func (p process) running() bool { return p.PID != 0 && processOf(p.PID) == p }

// reapInheritedChildren waits for the children that the process had before it executed this binary, such as tasks and
// containerd. They would otherwise remain as zombies, which look alive. It must be called before any child is started.
func reapInheritedChildren() {
	children := proc.Children(os.Getpid())
	if len(children) == 0 {
		return
	}

	exited := make(chan os.Signal, 1)
	signal.Notify(exited, unix.SIGCHLD)
	reaped := func(pid int) bool {
		got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
		return got == pid || err == unix.ECHILD
	}

	go func() { // ends with the last of the children
		defer signal.Stop(exited)
		for children = slices.DeleteFunc(children, reaped); len(children) > 0; {
			<-exited
			children = slices.DeleteFunc(children, reaped)
		}
	}()
}
