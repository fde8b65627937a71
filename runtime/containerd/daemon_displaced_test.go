package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestDaemonOfReplacedDirectoryIsReplaced(t *testing.T) {
	needRoot(t)
	cfg := DaemonConfig{Exe: daemonBinary(t), Dir: filepath.Join(newHost(t).dir, "containerd"), NoSync: true}
	d := NewDaemon(cfg)
	t.Cleanup(func() { noError(t, errors.Join(d.Stop(context.Background()), d.Purge())) })
	_, err := d.Ensure(t.Context())
	noError(t, err)
	old := processID{pid: d.PID()}
	old.start, _, err = processStart(old.pid)
	noError(t, err)
	t.Cleanup(func() { noError(t, old.kill(context.Background())) })

	noError(t, os.Rename(cfg.Dir, cfg.Dir+".old"))
	_, err = NewDaemon(cfg).Ensure(t.Context())
	noError(t, err)

	pid, err := peerPID(d.Address())
	noError(t, err)
	if old.running() || !sameFile(fmt.Sprintf("/proc/%d/cwd", pid), cfg.Dir) {
		t.Errorf("process %d is listening; the old process %d is running: %v", pid, old.pid, old.running())
	}
}
