package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRemoveDataDirRefusesOtherDirectories(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "version")
	if err := os.WriteFile(file, []byte("1.2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := RemoveDataDir(dir); err == nil || !strings.Contains(err.Error(), "is not a Drover data directory") {
		t.Errorf("got %v", err)
	}
	if names, err := listDir(dir); err != nil || len(names) != 1 {
		t.Errorf("the directory has %q, %v", names, err)
	}
}

func TestRemoveDataDirFollowsALink(t *testing.T) {
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	link := filepath.Join(dir, "link")
	d, err := OpenDataDir(data)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Close(), os.Symlink(data, link), RemoveDataDir(link)); err != nil {
		t.Fatal(err)
	}
	if names, err := listDir(dir); err != nil || len(names) != 0 {
		t.Errorf("left %q, %v", names, err)
	}
}
