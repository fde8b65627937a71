package volumes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestMeasureCountsWhatACopyNeeds(t *testing.T) {
	s := Open(t.TempDir())
	root, err := s.Make("data", "dir", "", Owner{})
	if err != nil {
		t.Fatal(err)
	}

	outside := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	if err := errors.Join(
		os.WriteFile(filepath.Join(outside, "large"), make([]byte, 1<<20), 0o600),
		os.MkdirAll(at("a/b"), 0o755),
		os.WriteFile(at("a/b/file"), make([]byte, 5000), 0o600),
		os.Link(at("a/b/file"), at("second name")),
		os.WriteFile(at("sparse"), nil, 0o600),
		os.Truncate(at("sparse"), 1<<30),
		os.Symlink(outside, at("link")),
	); err != nil {
		t.Fatal(err)
	}

	got, err := s.Measure(t.Context(), "dir", func(Usage) bool { return false })
	want := Usage{Data: 3 * measuredBlock, Length: 1<<30 + 5000 + int64(len(outside)), Files: 4, Dirs: 2}
	if got != want || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}

	if _, err := s.Measure(t.Context(), "missing", nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}

func TestMeasureStopsEarly(t *testing.T) {
	s := Open(t.TempDir())
	root, err := s.Make("data", "dir", "", Owner{})
	for i := range 100 {
		err = errors.Join(err, os.WriteFile(filepath.Join(root, fmt.Sprint(i)), nil, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}

	got, err := s.Measure(t.Context(), "dir", func(u Usage) bool { return u.Files > 10 })
	if got.Files != 11 || err != nil {
		t.Errorf("counted %d files, want 11; error: %v", got.Files, err)
	}
}
