package daemon

import (
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func TestStartingAgentHoldsReloads(t *testing.T) {
	signal.Ignore(syscall.SIGHUP) // as after a restart for a new address
	held := holdReloads(cli.NewApp(strings.NewReader(""), nil, nil))

	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	select {
	case <-held:
	case <-time.After(10 * time.Second):
		t.Error("the reload was lost")
	}

	if exec.CommandContext(t.Context(), "/bin/sh", "-c", "kill -HUP $$").Run() == nil {
		t.Error("a child of the agent ignores SIGHUP")
	}
}
