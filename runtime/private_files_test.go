package runtime

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
)

func TestKeyMustBeAPrivateFile(t *testing.T) {
	for name, edit := range map[string]func(path string) error{
		"private":       func(string) error { return nil },
		"readable":      func(path string) error { return os.Chmod(path, 0o644) },
		"another owner": func(path string) error { return os.Chown(path, 7, 7) },
		"link": func(path string) error {
			return errors.Join(os.Rename(path, path+"2"), os.Symlink(path+"2", path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "another owner" {
				need.Root(t)
			}
			path := filepath.Join(t.TempDir(), "key")
			if err := errors.Join(createKey(path, 32), edit(path)); err != nil {
				t.Fatal(err)
			}

			if err := readKey(path, make([]byte, 32)); (err == nil) != (name == "private") {
				t.Errorf("got %v", err)
			}
		})
	}
}
