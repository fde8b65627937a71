package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// checkOnlyFile fails unless path has the given content and mode and is the only file in its directory.
func checkOnlyFile(t *testing.T, path, content string, perm fs.FileMode) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != content {
		t.Errorf("content = %q, %v; want %q", got, err, content)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != perm {
		t.Errorf("stat = %v, %v; want mode %v", info, err, perm)
	}
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 1 {
		t.Errorf("directory contains %v, want one file", entries)
	}
}

func TestWriteReusesLeftoverTemporaryFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path+".tmp", []byte("left behind by a crash"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new"), Options{Perm: 0o664, Sync: true}); err != nil {
		t.Fatal(err)
	}
	checkOnlyFile(t, path, "new", 0o664)
}

func TestFailedWriteKeepsOldContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := Write(path, []byte("old"), Options{}); err != nil {
		t.Fatal(err)
	}
	err := WriteFunc(path, Options{}, func(w io.Writer) error {
		_, _ = io.WriteString(w, "partial")
		return io.ErrShortWrite
	})
	if !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("err = %v, want %v", err, io.ErrShortWrite)
	}
	checkOnlyFile(t, path, "old", 0o600)
}

func TestConcurrentWriters(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	content := strings.Repeat("x", 1<<16)
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			if err := Write(path, []byte(content), Options{Concurrent: true}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	checkOnlyFile(t, path, content, 0o600)
}
