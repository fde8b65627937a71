package seed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/linkswap"
	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// tree creates a directory with files such as "a=text b/c=text".
func tree(t *testing.T, files string) string {
	t.Helper()
	dir := memdir.TempDir(t)
	check(t, os.Chmod(dir, 0o755))
	for file := range strings.FieldsSeq(files) {
		name, text, _ := strings.Cut(file, "=")
		path := filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	return dir
}

// contents is the reverse of tree. It also lists the package's own directories.
func contents(dir string) string {
	var files []string
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil || strings.HasPrefix(name, ".drover") {
			files = append(files, name+"="+string(text))
		}
		return nil
	})
	return strings.Join(files, " ")
}

func stat(t *testing.T, path string) (st unix.Stat_t) {
	t.Helper()
	check(t, unix.Lstat(path, &st))
	return st
}

func owner(t *testing.T, path string) string {
	t.Helper()
	st := stat(t, path)
	return fmt.Sprintf("%d:%d %o", st.Uid, st.Gid, st.Mode&0o7777)
}

func TestFill(t *testing.T) {
	image := Mounted(tree(t, "data/a=1 data/b/c=2 file=3"))
	for name, c := range map[string]struct{ before, subPath, target, want string }{
		"empty":                   {"", "", "/data", "a=1 b/c=2"},
		"new file system":         {"lost+found/x=0", "", "/data", "a=1 b/c=2 lost+found/x=0"},
		"data":                    {".mine=0", "", "/data", ".mine=0"},
		"not in the image":        {"", "", "/other", ""},
		"a file in the image":     {"", "", "/file", ""},
		"a file as sub-path":      {"x=0", "x", "/data", "x=0"},
		"crash while copying":     {".drover-copy-1/a=", "", "/data", "a=1 b/c=2"},
		"crash in a sub-path":     {"s/.drover-copy-1/a= x=0", "s", "/data", "s/a=1 s/b/c=2 x=0"},
		"crash while moving":      {"a=old .drover-copied/b/c=old", "", "/data", "a=old b/c=old"},
		"data after a crash":      {".drover-copy-1/a= x=0", "", "/data", "x=0"},
		"same name after a crash": {"a=mine .drover-copied/a=1 .drover-copied/z=2", "", "/data", "a=mine z=2"},
	} {
		v := Volume{Root: tree(t, c.before), SubPath: c.subPath, Target: c.target}
		if err := v.Fill(t.Context(), image); err != nil || contents(v.Root) != c.want {
			t.Errorf("%s: the volume has %q, want %q; error: %v", name, contents(v.Root), c.want, err)
		}
	}
}

// volumeWithAttributes returns an empty volume on a file system that has extended attributes.
func volumeWithAttributes(t *testing.T) Volume {
	v := Volume{Root: tree(t, ""), Target: "/data"}
	if unix.Setxattr(v.Root, "user.test", nil, 0) != nil {
		v.Root = t.TempDir()
	}
	if err := unix.Setxattr(v.Root, "user.test", nil, 0); err != nil {
		t.Skip("no extended attributes:", err)
	}
	return v
}

func TestFillAfterSubPaths(t *testing.T) {
	image, v := Mounted(tree(t, "data/a=1 data/b/c/d=2 data/b/e=3 data/used/f=4")), volumeWithAttributes(t)
	check(t, safefs.MkdirLikeRoot(v.Root, "b/c"), safefs.MkdirLikeRoot(v.Root, "used"),
		os.WriteFile(v.Root+"/used/mine", []byte("0"), 0o644))
	mounted := stat(t, v.Root+"/b/c").Ino

	check(t, v.Fill(t.Context(), image))
	if got, want := contents(v.Root), "a=1 b/c/d=2 b/e=3 used/mine=0"; got != want {
		t.Errorf("the volume has %q, want %q", got, want)
	}
	if stat(t, v.Root+"/b/c").Ino != mounted {
		t.Error("the mounted directory was replaced")
	}
}

func TestFillOnce(t *testing.T) {
	image, v := Mounted(tree(t, "data/a=1")), volumeWithAttributes(t)
	check(t, v.Fill(t.Context(), image), os.Remove(v.Root+"/a"), v.Fill(t.Context(), image))
	if got := contents(v.Root); got != "" {
		t.Errorf("deleted files returned: %s", got)
	}
}

// hookContext calls a function before each entry is copied.
type hookContext struct {
	context.Context
	hook func()
}

func (c hookContext) Err() error {
	c.hook()
	return c.Context.Err()
}

func TestWriterDuringCopyWins(t *testing.T) {
	v := Volume{Root: tree(t, ""), Target: "/data"}
	ctx := hookContext{t.Context(), func() { check(t, os.WriteFile(v.Root+"/mine", nil, 0o644)) }}
	check(t, v.Fill(ctx, Mounted(tree(t, "data/a=1"))))
	if got := contents(v.Root); got != "mine=" {
		t.Errorf("the volume has %s", got)
	}
}

func TestCanceledCopyLeavesNothing(t *testing.T) {
	v := Volume{Root: tree(t, ""), Target: "/data"}
	ctx, cancel := context.WithCancel(t.Context())
	err := v.Fill(hookContext{ctx, cancel}, Mounted(tree(t, "data/a=1")))
	if !errors.Is(err, context.Canceled) || contents(v.Root) != "" {
		t.Errorf("the volume has %q; error: %v", contents(v.Root), err)
	}
}

// TestConcurrentFills checks that each task finds all files of one image, on one node and on nodes that share no lock.
func TestConcurrentFills(t *testing.T) {
	images := []string{tree(t, "data/a=1 data/b/c=1 data/d=1"), tree(t, "data/a=2 data/b/e=2 data/f=2")}
	for round := range tier.Repeats(400, 40) {
		root := tree(t, "")
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				v := Volume{Root: root, Target: "/data"}
				var err error
				if round%2 == 0 {
					err = v.Fill(t.Context(), Mounted(images[i%2]))
				} else {
					v.NodeID = fmt.Sprint(i)
					dir, _ := v.open()
					defer dir.Close()
					err = errors.Join(v.copyFrom(t.Context(), &copier{}, images[i%2], dir), publish(t.Context(), dir))
				}
				if found, _ := filepath.Glob(root + "/[a-f]"); err != nil || len(found) != 3 {
					t.Errorf("round %d: a task finds %v; error: %v", round, found, err)
				}
			})
		}
		wg.Wait()

		if got := contents(root); got != contents(images[0]+"/data") && got != contents(images[1]+"/data") {
			t.Fatalf("round %d: the volume has %s", round, got)
		}
	}
}

func TestOwnerOfTheVolume(t *testing.T) {
	need.Root(t)
	image := tree(t, "")
	check(t, os.Mkdir(image+"/data", 0o700), os.Chown(image+"/data", 33, 33), os.Mkdir(image+"/bare", 0o755))

	for name, c := range map[string]struct {
		uid                   int
		mode                  fs.FileMode
		subPath, target, want string
	}{
		"default":           {0, 0o755, "", "/data", "33:33 700"},
		"crash after chown": {33, 0o755, "", "/data", "33:33 700"},
		"explicit owner":    {7, 0o755, "", "/data", "7:7 755"},
		"explicit mode":     {0, 0o777, "", "/data", "0:0 777"},
		"new sub-path":      {0, 0o777, "s", "/data", "33:33 700"},
		"bare mount point":  {0, 0o777, "s", "/bare", "0:0 777"},
	} {
		v := Volume{Root: tree(t, ""), SubPath: c.subPath, Target: c.target}
		dir := filepath.Join(v.Root, c.subPath)
		check(t, os.MkdirAll(dir, 0o755), os.Chown(dir, c.uid, c.uid), os.Chmod(dir, c.mode))
		check(t, v.Fill(t.Context(), Mounted(image)))
		if got := owner(t, dir); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestFileTypesAndMetadata(t *testing.T) {
	need.Root(t)
	image := tree(t, "real/a/file=1")
	from := image + "/real"
	check(t, os.Symlink("/real", image+"/data"), os.Chown(from+"/a/file", 33, 34), unix.Chmod(from+"/a/file", 0o4750),
		os.Link(from+"/a/file", from+"/hard"), os.Symlink("nowhere", from+"/link"), os.Lchown(from+"/link", 5, 5),
		unix.Mkfifo(from+"/pipe", 0o640), unix.Mknod(from+"/socket", unix.S_IFSOCK, 0),
		unix.Utimes(from+"/hard", []unix.Timeval{{Sec: 9}, {Sec: 9}}))

	v := Volume{Root: tree(t, ""), Target: "/data"}
	check(t, v.Fill(t.Context(), Mounted(image)))
	for _, name := range []string{"/a", "/a/file", "/link", "/pipe"} {
		if got, want := owner(t, v.Root+name), owner(t, from+name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	if st := stat(t, v.Root+"/hard"); st.Nlink != 2 || st.Mtim.Sec != 9 {
		t.Errorf("the hard link is %+v", st)
	}
	if _, err := os.Lstat(v.Root + "/socket"); err == nil {
		t.Error("the socket was copied")
	}

	group := 2000
	v.Root, v.Group = tree(t, ""), &group
	check(t, v.Fill(t.Context(), Mounted(image)))
	if got := owner(t, v.Root+"/a/file"); got != "33:2000 770" {
		t.Errorf("with a group: %s", got)
	}
}

func TestRootIsMappedToNobody(t *testing.T) {
	need.Root(t)
	for mode, want := range map[fs.FileMode]string{0o755: "", 0o777: "a=1"} {
		image, v := tree(t, "data/a=1"), Volume{Root: tree(t, ""), Target: "/data"}
		check(t, os.Chmod(v.Root, mode))

		result := make(chan error)
		go func() {
			runtime.LockOSThread() // the thread exits with the goroutine
			result <- errors.Join(unix.Setfsuid(65534), v.Fill(t.Context(), Mounted(image)))
		}()
		if err := <-result; !errors.Is(err, ErrRefused) || contents(v.Root) != want {
			t.Errorf("mode %o: the volume has %q; error: %v", mode, contents(v.Root), err)
		}
	}
}

func TestFillFollowsNoLinks(t *testing.T) {
	image := Mounted(tree(t, "data/a/file=1"))
	for _, leftover := range []string{committedName, stagingPrefix + "1"} {
		linkswap.Run(t, "", "sub/"+leftover+"/a/file", func(dir string) error {
			return Volume{Root: dir, SubPath: "sub", Target: "/data"}.Fill(t.Context(), image)
		})
	}
}
