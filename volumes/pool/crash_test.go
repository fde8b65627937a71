package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	crashEnv  = "DROVER_TEST_CRASH"
	crashCode = 42
)

// crashCase is an operation on a volume whose file reads "new", with a snapshot "s" in which it reads "old". The
// second pool holds a replica of "old".
type crashCase struct {
	name string
	run  func(ctx context.Context, a, b *Pool) error
	// verify checks the state after a crash or, if done is set, after the operation.
	verify func(a, b *testPool, done bool) bool
}

func pullFrom(ctx context.Context, a, b *Pool, opts PullOptions) error {
	s, err := a.Checkpoint(ctx, vol)
	if err != nil {
		return err
	}
	_, err = b.Pull(ctx, vol, func(ctx context.Context, req *Request) (io.ReadCloser, error) {
		return (&link{from: &testPool{Pool: a}, snapshot: s.Name}).source(ctx, req)
	}, opts)
	return err
}

func crashCases() []crashCase {
	has := func(p *testPool, name string) bool { return slices.Contains(snapshotNames(p.volume(vol)), name) }
	replicaIsWhole := func(a, b *testPool, done bool) bool {
		s, _ := b.volume(vol).Replicated()
		got := b.read(s.Name, "file")
		b.replicate(a, PullOptions{Compare: true})
		return got == "new" || got == "old" && !done
	}
	return []crashCase{
		{"create", func(ctx context.Context, a, _ *Pool) error {
			return a.Create(ctx, "v2", MinCapacity, func(dir string) error { return os.Mkdir(dir+"/filled", 0o700) })
		}, func(a, _ *testPool, done bool) bool {
			root, err := a.Mount(a.t.Context(), "v2")
			return err == nil && exists(root+"/filled") || errors.Is(err, ErrNotFound) && !done
		}},
		{"snapshot", func(ctx context.Context, a, _ *Pool) error {
			_, err := a.Snapshot(ctx, vol, Snapshot{Name: "next"})
			return errors.Join(err, a.DeleteSnapshot(ctx, vol, "s"))
		}, func(a, _ *testPool, done bool) bool {
			return has(a, "next") && a.read("next", "file") == "new" || !done && a.read("s", "file") == "old"
		}},
		{"restore", func(ctx context.Context, a, _ *Pool) error {
			return a.Restore(ctx, vol, "s", "before")
		}, func(a, _ *testPool, done bool) bool {
			got := a.read("", "file")
			return got == "old" && a.read("before", "file") == "new" || got == "new" && !done
		}},
		{"grow", func(ctx context.Context, a, _ *Pool) error {
			err := a.Grow(ctx, vol, 4*MinCapacity)
			_, mountErr := a.Mount(ctx, vol)
			return errors.Join(err, mountErr)
		}, func(a, _ *testPool, _ bool) bool {
			size, _, _ := diskSpace(a.mount(vol))
			return size > 2*MinCapacity && a.read("", "file") == "new"
		}},
		{"delta", func(ctx context.Context, a, b *Pool) error {
			return pullFrom(ctx, a, b, PullOptions{})
		}, replicaIsWhole},
		{"hashes", func(ctx context.Context, a, b *Pool) error {
			return pullFrom(ctx, a, b, PullOptions{Compare: true})
		}, replicaIsWhole},
		{"failover", func(ctx context.Context, a, b *Pool) error {
			v, _ := b.Volume(ctx, vol)
			_, err := a.Demote(ctx, vol, v.Snapshots[0].ID, "lost")
			return errors.Join(err, b.Promote(ctx, vol, v.Snapshots[0].Name))
		}, func(a, b *testPool, done bool) bool {
			if a.volume(vol).Primary {
				return !done && a.read("", "file") == "new"
			}
			return a.read("lost", "file") == "new" && (b.volume(vol).Primary && b.read("", "file") == "old" || !done)
		}},
		{"remove", func(ctx context.Context, a, _ *Pool) error { return a.Remove(ctx, vol) },
			func(a, _ *testPool, done bool) bool {
				_, err := a.Volume(a.t.Context(), vol)
				return errors.Is(err, ErrNotFound) || !done && a.read("", "file") == "new" && has(a, "s")
			}},
	}
}

// TestCrashingProcess is the process that TestCrashAtEveryStep starts. It exits at a step without any cleanup.
func TestCrashingProcess(t *testing.T) {
	args := strings.Split(os.Getenv(crashEnv), ":")
	if len(args) != 4 {
		return
	}
	index, _ := strconv.Atoi(args[0])
	left, _ := strconv.Atoi(args[1])
	a, b := New(Config{Dir: args[2], Size: minImageSize}), New(Config{Dir: args[3], Size: minImageSize})
	var last string
	a.step = func(name string) {
		if name != last { // one record stands for all
			left--
		}
		last = name
		if left < 0 {
			os.Exit(crashCode)
		}
	}
	b.step = a.step
	check(t, crashCases()[index].run(t.Context(), a, b))
}

func TestCrashAtEveryStep(t *testing.T) {
	a, b := realPool(t, minImageSize), realPool(t, minImageSize)
	for _, p := range []*testPool{a, b} {
		check(t, p.SetRecord(t.Context(), "unused", nil)) // keeps the pool
	}
	for i, c := range crashCases() {
		for step, done := 0, false; !done; step++ {
			root := a.create(vol, MinCapacity)
			write(t, root, "file", "old")
			a.snapshot("s", Manual)
			b.replicate(a, PullOptions{})
			write(t, root, "file", "new")
			check(t, a.Unmount(t.Context(), vol))

			cmd := exec.Command("/proc/self/exe", "-test.run=^TestCrashingProcess$")
			cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d:%d:%s:%s", crashEnv, i, step, a.cfg.Dir, b.cfg.Dir))
			out, err := cmd.CombinedOutput()
			done = err == nil
			if done && step == 0 || !done && cmd.ProcessState.ExitCode() != crashCode {
				t.Fatalf("%s, step %d: %v\n%s", c.name, step, err, out)
			}
			a.restart()
			b.restart()
			if !c.verify(a, b, done) {
				t.Fatalf("%s: wrong state after step %d (done: %v)", c.name, step, done)
			}
			resetAfterCrash(t, a)
			resetAfterCrash(t, b)
		}
	}
}

// resetAfterCrash removes the test's volumes, and fails if a temporary file or mount remains.
func resetAfterCrash(t *testing.T, p *testPool) {
	t.Helper()
	_, err := p.Volumes(t.Context())
	check(t, err)
	temps, _ := filepath.Glob(filepath.Join(p.root, "*", tempPrefix+"*"))
	for _, id := range []string{vol, "v2"} {
		check(t, errors.Join(p.Unmount(t.Context(), id), p.Remove(t.Context(), id)))
	}
	mounts, _ := listNames(p.mountDir(""))
	if volumes, _ := listNames(p.root); len(temps)+len(mounts) > 0 || len(volumes) != 1 {
		t.Fatalf("left behind: %v %v %v", temps, mounts, volumes)
	}
}
