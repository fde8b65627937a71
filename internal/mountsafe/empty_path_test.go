package mountsafe

import (
	"errors"
	"path/filepath"
	"testing"
)

func TestEmptyPathIsNotTheWorkingDirectory(t *testing.T) {
	kept := write(t, t.TempDir()+"/work/kept")
	t.Chdir(filepath.Dir(kept))

	for _, remove := range []func(string) error{RemoveAll, DetachAndRemove} {
		if err := remove(""); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			t.Error(err)
		}
		wantExist(t, true, kept)
	}
}
