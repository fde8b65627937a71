package shim

import (
	"context"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/api/types/task"
	"github.com/containerd/ttrpc"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
)

// children is shared, because a reaper collects all children of the process.
var children = newReaper()

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFiles(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte(text), 0o700))
	}
	return dir
}

// connect returns containerd's client of a server.
func connect(t *testing.T, s *server) taskapi.TTRPCTaskService {
	t.Helper()
	ours := connection(t, s)
	defer ours.Close()
	conn, err := net.FileConn(ours)
	must(t, err)

	client := ttrpc.NewClient(conn)
	t.Cleanup(func() { _ = client.Close() })
	return taskapi.NewTTRPCTaskClient(client)
}

func connection(t *testing.T, s *server) *os.File {
	t.Helper()
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	go s.serveConn(pollable(ends[0], "server"))
	return pollable(ends[1], "client")
}

// createRequest returns the request for a container whose runc is a script. $4 is its log and ${11} the PID file.
func createRequest(t *testing.T, onCreate string) *taskapi.CreateTaskRequest {
	t.Helper()
	must(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
	dir := writeFiles(t, map[string]string{"runc": "#!/bin/sh\n[ $7 = create ] || exit 0\n" + onCreate, "out": ""})
	t.Setenv(ExitNoteDirEnv, dir)

	packed, err := anypb.New(&options.Options{BinaryName: dir + "/runc"})
	must(t, err)
	return &taskapi.CreateTaskRequest{ID: "c", Bundle: dir, Stdout: dir + "/out", Options: packed}
}

func TestExitBeforeRuncReturns(t *testing.T) {
	t.Setenv("GOGC", "25")
	client := connect(t, newServer("test", children, func() {}))
	request := createRequest(t, `
		( (until [ -e $9/go ]; do :; done; echo "gogc=$GOGC"; exit 7) & echo $! >${11})
		: >$9/go
		read pid <${11}
		while [ -e /proc/$pid ]; do :; done`)
	created, err := client.Create(t.Context(), request)
	must(t, err)

	exit, err := client.Wait(t.Context(), &taskapi.WaitRequest{ID: "c"})
	must(t, err)
	note, _, err := ReadExitNote(request.Bundle, "c")
	must(t, err)
	output, err := os.ReadFile(request.Stdout)
	must(t, err)
	if exit.ExitStatus != 7 || note.Code != 7 || !note.At.Equal(exit.ExitedAt.AsTime()) || string(output) != "gogc=\n" {
		t.Errorf("exit %v, note %v, output %q", exit, note, output)
	}

	state, err := client.State(t.Context(), &taskapi.StateRequest{ID: "c"})
	must(t, err)
	if state.Status != task.Status_STOPPED || state.Pid != created.Pid || state.ExitStatus != 7 {
		t.Errorf("state %v", state)
	}
	if _, err := client.Kill(t.Context(), &taskapi.KillRequest{ID: "c"}); status.Code(err) != codes.NotFound {
		t.Errorf("kill: %v", err)
	}
}

func TestFailedCreation(t *testing.T) {
	client := connect(t, newServer("test", children, func() {}))
	_, err := client.Create(t.Context(), createRequest(t, `echo '{"level":"error","msg":"no luck"}' >>$4; exit 1`))
	if err == nil || !strings.Contains(err.Error(), "create failed: no luck") {
		t.Errorf("create: %v", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := client.Create(ctx, createRequest(t, "exec sleep 3600")); err == nil {
		t.Error("a hung runc created a container")
	}
	if _, err := client.State(t.Context(), &taskapi.StateRequest{ID: "c"}); status.Code(err) != codes.NotFound {
		t.Errorf("state: %v", err)
	}
}

func TestShimStaysForAnExpectedContainer(t *testing.T) {
	exits := make(chan bool, 10)
	s := newServer("test", children, func() { exits <- true })
	if !reserve(connection(t, s), "next") {
		t.Fatal("no response")
	}

	for _, id := range []string{"last", "next"} {
		_, err := connect(t, s).Shutdown(t.Context(), &taskapi.ShutdownRequest{ID: id})
		must(t, err)
		s.exitIfUnused()
		if got, want := len(exits) > 0, id == "next"; got != want {
			t.Errorf("exited after the shutdown of %q: %v", id, got)
		}
	}
}

func TestMalformedRequests(t *testing.T) {
	s := newServer("test", children, func() {})
	request := message{}.withString(1, taskService).withString(2, "State").with(3, message{0x0a, 0xff})
	for n := range len(request) + 1 {
		if code := s.respond(t.Context(), request[:n]).bytes(1).uint(1); code == 0 {
			t.Errorf("%q succeeded", request[:n])
		}
	}
}

func TestLoggerFile(t *testing.T) {
	const want = `/data/a b+c%d"é\/.t.stdout`
	u := url.URL{Scheme: "binary", Path: "/bin/dro?ver", RawQuery: url.Values{LoggerArg: {want}}.Encode()}
	if got, err := loggerFile(u.String()); got != want || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
