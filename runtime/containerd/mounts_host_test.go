package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

func TestMissingHostPath(t *testing.T) {
	dir := t.TempDir()
	source := filepath.Join(dir, "srv", "store")
	for _, m := range []taskconfig.MountOption{{Source: source, MustExist: true}, {Source: dir + "/docker.sock"}} {
		err := ensureHostPath(m)
		if entries, _ := os.ReadDir(dir); !errors.Is(err, runtime.ErrNotRetryable) || len(entries) > 0 {
			t.Errorf("%+v: got %v, and %v was created", m, err, entries)
		}
	}
	for range 2 {
		if err := ensureHostPath(taskconfig.MountOption{Source: source + "/"}); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{source, filepath.Dir(source)} {
		if fi, err := os.Stat(path); err != nil || fi.Mode() != os.ModeDir|0o755 {
			t.Errorf("%s: %v, %v", path, fi, err)
		}
	}
}
