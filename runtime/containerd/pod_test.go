package containerd

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/internal/pod"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

func TestFilesOfAPodOutliveItsContainers(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		d := h.driver(t, "pod")
		newPod := func() runtime.TaskSpec {
			spec := h.task(t, d)
			spec.Pod, spec.User = &state.Pod{}, "1234"
			spec.Config["readonly_rootfs"] = true
			spec.Config["mount"] = []any{map[string]any{"type": "tmpfs", "target": "/memory"}}
			t.Cleanup(func() { _ = safefs.RemoveTree(filepath.Join(podOf(spec).Root, pod.Dir)) })
			return spec
		}
		probe := func(spec runtime.TaskSpec, args ...string) (runtime.Exit, string) {
			spec.Config["args"] = anys(args)
			defer h.remove(t, d, spec.ID)
			return run(t, d, spec)
		}

		for file, kept := range map[string]bool{"/dev/shm/f": true, "/memory/f": true, "/dev/termination-log": false} {
			spec := newPod()
			if exit, out := probe(spec, "write", file, "content"); !exit.Success() {
				t.Errorf("cannot write %s: %s", file, out)
			}
			if _, out := probe(spec, "cat", file); strings.Contains(out, "content") != kept {
				t.Errorf("after a restart, %s has %q, want kept = %t", file, out, kept)
			}
			if _, out := probe(newPod(), "cat", file); strings.Contains(out, "content") {
				t.Errorf("another pod sees %s", file)
			}
		}
	})
}
