package runtime_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
)

// archive returns a tar archive with the given entries. The content of each regular file is derived from its name.
func archive(t testing.TB, entries ...tar.Header) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range entries {
		content := ""
		if h.Typeflag == tar.TypeReg {
			content = "content of " + h.Name
			h.Size = int64(len(content))
		}
		if h.Mode == 0 {
			h.Mode = 0o644
		}
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(w, content); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func file(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name} }
func link(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
}

func (fx *filesFixture) unpack(to string, data []byte) error {
	return fx.f.Unpack(fx.t.Context(), to, bytes.NewReader(data))
}

// tree lists the path, mode, and content or link target of every file in and next to the allocation.
func (fx *filesFixture) tree() (out []string) {
	fx.t.Helper()
	err := filepath.WalkDir(filepath.Dir(fx.dir), func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		content := ""
		switch {
		case info.Mode().IsRegular():
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			content = string(data)
		case info.Mode()&fs.ModeSymlink != 0:
			if content, err = os.Readlink(path); err != nil {
				return err
			}
		}
		rel, err := filepath.Rel(fx.dir, path)
		out = append(out, fmt.Sprintf("%s %s %s", rel, info.Mode(), content))
		return err
	})
	if err != nil {
		fx.t.Fatal(err)
	}
	return out
}

func TestPackAndUnpack(t *testing.T) {
	fx := newFilesFixture(t)
	fx.put("alloc/data/sub/empty", "")
	fx.link("alloc/data/sub/link", "../report")
	if err := errors.Join(os.Chmod(filepath.Join(fx.dir, "alloc/data/report"), 0o751|fs.ModeSetuid),
		unix.Mkfifo(filepath.Join(fx.dir, "alloc/data/pipe"), 0o644)); err != nil {
		t.Fatal(err)
	}
	modTime := time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)
	if err := os.Chtimes(filepath.Join(fx.dir, "alloc/data/report"), modTime, modTime); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := fx.f.Pack(t.Context(), "alloc/data", &b); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second pass overwrites existing files
		if err := fx.unpack("web/local", b.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, line := range fx.tree() {
		if rel, ok := strings.CutPrefix(line, "web/local/"); ok {
			got = append(got, rel)
		}
	}
	want := []string{
		"conf -rw-r--r-- conf of web", "report -rwxr-x--x the report", "sub drwxr-xr-x ", "sub/deep -rw-r--r-- deep",
		"sub/empty -rw-r--r-- ", "sub/link Lrwxrwxrwx ../report",
	}
	if !slices.Equal(got, want) {
		t.Errorf("unpacked:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if info, err := os.Stat(filepath.Join(fx.dir, "web/local/report")); err != nil || !info.ModTime().Equal(modTime) {
		t.Errorf("%v, %v", info.ModTime(), err)
	}

	b.Reset()
	if err := fx.f.Pack(t.Context(), "", &b); err != nil {
		t.Fatal(err)
	}
	for tr := tar.NewReader(&b); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(h.Name, "secret") || strings.Contains(h.Name, "alloc.json") ||
			strings.Contains(h.Name, "marks") {
			t.Errorf("%s is packed", h.Name)
		}
	}
	b.Reset()
	if err := fx.f.Pack(t.Context(), "/alloc/data/report", &b); err != nil {
		t.Fatal(err)
	}
	if h, err := tar.NewReader(&b).Next(); err != nil || h.Name != "report" || h.Mode != 0o751 {
		t.Errorf("one file: %+v, %v", h, err)
	}
	for _, path := range []string{"web/secrets", "none", "alloc/data/pipe", "alloc.json"} {
		if err := fx.f.Pack(t.Context(), path, io.Discard); err == nil {
			t.Errorf("%s was packed", path)
		}
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := fx.f.Pack(canceled, "alloc", io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("Pack with a canceled context: %v", err)
	}
	if err := fx.f.Unpack(canceled, "web/local", bytes.NewReader(archive(t, file("x")))); !errors.Is(err,
		context.Canceled) {
		t.Errorf("Unpack with a canceled context: %v", err)
	}
}

// TestPackShrinkingFile checks that a file that shrinks while it is read is padded, so that the archive stays valid.
func TestPackShrinkingFile(t *testing.T) {
	fx := newFilesFixture(t)
	path := filepath.Join(fx.dir, "alloc/data/report")
	if err := os.WriteFile(path, bytes.Repeat([]byte("x"), 3<<20), 0o644); err != nil {
		t.Fatal(err)
	}
	r, w := io.Pipe()
	errs := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { errs <- fx.f.Pack(t.Context(), "alloc/data/report", w); _ = w.Close() })
	tr := tar.NewReader(r)
	h, err := tr.Next()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 10); err != nil {
		t.Fatal(err)
	}
	n, err := io.Copy(io.Discard, tr)
	if err != nil || n != h.Size || n != 3<<20 {
		t.Errorf("%d bytes of %d, %v", n, h.Size, err)
	}
	if _, err := tr.Next(); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
	if err := <-errs; err != nil {
		t.Error(err)
	}
}

func TestPackDepthLimit(t *testing.T) {
	fx := newFilesFixture(t)
	if err := os.MkdirAll(filepath.Join(fx.dir, "alloc/data", strings.Repeat("d/", 101)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := fx.f.Pack(t.Context(), "alloc", io.Discard); !errors.Is(err, runtime.ErrBadPath) ||
		!strings.Contains(err.Error(), "levels deep") {
		t.Errorf("%v", err)
	}
}

// TestUnpackRefuses checks that Unpack writes only below its destination, and only where tasks can write.
func TestUnpackRefuses(t *testing.T) {
	sparse := tar.Header{Typeflag: tar.TypeReg, Name: "s", PAXRecords: map[string]string{"DROVER.x": "1"}}
	for name, tc := range map[string]struct {
		to   string
		data []byte
		err  error
	}{
		"up":       {"web/local", archive(t, file("../../outside")), runtime.ErrBadPath},
		"absolute": {"web/local", archive(t, file("/etc/drover-test")), runtime.ErrBadPath},
		"parent directory": {"web/local", archive(t, tar.Header{Typeflag: tar.TypeDir, Name: "../new/"}),
			runtime.ErrBadPath},
		"secrets":                       {"web/secrets", archive(t, file("x")), runtime.ErrForbidden},
		"secrets from above":            {"web", archive(t, file("secrets/key")), runtime.ErrForbidden},
		"another task":                  {"", archive(t, file("other/local/x")), runtime.ErrForbidden},
		"the record":                    {"", archive(t, file("alloc.json")), runtime.ErrForbidden},
		"the marks":                     {"", archive(t, file(".marks/web")), runtime.ErrForbidden},
		"logs":                          {"alloc/logs", archive(t, file("web.stdout")), runtime.ErrForbidden},
		"the root":                      {"/", archive(t, file("x")), runtime.ErrForbidden},
		"escaping link":                 {"web/local", archive(t, link("l", "../../secrets")), runtime.ErrBadPath},
		"an absolute link":              {"web/local", archive(t, link("l", "/alloc/data")), runtime.ErrBadPath},
		"through a link in the archive": {"web/local", archive(t, link("l", "."), file("l/x")), runtime.ErrBadPath},
		"through a task's link":         {"web/local", archive(t, file("trap/x")), runtime.ErrBadPath},
		"a device": {"web/local", archive(t, tar.Header{Typeflag: tar.TypeChar, Name: "d"}),
			runtime.ErrBadPath},
		"a hard link": {"web/local", archive(t, tar.Header{Typeflag: tar.TypeLink, Name: "h",
			Linkname: "conf"}), runtime.ErrBadPath},
		"over a directory":        {"alloc/data", archive(t, file("sub")), runtime.ErrBadPath},
		"a link over a directory": {"alloc/data", archive(t, link("sub", "report")), runtime.ErrBadPath},
		"below a file":            {"alloc/data", archive(t, file("report/x")), runtime.ErrBadPath},
		"too deep":                {"web/local", archive(t, file(strings.Repeat("d/", 101)+"x")), runtime.ErrBadPath},
		"into a file":             {"web/local/conf", archive(t, file("x")), runtime.ErrBadPath},
		"missing destination":     {"web/local/none", archive(t, file("x")), runtime.ErrNotFound},
		"no archive":              {"web/local", []byte(strings.Repeat("no archive", 100)), runtime.ErrBadPath},
		"cut":                     {"web/local", archive(t, file("x"), file("y"))[:1540], runtime.ErrBadPath},
		"cut between entries":     {"web/local", archive(t, file("conf"), file("y"))[:1024], runtime.ErrBadPath},
		"sparse": {"web/local", bytes.ReplaceAll(archive(t, sparse), []byte("DROVER.x"),
			[]byte("GNU.spar")), nil},
	} {
		fx := newFilesFixture(t)
		fx.link("web/local/trap", "../secrets")
		before := fx.tree()
		err := fx.unpack(tc.to, tc.data)
		if name == "sparse" {
			continue // must not crash; archive/tar may accept or reject it
		}
		if !errors.Is(err, tc.err) {
			t.Errorf("%s: %v, want %v", name, err, tc.err)
		}
		for _, line := range fx.tree() {
			if !slices.Contains(before, line) && !strings.HasPrefix(line, "web/local/l ") {
				t.Errorf("%s: unexpected file %s", name, line)
			}
		}
	}
}

// TestUnpackReplacesLinks checks that a file replaces a symbolic link and leaves the link's target unchanged.
func TestUnpackReplacesLinks(t *testing.T) {
	fx := newFilesFixture(t)
	fx.link("web/local/x", "../secrets/key")
	fx.link("web/local/y", "conf")
	if err := fx.unpack("web/local", archive(t, file("x"), link("y", "x"), link("conf", "y"))); err != nil {
		t.Fatal(err)
	}
	tree := strings.Join(fx.tree(), "\n")
	for _, want := range []string{
		"web/local/x -rw-r--r-- content of x\n", "web/local/y Lrwxrwxrwx x\n", "web/local/conf Lrwxrwxrwx y\n",
		"web/secrets/key -rw-r--r-- " + secret,
	} {
		if !strings.Contains(tree, want) {
			t.Errorf("%q is missing:\n%s", want, tree)
		}
	}
}

// FuzzUnpack checks that no archive changes anything outside the writable directories.
func FuzzUnpack(f *testing.F) {
	for _, data := range [][]byte{
		nil, archive(f, file("x"), file("d/y"), link("l", "x")), archive(f, file("../x")), archive(f, link("l", "d"),
			file("l/x")),
		archive(f, tar.Header{Typeflag: tar.TypeDir, Name: "a/b/"}, file("a/b/c")),
		archive(f, link("l", "../../secrets"), file("l/key")),
		archive(f, tar.Header{Typeflag: tar.TypeReg, Name: strings.Repeat("long/", 60) + "x",
			PAXRecords: map[string]string{"A.b": "c"}}),
	} {
		f.Add(data, "web/local")
		f.Add(data, "/")
	}
	f.Fuzz(func(t *testing.T, data []byte, to string) {
		fx := newFilesFixture(t)
		fx.link("web/local/l", "../secrets")
		before := fx.tree()
		if err := fx.unpack(to, data); err == nil && len(data) == 0 && to == "web/local" {
			_ = fx.f.Pack(t.Context(), to, io.Discard)
		}
		after := fx.tree()
		mayChange := func(line string) bool {
			for _, dir := range []string{"web/local/", "web/tmp/", "side/local/", "side/tmp/", "alloc/data/",
				"alloc/tmp/"} {
				if strings.HasPrefix(line, dir) {
					return true
				}
			}
			return false
		}
		for _, line := range before {
			if !mayChange(line) && !slices.Contains(after, line) {
				t.Fatalf("removed or modified: %s", line)
			}
		}
		for _, line := range after {
			if !mayChange(line) && !slices.Contains(before, line) {
				t.Fatalf("new: %s", line)
			}
		}
	})
}
