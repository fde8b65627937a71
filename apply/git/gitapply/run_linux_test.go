package gitapply_test

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/internal/testing/need"
)

const agentArg = "act-as-agent"

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == gitapply.Command:
		os.Exit(gitapply.Serve(fakeApply))
	case len(os.Args) > 3 && os.Args[1] == agentArg:
		_, _ = io.Copy(io.Discard, os.Stdin)
		res := gitapply.Run(context.Background(), newRequest(os.Args[2], os.Args[3]))
		fmt.Print(res.Outcome, " ", res.Error)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// fakeApply does what the variable DO names.
func fakeApply(req gitapply.Request, out io.Writer) gitapply.Result {
	switch req.Env["DO"] {
	case "describe":
		describe(req, out)
	case "hang":
		conn, err := net.Dial("unix", req.Socket)
		if err == nil {
			_, _ = io.Copy(io.Discard, conn)
		}
	case "allocate":
		runtime.KeepAlive(make([]byte, 2<<30))
	case "flood":
		long := strings.Repeat("x", 1<<20)
		fmt.Fprint(out, long, "end")
		return gitapply.Result{Outcome: gitapply.Rejected, Error: long, Warnings: strings.Split(long[:1000], "")}
	}
	return gitapply.Result{Outcome: gitapply.Applied, StackVersion: 7}
}

// describe prints what the process can see and do.
func describe(req gitapply.Request, out io.Writer) {
	dir, _ := os.Getwd()
	groups, _ := os.Getgroups()
	fmt.Fprintln(out, "user", os.Geteuid(), os.Getegid(), groups, "pid", os.Getpid(), "in", dir)
	fmt.Fprintln(out, "environment", os.Environ(), "arguments", os.Args[1:])
	fmt.Fprintln(out, "request", req.Token, req.AgeIdentity, req.Env["GODEBUG"])

	_ = filepath.WalkDir("/", func(name string, d fs.DirEntry, _ error) error {
		info, _ := d.Info()
		fmt.Fprintln(out, info.Mode(), name)
		return nil
	})
	links, _ := net.Interfaces()
	for _, link := range links {
		if link.Flags&net.FlagUp != 0 {
			fmt.Fprintln(out, "link", link.Name)
		}
	}

	fmt.Fprintln(out, os.WriteFile("new", nil, 0o600), os.WriteFile("/tmp/new", nil, 0o600))
	_, err := net.Dial("unix", req.Socket)
	fmt.Fprintln(out, "dial", err)
}

func newRequest(socket, action string) gitapply.Request {
	var files bytes.Buffer
	archive := tar.NewWriter(&files)
	_ = archive.AddFS(fstest.MapFS{
		"compose.yml": {Data: []byte("text"), Mode: 0o600},
		"bin/start":   {Mode: 0o755 | fs.ModeSetuid},
		"link":        {Data: []byte("bin/start"), Mode: fs.ModeSymlink},
	})
	_ = archive.Close()

	return gitapply.Request{Stack: "shop", Files: files.Bytes(), Socket: socket, Token: "token",
		AgeIdentity: "identity", Env: map[string]string{"DO": action, "GODEBUG": "inittrace=1"}}
}

// listen returns a socket in a directory that only root can enter.
func listen(t *testing.T) (net.Listener, string) {
	t.Helper()
	need.Root(t)
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	if err := os.Chmod(socket, 0o666); err != nil {
		t.Fatal(err)
	}
	return l, socket
}

func TestConfinement(t *testing.T) {
	_, socket := listen(t)
	t.Setenv("AGENT_SECRET", "x")

	want := gitapply.Result{Outcome: gitapply.Applied, StackVersion: 7, Output: `user 65534 65534 [] pid 1 in /checkout/shop
environment [HOME=/nonexistent] arguments [git-apply]
request token identity inittrace=1
drwxr-xr-x /
Srw-rw-rw- /api.sock
drwxr-xr-x /checkout
drwxr-xr-x /checkout/shop
drwxr-xr-x /checkout/shop/bin
-rwxr-xr-x /checkout/shop/bin/start
-rw-r--r-- /checkout/shop/compose.yml
Lrwxrwxrwx /checkout/shop/link
dtrwxrwxrwx /tmp
open new: read-only file system <nil>
dial <nil>
`}
	if diff := cmp.Diff(want, gitapply.Run(t.Context(), newRequest(socket, "describe"))); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestLimits(t *testing.T) {
	_, socket := listen(t)

	res := gitapply.Run(t.Context(), newRequest(socket, "allocate"))
	if res.Outcome != gitapply.Rejected || !strings.Contains(res.Error, "memory") {
		t.Errorf("an apply that needs 2 GiB returned %+v", res)
	}

	res = gitapply.Run(t.Context(), newRequest(socket, "flood"))
	size := len(res.Output) + len(res.Error) + len(res.Warnings)
	if res.Outcome != gitapply.Rejected || size > 21<<10 || !strings.HasSuffix(res.Output, "end") {
		t.Errorf("an apply with much output returned %s with %d bytes", res.Outcome, size)
	}
}

func TestRefusesOtherFlags(t *testing.T) {
	req := newRequest("", "")
	req.Args = []string{"--wait"}
	if res := gitapply.Run(t.Context(), req); res.Outcome != gitapply.Rejected {
		t.Errorf("Run with --wait returned %+v", res)
	}
}

func TestCancel(t *testing.T) {
	l, socket := listen(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan gitapply.Result)
	go func() { done <- gitapply.Run(ctx, newRequest(socket, "hang")) }()

	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cancel()
	if res := <-done; res.Outcome != gitapply.Rejected {
		t.Errorf("a canceled apply returned %+v", res)
	}
}

func TestExitsWithAgent(t *testing.T) {
	l, socket := listen(t)
	agent := exec.Command("/proc/self/exe", agentArg, socket, "hang")
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	_, _ = agent.Process.Kill(), agent.Wait()
	_ = conn.SetReadDeadline(time.Now().Add(30 * time.Second))
	if _, err := io.ReadAll(conn); err != nil {
		t.Errorf("the child outlives the agent: %v", err)
	}
}

func TestNeverRunsUnconfined(t *testing.T) {
	_, socket := listen(t)
	agent := exec.Command("/proc/self/exe", agentArg, socket, "")
	agent.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	out, err := agent.Output()
	if got := string(out); err != nil || !strings.HasPrefix(got, "rejected") || !strings.Contains(got, "as root") {
		t.Errorf("an unprivileged agent got %q, %v", got, err)
	}

	out, err = exec.Command("/proc/self/exe", gitapply.Command).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "internal command") {
		t.Errorf("the command ran outside a sandbox: %q, %v", out, err)
	}
}

func TestRunsAfterBinaryIsReplaced(t *testing.T) {
	_, socket := listen(t)
	binary := filepath.Join(t.TempDir(), "drover")
	content, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(binary, content, 0o700); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	agent := exec.Command(binary, agentArg, socket, "")
	agent.Stdout = &out
	proceed, _ := agent.StdinPipe()
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(binary); err != nil {
		t.Error(err)
	}
	proceed.Close()
	if err := agent.Wait(); err != nil || out.String() != "applied " {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
