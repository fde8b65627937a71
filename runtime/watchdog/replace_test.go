package watchdog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

func TestReplace(t *testing.T) {
	next := filepath.Join(t.TempDir(), "drover")
	content, err := os.ReadFile("/proc/self/exe")
	if err := errors.Join(err, os.WriteFile(next, content, 0o700)); err != nil {
		t.Fatal(err)
	}

	forEachVersion(t, func(t *testing.T, r rig) {
		r.renew(0)
		signaled, old := r.run(), r.pid()
		if err := r.Replace(t.Context()); err != nil || r.pid() != old {
			t.Fatalf("a current process was replaced: %v", err)
		}

		r.exe = "/no/such/binary"
		if err := r.Replace(t.Context()); err == nil || r.pid() != old {
			t.Fatalf("the process was killed without a successor: %v", err)
		}

		r.exe = next
		if err := r.Replace(t.Context()); err != nil || !sameFile(fmt.Sprintf("/proc/%d/exe", r.pid()), next) {
			t.Fatalf("the process was not replaced: %v", err)
		}
		dir, err := os.Open(r.cfg.Dir)
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		if unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil || signaled() {
			t.Fatal("the new process lacks the lock, or has signaled the task")
		}

		r.renew(time.Hour)
		waitfor.Until(t, "the task is signaled", signaled)
	})
}
