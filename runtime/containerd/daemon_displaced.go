package containerd

import (
	"context"
	"fmt"
	"os"
)

// killDisplaced kills a daemon that listens at this daemon's address, but was started in a directory that has since
// been replaced, for example by a mount. Its database does not describe the files that are now at its paths, so its
// garbage collector would delete them. Its containers keep running.
func (d *Daemon) killDisplaced(ctx context.Context) error {
	pid, err := peerPID(d.Address())
	if err != nil || !isDaemonCommand(pid) {
		return nil // no daemon is listening
	}
	start, _, err := processStart(pid)
	if err != nil {
		return nil // it has exited
	}

	cwd := fmt.Sprintf("/proc/%d/cwd", pid)
	if _, err := os.Stat(cwd); err != nil || sameFile(cwd, d.cfg.Dir) {
		return nil
	}
	d.cfg.Logger.Warn("restarting the built-in containerd: its directory was replaced", "pid", pid)
	return processID{pid, start}.kill(ctx)
}
