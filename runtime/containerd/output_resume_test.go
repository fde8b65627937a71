package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

func TestOutputResumesAfterAFailedWrite(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		d := h.driver(t, "n-output")
		spec := h.task(t, d, "sleep")
		spec.Stdout, spec.Stderr = privateLog(spec.Stdout), privateLog(spec.Stderr)
		pid := start(t, d, spec).PID
		stdout, stderr := fmt.Sprintf("/proc/%d/fd/1", pid), fmt.Sprintf("/proc/%d/fd/2", pid)
		s, ctx, err := d.session(t.Context())
		must(err)

		r := &d.output
		must(r.resumeAll(ctx, s))
		for pipe := range r.copying.Range {
			t.Errorf("%s has a second reader", pipe)
		}

		shims, err := findShims(s.address, d.cfg.Namespace)
		must(err)
		shim := shims[slices.IndexFunc(shims, func(s shimProcess) bool {
			return s.ours && allocOf(s.container) == spec.ID.AllocID
		})]
		var limit unix.Rlimit
		must(unix.Prlimit(shim.pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Max: unix.RLIM_INFINITY}, &limit))

		if builtIn := sameFile(fmt.Sprintf("/proc/%d/exe", shim.pid), daemonBinary(t)); builtIn {
			must(os.WriteFile(stdout, make([]byte, 1<<20), 0)) // more than the pipes hold
			must(unix.Prlimit(shim.pid, unix.RLIMIT_FSIZE, &limit, nil))
			must(os.WriteFile(stdout, []byte("kept\n"), 0))
			waitfor.Until(t, "it continues", func() bool { return strings.HasSuffix(read(t, spec.Stdout), "kept\n") })
			return
		}

		failWrite := func(pipe, log string) {
			must(unix.Prlimit(shim.pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Max: unix.RLIM_INFINITY}, nil))
			must(os.WriteFile(pipe, []byte("lost\n"), 0))
			waitfor.Until(t, "the log is closed", func() bool {
				return openFilesOf(shim.pid)[filepath.Base(log)] == ""
			})
			must(unix.Prlimit(shim.pid, unix.RLIMIT_FSIZE, &limit, nil))
		}

		moved := filepath.Join(spec.Dirs.Local, filepath.Base(spec.Stdout))
		must(os.Rename(spec.Stdout, moved))
		failWrite(stdout, spec.Stdout)
		waitfor.Until(t, "the driver notices", func() bool { return d.outputFailure() != nil })
		if err := d.Tidy(ctx); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("without the log file, Tidy returned %v", err)
		}
		must(os.Rename(moved, spec.Stdout))

		waitfor.Until(t, "the failure ends", func() bool {
			r.check(ctx, s)
			return d.Tidy(ctx) == nil
		})
		must(os.WriteFile(stdout, []byte("kept\n"), 0))
		waitfor.Until(t, "the output is copied", func() bool { return read(t, spec.Stdout) == "kept\n" })

		t.Log("the task exits before the next check")
		failWrite(stderr, spec.Stderr)
		must(errors.Join(os.WriteFile(stderr, []byte("last\n"), 0), unix.Kill(pid, unix.SIGKILL)))
		must(d.Remove(ctx, spec.ID))
		waitfor.Until(t, "its last output is copied", func() bool { return read(t, spec.Stderr) == "last\n" })
	})
}

func TestResumedOutputAvoidsTheSharedDirectory(t *testing.T) {
	for _, path := range []string{"/id/alloc/logs/t.stdout", "/id/.t.stdout"} {
		if got := privateLog(path); got != "/id/.t.stdout" {
			t.Errorf("%s: got %s", path, got)
		}
	}
}
