package execinit

import (
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// CgroupEntry describes how the commands that init starts are created inside the task's cgroup. Init itself stays
// outside, because it would use up a small task's resources and the kernel could OOM-kill it instead of the task.
type CgroupEntry struct {
	Dir string   `json:",omitempty"` // v2: the cgroup's directory
	In  []string `json:",omitempty"` // v1: the files through which a thread joins
	Out []string `json:",omitempty"` // v1: the files through which it leaves again
}

// ForkExec starts a command in the cgroup. For v1, the calling goroutine must be locked to its thread.
func (e CgroupEntry) ForkExec(command string, args []string, attr *syscall.ProcAttr) (int, error) {
	if e.Dir != "" {
		return forkInto(e.Dir, command, args, attr)
	}
	// A child inherits the cgroup of the forking thread.
	err := joinCgroups(e.In)
	pid := 0
	if err == nil {
		pid, err = syscall.ForkExec(command, args, attr)
	}
	_ = joinCgroups(e.Out) // on failure, the thread is merely charged to the task
	return pid, err
}

// joinCgroups moves the calling thread into the cgroups of the given files.
func joinCgroups(files []string) error {
	for _, file := range files {
		if err := WriteKernelFile(file, "0"); err != nil {
			return fmt.Errorf("enter cgroup: %v", err) // not wrapped: the errno is not about the command
		}
	}
	return nil
}

func forkInto(dir, command string, args []string, attr *syscall.ProcAttr) (int, error) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("enter cgroup: open %s: %v", dir, err)
	}
	defer unix.Close(fd)
	attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, fd
	pid, err := syscall.ForkExec(command, args, attr)
	if !errors.Is(err, syscall.ENOSYS) && !errors.Is(err, syscall.E2BIG) {
		return pid, err
	}
	// Before Linux 5.7, or under a seccomp filter, init must join the cgroup permanently.
	if err := joinCgroups([]string{dir + "/cgroup.procs"}); err != nil {
		return 0, err
	}
	attr.Sys.UseCgroupFD = false
	return syscall.ForkExec(command, args, attr)
}
