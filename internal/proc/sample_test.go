package proc

import (
	"context"
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

func TestSamples(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	waitUntil := func(desc string, cond func(Sample) bool) (s Sample) {
		t.Helper()
		if _, err := waitfor.Eventually(t.Context(), time.Minute, 10*time.Millisecond, func(context.Context) error {
			if s = ReadSample(cmd.Process.Pid); !cond(s) {
				return fmt.Errorf("got sample %+v", s)
			}
			return nil
		}); err != nil {
			t.Fatalf("%s: %v", desc, err)
		}
		return s
	}
	waitUntil("running", func(s Sample) bool { return s.Runnable && s.CPU > 0 })
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	stopped := waitUntil("stopped", func(s Sample) bool { return s.Stopped && !s.Runnable })
	if !stopped.BusySince(Sample{}) || stopped.BusySince(stopped) {
		t.Errorf("%+v must be busy since its start, and not since it stopped", stopped)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // it was killed
	waitUntil("exited", func(s Sample) bool { return s == Sample{} })
}
