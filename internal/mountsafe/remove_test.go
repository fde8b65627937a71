package mountsafe

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/ownnet"
)

// TestMain gives the tests their own mount namespace.
func TestMain(m *testing.M) { os.Exit(ownnet.Run(m)) }

func write(t *testing.T, path string) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	return path
}

func bind(t *testing.T, from, to string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(to, 0o755), unix.Mount(from, to, "", unix.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(to, unix.MNT_DETACH) }) // the test may have unmounted it
}

func wantExist(t *testing.T, want bool, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) == want {
			t.Errorf("%s: got %v, want exists = %t", path, err, want)
		}
	}
}

func TestRemovesTreeWithoutFollowingLinks(t *testing.T) {
	dir, kept := t.TempDir(), write(t, t.TempDir()+"/kept")
	write(t, dir+"/tree/a/b/file")
	bind(t, filepath.Dir(kept), dir+"/tree2")
	if err := os.Symlink(filepath.Dir(kept), dir+"/tree/a/link"); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{dir + "/tree", dir + "/tree", dir + "/no/parent"} {
		if err := RemoveAll(path); err != nil {
			t.Errorf("RemoveAll(%q): %v", path, err)
		}
	}
	wantExist(t, false, dir+"/tree")
	wantExist(t, true, kept)
}

func TestRefusesTreeWithMount(t *testing.T) {
	dir, data := t.TempDir(), write(t, t.TempDir()+"/data")
	own := write(t, dir+"/tree/own")
	bind(t, filepath.Dir(data), dir+"/tree/a b/mnt") // the same device, so only the mount tells them apart
	if err := os.Symlink(dir, dir+"/link"); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/tree", "/tree/", "/link/tree", "/tree/a b/mnt"} {
		if err := RemoveAll(dir + path); !errors.Is(err, ErrMounted) {
			t.Errorf("RemoveAll(%q): got %v, want ErrMounted", path, err)
		}
	}
	wantExist(t, true, data, own)
}

func TestDoesNotEnterMountThatAppearsAfterTheCheck(t *testing.T) {
	dir, data := t.TempDir(), write(t, t.TempDir()+"/data")
	bind(t, filepath.Dir(data), dir+"/tree/mnt")
	parent, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer parent.Close()
	if err := new(remover).remove(parent, "tree", 0); !errors.Is(err, ErrMounted) {
		t.Errorf("got %v, want ErrMounted", err)
	}
	wantExist(t, true, data)
}

func TestRemovesDirectoryBoundOntoItself(t *testing.T) {
	dir, data := t.TempDir()+"/volume", write(t, t.TempDir()+"/data")
	own := write(t, dir+"/own")
	bind(t, dir, dir)
	bind(t, filepath.Dir(data), dir+"/mnt")
	if err := RemoveAll(dir); !errors.Is(err, ErrMounted) {
		t.Errorf("got %v, want ErrMounted", err)
	}
	wantExist(t, true, own, dir+"/mnt/data")
	if err := errors.Join(unix.Unmount(dir+"/mnt", 0), RemoveAll(dir)); err != nil {
		t.Fatal(err)
	}
	wantExist(t, false, dir)
	wantExist(t, true, data)
}

func TestDetachAndRemove(t *testing.T) {
	if !Detects() {
		t.Skip("the kernel has no openat2")
	}
	dir, data, covered := t.TempDir()+"/tree", write(t, t.TempDir()+"/inner/data"), write(t, t.TempDir()+"/covered")
	bind(t, filepath.Dir(write(t, dir+"/own")), dir)
	bind(t, filepath.Dir(covered), dir+"/a b/mnt")
	bind(t, filepath.Dir(filepath.Dir(data)), dir+"/a b/mnt")
	bind(t, filepath.Dir(covered), dir+"/a b/mnt/inner")
	other := t.TempDir() + "/other"
	bind(t, filepath.Dir(data), other+"/mnt")
	if err := errors.Join(unix.Mount(data, write(t, other+"/file"), "", unix.MS_BIND, ""),
		os.Symlink(filepath.Dir(data), other+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{dir, dir, other, dir + "/no/parent"} {
		if err := DetachAndRemove(path); err != nil {
			t.Errorf("DetachAndRemove(%q): %v", path, err)
		}
	}
	wantExist(t, false, dir, other)
	wantExist(t, true, data, covered)
}
