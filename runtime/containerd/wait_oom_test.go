package containerd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/runtime/containerd/internal/shim"
)

func TestOOMIsKnownWithoutDaemon(t *testing.T) {
	s := &session{address: filepath.Join(t.TempDir(), "containerd.sock"), embedded: true}
	noError(t, os.Mkdir(exitsDir(s.address), 0o700))
	noError(t, shim.WriteExitNote(exitsDir(s.address), "leaked", shim.ExitNote{Code: 137, OOM: true}))
	noError(t, shim.WriteExitNote(exitsDir(s.address), "killed", shim.ExitNote{Code: 137}))

	for container, want := range map[string]bool{"leaked": true, "killed": false, "unknown": false} {
		if got := s.notedOOM(container); got != want {
			t.Errorf("notedOOM(%s) = %v, want %v", container, got, want)
		}
	}
}
