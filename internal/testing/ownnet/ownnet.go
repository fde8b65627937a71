package ownnet

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/internal/testing/need"
)

const insideEnv = "DROVER_TEST_OWN_NETWORK"

// Run re-executes the test binary in a network namespace that has only a loopback interface, and returns its exit code.
// Call it from TestMain. An unprivileged user is mapped to root in a new user namespace. If the host
// refuses the namespaces, Run reports one missing prerequisite instead of running the tests.
func Run(m *testing.M) int {
	if os.Getenv(insideEnv) != "" {
		lo, err := netlink.LinkByName("lo")
		if err == nil {
			err = netlink.LinkSetUp(lo)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "set up loopback:", err)
			return 1
		}
		return m.Run()
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), insideEnv+"=1")
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS,
		Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	var exit *exec.ExitError
	switch err := cmd.Run(); {
	case errors.As(err, &exit):
		return exit.ExitCode()
	case errors.Is(err, os.ErrPermission), errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EINVAL):
		exitWithoutNamespaces(err)
	case err != nil:
		fmt.Fprintln(os.Stderr, "run tests in a new network namespace:", err)
		return 1
	}
	return 0
}

// exitWithoutNamespaces runs a single test that reports the refusal, and exits. The package's own tests must not run,
// because they would change the host's network.
func exitWithoutNamespaces(refusal error) {
	report := testing.InternalTest{Name: "TestMain", F: func(t *testing.T) {
		need.Missing(t, "root or user namespaces for all tests of the package: "+refusal.Error())
	}}
	matchAll := func(_, _ string) (bool, error) { return true, nil }
	testing.Main(matchAll, []testing.InternalTest{report}, nil, nil)
}
