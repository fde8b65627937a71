package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReplacedFilesAreLimitedAndDeletedWithTheVolume(t *testing.T) {
	root := t.TempDir()
	named, staging := root+"/named/a", root+"/named/.staging"
	for i := range maxReplaced + 1 {
		if err := errors.Join(CheckExchange(named), os.MkdirAll(staging+"/files", 0o700)); err != nil {
			t.Fatal(err)
		}
		if kept, err := Exchange(named, staging); err != nil || (kept == "") != (i == 0) {
			t.Fatalf("restore %d kept %q: %v", i, kept, err)
		}
	}

	s := Open(root)
	created, err := s.Make("a", "a-1", named, Owner{})
	if err != nil || CheckExchange(created) == nil {
		t.Errorf("a further restore is allowed; error %v", err)
	}
	if !s.ArrivedAfter("a", time.Unix(1, 0)) || s.ArrivedAfter("a", time.Now().Add(time.Hour)) {
		t.Error("the volume has not just arrived")
	}

	err = s.Remove("a", "a-1")
	if left, _ := filepath.Glob(root + "/*/.before-restore/*"); err != nil || len(left) > 0 {
		t.Errorf("the deletion left %v: %v", left, err)
	}
}
