package containerd

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestCommandsOfTheBuiltInDaemonNeedNoDisk(t *testing.T) {
	d := &Driver{cfg: Config{DataDir: "/data", NodeID: "n"}}
	if dir := d.fifoDir(true); !strings.HasPrefix(dir, "/run/") {
		t.Errorf("the pipes are in %s", dir)
	}

	const inherited = "XDG_RUNTIME_DIR=/home/user"
	daemon := NewDaemon(DaemonConfig{Dir: d.cfg.dir()})
	env := daemon.environment([]string{inherited}, "/bin")
	if slices.Contains(env, inherited) || !slices.Contains(env, "XDG_RUNTIME_DIR="+daemon.state) {
		t.Errorf("the shims have the environment %q", env)
	}
}

func TestCommandReportsFullDisk(t *testing.T) {
	fromShim := errors.New("OCI runtime exec failed: write /tmp/runc-process1: no space left on device")
	if _, err := new(command).startError(fromShim); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want ENOSPC", err)
	}
}
