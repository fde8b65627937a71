package volumes

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// fill writes one file of every kind into a directory.
func fill(t *testing.T, dir string) {
	t.Helper()
	in := func(name string) string { return filepath.Join(dir, name) }
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	check(os.MkdirAll(in("deep/er"), 0o750), os.WriteFile(in("deep/data"), []byte("precious"), 0o640),
		os.Symlink("/etc/passwd", in("link")), os.Link(in("deep/data"), in("same")), unix.Mkfifo(in("pipe"), 0o622),
		os.WriteFile(in("tool"), []byte("#!"), 0o755), unix.Chmod(in("tool"), 0o4755))
	f, err := os.Create(in("sparse"))
	check(err)
	_, err = f.WriteAt([]byte("end"), 8<<20)
	check(err, f.Close())
	if os.Geteuid() == 0 {
		check(os.Lchown(in("link"), 70, 71), os.Chown(in("deep/data"), 70, 70), os.Chown(in("tool"), 0, 9),
			unix.Chmod(in("tool"), 0o4755))
	}
	if err := unix.Setxattr(in("deep/data"), "user.color", []byte{0, 1}, 0); !errors.Is(err, unix.ENOTSUP) {
		check(err)
	}
	check(os.Chtimes(in("deep"), time.Unix(1e9, 5), time.Unix(1e9, 5)))
}

// describeTree returns a listing of a directory tree with each file's metadata.
func describeTree(t *testing.T, dir string) string {
	t.Helper()
	var out strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(dir, path)
		st := info.Sys().(*syscall.Stat_t)
		link, _ := os.Readlink(path)
		var attrs map[string]string
		if info.Mode().IsRegular() || info.IsDir() {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			if attrs, err = xattrs(f); err != nil {
				return err
			}
		}
		fmt.Fprintf(&out, "%s %v %d:%d %s %v", rel, info.Mode(), st.Uid, st.Gid, link, attrs)
		if info.Mode().IsRegular() || rel == "deep" {
			fmt.Fprintf(&out, " %d %d", st.Nlink, info.ModTime().UnixNano())
		}
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&out, " %d %.10q sparse=%t", len(data), data, st.Blocks*512 < info.Size())
		}
		out.WriteByte('\n')
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestCopyPreservesFiles checks that a copy preserves contents and metadata and keeps sparse files sparse.
func TestCopyPreservesFiles(t *testing.T) {
	from, to := Open(t.TempDir()), Open(t.TempDir())
	path, err := from.Make("pg", "pg-1", "", Owner{Mode: "2770"})
	if err != nil {
		t.Fatal(err)
	}
	fill(t, path)
	var sent bytes.Buffer
	if err := from.Send(t.Context(), "pg-1", &sent); err != nil {
		t.Fatal(err)
	}
	var copied, total int64
	copyPath, err := to.Receive("pg", "pg-2", bytes.NewReader(sent.Bytes()), func(c, t int64) { copied, total = c, t })
	if err != nil {
		t.Fatal(err)
	}
	if original, copyTree := describeTree(t, path), describeTree(t, copyPath); original != copyTree ||
		!strings.Contains(copyTree, "sparse=true") ||
		!strings.Contains(copyTree, ". dgrwxrwx---") {
		t.Errorf("original:\n%s\ncopy:\n%s", original, copyTree)
	}
	// the total counts a hard-linked file twice
	if want := int64(8<<20 + 3 + 8 + 2); copied != want || total != want+8 {
		t.Errorf("%d of %d bytes, want %d", copied, total, want)
	}
	if got := to.Path("pg"); got != copyPath {
		t.Errorf("the volume is at %q, want %q", got, copyPath)
	}
	if err := to.Remove("pg", "pg-2"); err != nil || to.Path("pg") != "" {
		t.Errorf("removed: %v, still at %q", err, to.Path("pg"))
	}
}

// TestInterruptedCopyLeavesNoVolume checks that a copy cut off at any point leaves no volume, and that a retry
// succeeds.
func TestInterruptedCopyLeavesNoVolume(t *testing.T) {
	from, to := Open(t.TempDir()), Open(t.TempDir())
	path, err := from.Make("pg", "pg-1", "", Owner{})
	if err != nil {
		t.Fatal(err)
	}
	fill(t, path)
	var sent bytes.Buffer
	if err := from.Send(t.Context(), "pg-1", &sent); err != nil {
		t.Fatal(err)
	}
	step := max(1, sent.Len()/40)
	for cut := 0; cut < sent.Len(); cut += step {
		truncated := bytes.NewReader(sent.Bytes()[:cut])
		_, err := to.Receive("pg", "pg-2", truncated, func(_, _ int64) {})
		if !errors.Is(err, ErrSource) && !errors.Is(err, io.ErrUnexpectedEOF) || to.Path("pg") != "" {
			t.Fatalf("cut after %d of %d bytes: %v, volume at %q", cut, sent.Len(), err, to.Path("pg"))
		}
	}
	if _, err := to.Receive("pg", "pg-2", &sent, func(_, _ int64) {}); err != nil {
		t.Error(err)
	}
}

// TestMakeAdoptsContainerVolume checks that an adopted directory keeps its data and that Make is idempotent.
func TestMakeAdoptsContainerVolume(t *testing.T) {
	dir := t.TempDir()
	s := Open(filepath.Join(dir, "volumes"))
	adopted := filepath.Join(dir, "data")
	if err := os.Mkdir(adopted, 0o700); err != nil {
		t.Fatal(err)
	}
	fill(t, adopted)
	original := describeTree(t, adopted)
	for range 2 {
		path, err := s.Make("data", "data-1", adopted, Owner{})
		if err != nil || describeTree(t, path) != original {
			t.Errorf("error %v, contents:\n%s", err, describeTree(t, path))
		}
	}
}
