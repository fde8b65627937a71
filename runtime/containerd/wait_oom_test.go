package containerd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/runtime/containerd/exitnote"
)

func TestOOMIsKnownWithoutDaemon(t *testing.T) {
	s := &session{address: filepath.Join(t.TempDir(), "containerd.sock"), embedded: true}
	noError(t, os.Mkdir(exitsDir(s.address), 0o700))
	noError(t, exitnote.Write(exitsDir(s.address), "leaked", exitnote.Note{Code: 137, OOM: true}))
	noError(t, exitnote.Write(exitsDir(s.address), "killed", exitnote.Note{Code: 137}))

	for container, want := range map[string]bool{"leaked": true, "killed": false, "unknown": false} {
		if got := s.notedOOM(container); got != want {
			t.Errorf("notedOOM(%s) = %v, want %v", container, got, want)
		}
	}
}
