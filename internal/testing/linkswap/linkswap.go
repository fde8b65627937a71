package linkswap

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/internal/testing/tier"
)

// Run calls op many times, each with a new directory that contains the file trusted/path. Only the components of path
// are replaced. op must succeed if none is, and may fail otherwise.
func Run(t *testing.T, trusted, path string, op func(dir string) error) {
	t.Helper()
	run(t, trusted, path, tier.Repeats(10, 3), op)
}

// RunReadOnly is like Run for a tree that cannot change during op, such as that of an image.
func RunReadOnly(t *testing.T, trusted, path string, op func(dir string) error) {
	t.Helper()
	run(t, trusted, path, 1, op)
}

// run replaces each component before op in the first round, and also during op in the others.
func run(t *testing.T, trusted, path string, rounds int, op func(dir string) error) {
	t.Helper()
	base, err := filepath.EvalSymlinks(memdir.TempDir(t))
	check(t, err)
	f := &fixture{t: t, base: base, dir: base + "/work/dir", spare: base + "/work/spare"}
	f.file = filepath.Join(f.dir, trusted, path)

	f.reset()
	if err := op(f.dir); err != nil {
		t.Fatalf("with nothing replaced: %v", err)
	}

	f.watch(path)
	for part := path; part != "."; part = filepath.Dir(part) {
		replacements := map[string]func() error{
			"link": func() error { return os.Symlink(filepath.Join(base, "canary", part), f.spare) },
			"pipe": func() error { return os.Link(base+"/pipe", f.spare) },
		}
		for kind, create := range replacements {
			for round := range rounds {
				f.reset()
				check(t, create())
				err := f.swapAndRun(filepath.Join(f.dir, trusted, part), round > 0, op)
				if f.accessed() {
					t.Fatalf("round %d: the %s at %s was followed or opened (result: %v)", round, kind, part, err)
				}
			}
		}
	}
}

type fixture struct {
	t         *testing.T
	base      string
	dir, file string
	spare     string // the replacement
	events    int    // inotify descriptor
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func createFile(path string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("content\n"), 0o644))
}

func (f *fixture) reset() { check(f.t, os.RemoveAll(f.base+"/work"), createFile(f.file)) }

// watch creates the canary and the pipe, and starts to record accesses.
func (f *fixture) watch(path string) {
	var err error
	f.events, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	check(f.t, err)
	f.t.Cleanup(func() { unix.Close(f.events) })

	file := filepath.Join(f.base, "canary", path)
	check(f.t, createFile(file), unix.Mkfifo(f.base+"/pipe", 0o600))
	for ; file != f.base; file = filepath.Dir(file) {
		_, err := unix.InotifyAddWatch(f.events, file, unix.IN_ALL_EVENTS)
		check(f.t, err)
	}

	pipe, err := os.OpenFile(f.base+"/pipe", os.O_RDWR, 0) // so that a wrong open fails the test instead of blocking
	check(f.t, err)
	f.t.Cleanup(func() { pipe.Close() })
	_, err = unix.InotifyAddWatch(f.events, pipe.Name(), unix.IN_OPEN)
	check(f.t, err)

	probe, err := os.OpenFile(pipe.Name(), unix.O_PATH, 0)
	check(f.t, err, probe.Close())
	if f.accessed() {
		f.t.Log("this kernel reports O_PATH as an open, so only reads and writes of the pipe are detected")
		_, err = unix.InotifyAddWatch(f.events, pipe.Name(), unix.IN_ACCESS|unix.IN_MODIFY)
		check(f.t, err)
	}
}

func (f *fixture) accessed() bool {
	n, _ := unix.Read(f.events, make([]byte, 4096)) // EAGAIN without events
	return n > 0
}

// swapAndRun exchanges path with the replacement and calls op. If during is set, the exchanges continue meanwhile.
func (f *fixture) swapAndRun(path string, during bool, op func(dir string) error) error {
	swap := func() error { return unix.Renameat2(unix.AT_FDCWD, f.spare, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE) }
	check(f.t, swap())
	if !during {
		return op(f.dir)
	}

	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)

	started := make(chan struct{})
	wg.Go(func() {
		close(started)
		for swap() == nil && !done.Load() { // op may remove the path
			runtime.Gosched()
		}
	})
	<-started
	return op(f.dir)
}

// Nest creates a chain of directories with names of 100 bytes in dir, and a file of 1 MiB in the last one.
func Nest(t *testing.T, dir string, levels int) {
	t.Helper()
	const flags = unix.O_PATH | unix.O_CLOEXEC
	fd, err := unix.Open(dir, flags, 0)
	check(t, err)

	name := strings.Repeat("d", 100)
	for range levels {
		check(t, unix.Mkdirat(fd, name, 0o755))
		next, err := unix.Openat(fd, name, flags, 0)
		check(t, err, unix.Close(fd))
		fd = next
	}

	file, err := unix.Openat(fd, "file", unix.O_CREAT|unix.O_WRONLY|unix.O_CLOEXEC, 0o644)
	check(t, err, unix.Fallocate(file, 0, 0, 1<<20), unix.Close(file), unix.Close(fd))
}
