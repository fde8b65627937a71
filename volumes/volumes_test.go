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

// look describes all that is in a directory.
func look(t *testing.T, dir string) string {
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
		attrs, err := xattrs(path, info)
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

// TestCopyIsWhatItWas: a copy has all that a file is, and takes no more room.
func TestCopyIsWhatItWas(t *testing.T) {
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
	there, err := to.Receive("pg", "pg-2", bytes.NewReader(sent.Bytes()), func(c, t int64) { copied, total = c, t })
	if err != nil {
		t.Fatal(err)
	}
	if was, is := look(t, path), look(t, there); was != is || !strings.Contains(is, "sparse=true") ||
		!strings.Contains(is, ". dgrwxrwx---") {
		t.Errorf("it was\n%s\nit is\n%s", was, is)
	}
	if want := int64(8<<20 + 3 + 8 + 2); copied != want || total != want+8 { // a file with two names is counted twice
		t.Errorf("%d of %d bytes, want %d", copied, total, want)
	}
	if got := to.Path("pg"); got != there {
		t.Errorf("the volume is at %q, want %q", got, there)
	}
	if err := to.Remove("pg", "pg-2"); err != nil || to.Path("pg") != "" {
		t.Errorf("removed: %v, still at %q", err, to.Path("pg"))
	}
}

// TestBrokenCopyIsNone: wherever a copy breaks off, there is no volume, and the next try succeeds.
func TestBrokenCopyIsNone(t *testing.T) {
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
		part := bytes.NewReader(sent.Bytes()[:cut])
		_, err := to.Receive("pg", "pg-2", part, func(_, _ int64) {})
		if !errors.Is(err, ErrSource) && !errors.Is(err, io.ErrUnexpectedEOF) || to.Path("pg") != "" {
			t.Fatalf("cut after %d of %d bytes: %v, volume at %q", cut, sent.Len(), err, to.Path("pg"))
		}
	}
	if _, err := to.Receive("pg", "pg-2", &sent, func(_, _ int64) {}); err != nil {
		t.Error(err)
	}
}

// TestContainersVolumeIsAdopted: it keeps its data, and orders that come twice change nothing.
func TestContainersVolumeIsAdopted(t *testing.T) {
	dir := t.TempDir()
	s := Open(filepath.Join(dir, "volumes"))
	own := filepath.Join(dir, "data")
	if err := os.Mkdir(own, 0o700); err != nil {
		t.Fatal(err)
	}
	fill(t, own)
	was := look(t, own)
	for range 2 {
		path, err := s.Make("data", "data-1", own, Owner{})
		if err != nil || look(t, path) != was {
			t.Errorf("%v, it holds\n%s", err, look(t, path))
		}
	}
}
