package containerd

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
	"uuid"

	shimapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/ttrpc"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

func TestOrphans(t *testing.T) {
	a, b := uuid.New().String(), uuid.New().String()
	for _, tc := range []struct {
		name       string
		shim       shimProcess
		containers []string
		orphaned   bool
	}{
		{"no container", shimProcess{container: a + "-web", ours: true}, []string{b + "-web"}, true},
		{"exited container", shimProcess{container: a + "-web", ours: true}, []string{a + "-web"}, false},
		{"other task of the allocation", shimProcess{container: a + "-init", ours: true}, []string{a + "-web"}, false},
		{"unknown container is running", shimProcess{container: a + "-web", ours: true, hasChildren: true}, nil, false},
		{"other daemon or namespace", shimProcess{container: a + "-web"}, nil, false},
	} {
		got, inUse := orphans([]shimProcess{tc.shim}, tc.containers)
		if (len(got) == 1) != tc.orphaned || inUse[a] == tc.orphaned {
			t.Errorf("%s: got orphans %v and in use %v", tc.name, got, inUse)
		}
	}
}

// sweepTest is a driver whose sweep runs only when the test calls it.
type sweepTest struct {
	*testing.T
	h   *host
	d   *Driver
	s   *session
	ctx context.Context
}

func TestSweep(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		tests := map[string]func(sweepTest){
			"removal leaves nothing":      sweepTest.normalRemoval,
			"canceled start":              sweepTest.canceledStart,
			"interrupted removal":         sweepTest.interruptedRemoval,
			"shim of an earlier version":  sweepTest.orphanedShim,
			"socket of a killed shim":     sweepTest.killedShim,
			"files without a container":   sweepTest.orphanedFiles,
			"existing containers survive": sweepTest.existingContainers,
		}
		for _, name := range slices.Sorted(maps.Keys(tests)) {
			t.Run(name, func(t *testing.T) {
				cfg := h.driver(t, "n-sweep").cfg
				d, err := newDriver(cfg)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = d.Close() })
				s, ctx, err := d.session(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				tests[name](sweepTest{t, h, d, s, ctx})
			})
		}
	})
}

func (t sweepTest) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sweep runs a sweep in which all files count as old enough.
func (t sweepTest) sweep() {
	t.Helper()
	t.must(t.d.sweep(t.ctx, t.s, time.Now().Add(time.Hour)))
}

// start starts a task and returns its shim and the shim's socket.
func (t sweepTest) start(spec runtime.TaskSpec) (shim processID, socket string) {
	t.Helper()
	var err error
	shim.pid, err = strconv.Atoi(parentOf(t.T, start(t.T, t.d, spec).PID))
	t.must(err)
	shim.start, _, err = processStart(shim.pid)
	t.must(err)
	socket = t.s.shimSocket(t.d.cfg.Namespace, spec.Group)
	if !isListening(socket) {
		t.Fatalf("the shim is not listening at %s", socket)
	}
	return shim, socket
}

// deleteInShim does the first half of a removal: the shim deletes the task, and the daemon does not know.
func (t sweepTest) deleteInShim(id runtime.TaskID, socket string) {
	t.Helper()
	t.must(t.d.Signal(t.ctx, id, syscall.SIGKILL))
	wait(t.T, t.d, id)
	conn, err := net.Dial("unix", socket)
	t.must(err)
	cl := ttrpc.NewClient(conn)
	defer cl.Close()
	call := func(service string) error {
		return cl.Call(t.ctx, service, "Delete", &shimapi.DeleteRequest{ID: containerID(id)}, &shimapi.DeleteResponse{})
	}
	if call("containerd.task.v3.Task") != nil {
		t.must(call("containerd.task.v2.Task")) // containerd 1.6
	}
}

func (t sweepTest) wantGone(shim processID, socket string, id runtime.TaskID) {
	t.Helper()
	waitfor.Until(t.T, "the shim has exited", func() bool { return !shim.running() })
	waitfor.Until(t.T, "the socket is gone", func() bool { return !isPresent(socket) })
	waitfor.Until(t.T, "the bundle is gone", func() bool { return !isPresent(t.d.bundleDir(t.s, containerID(id))) })
}

func isPresent(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func listen(t *testing.T, path string) *net.UnixListener {
	t.Helper()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (t sweepTest) normalRemoval() {
	spec := t.h.task(t.T, t.d, "sleep")
	shim, socket := t.start(spec)
	if bundle := t.d.bundleDir(t.s, containerID(spec.ID)); !isPresent(bundle) {
		t.Errorf("the bundle is not at %s", bundle)
	}
	t.h.remove(t.T, t.d, spec.ID)
	t.wantGone(shim, socket, spec.ID)
}

func (t sweepTest) interruptedRemoval() {
	spec := t.h.task(t.T, t.d, "sleep")
	shim, socket := t.start(spec)
	t.deleteInShim(spec.ID, socket)
	t.h.remove(t.T, t.d, spec.ID)
	t.wantGone(shim, socket, spec.ID)
}

// An allocation may be stopped at any point while its task starts.
func (t sweepTest) canceledStart() {
	spec := t.h.task(t.T, t.d, "sleep")
	spec.Secret = true
	id := containerID(spec.ID)
	paths := []string{t.d.secretsDir(id), t.d.bundleDir(t.s, id), t.d.runcStateDir(id)} // in order of creation

	for _, trigger := range paths {
		ctx, cancel := context.WithCancel(t.ctx)
		var wg sync.WaitGroup
		wg.Go(func() {
			for !isPresent(trigger) && pause.For(ctx, time.Millisecond) == nil {
			}
			cancel()
		})
		_, _ = t.d.Start(ctx, spec) // it may finish first
		cancel()
		wg.Wait()

		t.h.remove(t.T, t.d, spec.ID)
		if i := slices.IndexFunc(paths, isPresent); i >= 0 {
			t.Fatalf("a start that was canceled when %s appeared left %s", trigger, paths[i])
		}
	}
	t.start(spec)
}

// Earlier versions deleted the container after an interrupted removal, and left its shim.
func (t sweepTest) orphanedShim() {
	spec := t.h.task(t.T, t.d, "sleep")
	shim, socket := t.start(spec)
	t.deleteInShim(spec.ID, socket)
	t.must(removeCgroup(t.ctx, cgroupRoot, spec.Cgroup, &t.d.creating))
	t.must(t.s.ContainerService().Delete(t.ctx, containerID(spec.ID)))
	t.sweep()
	t.wantGone(shim, socket, spec.ID)
}

func (t sweepTest) killedShim() {
	spec := t.h.task(t.T, t.d, "sleep")
	shim, socket := t.start(spec)
	t.must(shim.kill(t.ctx))
	t.h.remove(t.T, t.d, spec.ID)
	if t.s.embedded {
		t.d.removed.take() // as after a restart of the agent
	}
	t.sweep()
	t.wantGone(shim, socket, spec.ID)
}

func (t sweepTest) orphanedFiles() {
	id := uuid.New().String() + "-main"
	dirs := []string{t.d.filesDir(id), t.d.secretsDir(id), t.d.runcStateDir(id)}
	rootfs := filepath.Join(t.d.bundleDir(t.s, id), "rootfs")
	if t.s.embedded {
		dirs = append(dirs, rootfs, t.d.bundleDir(t.s, "."+id))
	}
	for _, dir := range dirs {
		t.must(os.MkdirAll(dir, 0o700))
	}
	data := filepath.Join(t.TempDir(), "data")
	t.must(os.WriteFile(data, nil, 0o600))
	paths := slices.Clone(dirs)
	if t.s.embedded {
		t.must(unix.Mount(filepath.Dir(data), rootfs, "", unix.MS_BIND, ""))
		defer unmountAll(rootfs) // in case the test fails
		note := filepath.Join(exitsDir(t.s.address), id)
		t.must(os.WriteFile(note, nil, 0o600))
		paths = append(paths, note, t.d.bundleDir(t.s, id))
	}

	t.must(t.d.sweep(t.ctx, t.s, time.Now()))
	unlock := t.d.tasks.Lock(id)
	t.sweep()
	unlock()
	for _, path := range paths {
		if !isPresent(path) {
			t.Errorf("%s was removed while it was new or its container was being created", path)
		}
	}
	t.sweep()
	if leftovers := slices.DeleteFunc(paths, func(path string) bool { return !isPresent(path) }); len(leftovers) > 0 {
		t.Errorf("left: %v", leftovers)
	}
	if !isPresent(data) {
		t.Error("a file below the mount was removed")
	}
}

// The shim of an allocation is named after its first task, and has no children once the other tasks have exited.
func (t sweepTest) existingContainers() {
	running := t.h.task(t.T, t.d, "sleep")
	first := t.h.task(t.T, t.d, "sleep")
	second := first
	second.ID.Task, second.Cgroup = "second", first.Cgroup+"2"
	second.Config = map[string]any{"image": t.h.image, "args": anys([]string{"exit", "5"})}
	defer t.h.remove(t.T, t.d, second.ID)
	runningShim, runningSocket := t.start(running)
	sharedShim, sharedSocket := t.start(first)
	start(t.T, t.d, second)
	wait(t.T, t.d, second.ID)
	t.h.remove(t.T, t.d, first.ID)

	t.sweep()
	if !runningShim.running() || !sharedShim.running() || !isListening(runningSocket) || !isListening(sharedSocket) {
		t.Error("a shim that has a container was killed or lost its socket")
	}
	if exit := wait(t.T, t.d, second.ID); exit.Code != 5 {
		t.Errorf("exited task: %+v, want exit code 5", exit)
	}
	_, err := os.Stat(t.d.bundleDir(t.s, containerID(running.ID)))
	t.must(errors.Join(err, t.d.Signal(t.ctx, running.ID, syscall.SIGKILL)))
}
