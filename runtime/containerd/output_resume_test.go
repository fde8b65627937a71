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
		spec.Stdout = privateLog(spec.Stdout)
		stdout := fmt.Sprintf("/proc/%d/fd/1", start(t, d, spec).PID)
		s, ctx, err := d.session(t.Context())
		must(err)

		r := &outputResumer{d: d}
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
			eventually(t, "it continues", func() bool { return strings.HasSuffix(read(t, spec.Stdout), "kept\n") })
			return
		}

		must(os.WriteFile(stdout, []byte("lost\n"), 0))
		name := filepath.Base(spec.Stdout)
		eventually(t, "the shim closes the log", func() bool { return openFilesOf(shim.pid)[name] == "" })
		must(unix.Prlimit(shim.pid, unix.RLIMIT_FSIZE, &limit, nil))

		must(os.Rename(spec.Stdout, spec.Stdout+".moved"))
		r.check(ctx, s)
		if err := d.Tidy(ctx); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("without the log file, Tidy returned %v", err)
		}
		must(os.Rename(spec.Stdout+".moved", spec.Stdout))

		r.check(ctx, s)
		must(errors.Join(os.WriteFile(stdout, []byte("kept\n"), 0), d.Tidy(ctx)))
		eventually(t, "the output is copied", func() bool { return read(t, spec.Stdout) == "kept\n" })
	})
}

func TestResumedOutputAvoidsTheSharedDirectory(t *testing.T) {
	for _, path := range []string{"/id/alloc/logs/t.stdout", "/id/.t.stdout"} {
		if got := privateLog(path); got != "/id/.t.stdout" {
			t.Errorf("%s: got %s", path, got)
		}
	}
}
