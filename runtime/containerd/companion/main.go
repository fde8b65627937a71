package companion

import (
	"fmt"
	"os"
	"os/signal"
	"path"
	"syscall"

	"github.com/drover-io/drover/internal/lossy"
	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

// InitPath is the path of the init inside a container. /dev is private to the container, so the image's files are not
// modified.
const InitPath = "/dev/drover-init"

// RootInitPath is the path of the init if the container mounts the host's /dev.
const RootInitPath = "/drover-init"

// IdleArg is the argument that makes the init run no command.
const IdleArg = "--idle"

// CopyArg is the first argument of the terminal logger. The second is the log file.
const CopyArg = shim.LoggerArg

// Main runs the helper program that args (os.Args) select and returns its exit code. handled is false if they select
// none.
func Main(args []string) (handled bool, code int) {
	switch {
	case len(args) == 0:
		return false, 0
	case args[0] == InitPath, args[0] == RootInitPath:
		return true, runInit(args[1:])
	case shim.Selected(args):
		return true, shim.Main(args)
	case path.Base(args[0]) == RuncName:
		return true, runRunc(args)
	case len(args) == 3 && path.Base(args[0]) != CopyArg && args[1] == CopyArg:
		return true, copyLogs(args[2])
	}
	return false, 0
}

// File descriptors that containerd passes to a binary:// logger.
const (
	outputFD = 3
	readyFD  = 5
)

// copyLogs appends a terminal's output to a file until the terminal is closed.
func copyLogs(file string) int {
	// Ignore signals sent to the daemon's process group, or the task's remaining output would be lost.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|syscall.O_NOFOLLOW, 0)
	if err != nil {
		fmt.Fprintln(os.Stderr, "drover: copy terminal output:", err)
		return 1
	}
	ready := os.NewFile(readyFD, "ready")
	_, _ = ready.Write([]byte{1}) // newer daemons expect a byte, older ones only EOF
	_ = ready.Close()
	if lossy.Copy(f, os.NewFile(outputFD, "terminal")) != nil {
		return 1
	}
	return 0
}
