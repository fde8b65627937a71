package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
)

const (
	initArg   = "testbed-init" // argv[1] of a machine's init
	insideEnv = "DROVER_TESTBED_INSIDE"
)

// ErrNoNamespaces is returned when the kernel does not let this user create namespaces.
var ErrNoNamespaces = errors.New("namespaces are not available")

// Main must be called first by a program that uses the package. In the outer process it re-executes the program inside
// the bridge's namespace and exits with the child's exit code. In that child it returns immediately. If wantInside is
// false, Main creates no namespace; this is for subcommands that need none.
func Main(wantInside bool) error {
	if len(os.Args) > 1 && os.Args[1] == initArg {
		os.Exit(runInit())
	}
	if !wantInside || os.Getenv(insideEnv) != "" {
		return nil
	}
	code, err := runInside()
	if err != nil {
		return err
	}
	os.Exit(code)
	return nil
}

// Inside reports whether this process runs in the bridge's namespace.
func Inside() bool { return os.Getenv(insideEnv) != "" }

func runInside() (int, error) {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", insideEnv, os.Getuid()))
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	cmd.SysProcAttr = attr
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt, syscall.SIGTERM) // the child gets the terminal's signals too, and cleans up
	defer signal.Stop(interrupts)
	runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("%w: start inside a network namespace: %w", ErrNoNamespaces, err)
	}
	err := cmd.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return max(exit.ExitCode(), 1), nil
	}
	return 0, err
}

// OuterUID returns the UID of the user who started the program, even inside a user namespace.
func OuterUID() int {
	var uid int
	if _, err := fmt.Sscan(os.Getenv(insideEnv), &uid); err != nil {
		return os.Getuid()
	}
	return uid
}
